//! Probes for tools, and for kernel features that sandboxes lack. Each skips the test if it fails.
//!
//! None of them uses the agent, so a defect in it cannot skip a test.

use std::io::Write as _;
use std::process::Stdio;

use tokio::io::{AsyncWriteExt as _, Interest};
use tokio::net::UnixStream;

use crate::support::harness::{
    HANG_TIMEOUT, KillOnDrop, TIMEOUT, launcher, poll_until, run_to_completion,
    temporary_directory, wait_until,
};
use crate::support::skip::require;

/// Returns whether the command `probe` succeeds.
pub(crate) fn has_tool(tool: &str, probe: &[&str]) -> bool {
    // `env` turns a missing program into an exit code.
    let mut command = launcher("env");
    command.args(probe);
    let output = run_to_completion(HANG_TIMEOUT, command);
    require(tool, output.status.success())
}

/// Returns whether `/proc` lists the children of a process.
#[cfg(target_os = "linux")]
pub(crate) fn has_child_lists() -> bool {
    let path = "/proc/thread-self/children";
    require(path, std::path::Path::new(path).exists())
}

/// Returns whether polling tells that a peer has shut down its half of a stream. Without that,
/// `standby` never starts its service.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn has_half_close_events() -> bool {
    let (reader, mut writer) = UnixStream::pair().expect("two sockets");
    writer.shutdown().await.expect("an open socket");
    let ready = reader.ready(Interest::READABLE).await.expect("an event");
    require("`EPOLLRDHUP`", ready.is_read_closed())
}

/// Returns whether Ctrl-C in `script` sends SIGINT, to a process that can open `/dev/tty`.
pub(crate) fn has_terminal_interrupt() -> bool {
    let trap = "trap 'true </dev/tty && : >caught' INT";
    terminal_signals("Ctrl-C and /dev/tty", trap, |terminal| {
        let keyboard = terminal.0.stdin.as_mut().expect("piped");
        keyboard.write_all(b"\x03").expect("a terminal");
    })
}

/// Returns whether the end of `script` sends SIGHUP.
#[cfg(target_os = "linux")]
pub(crate) fn has_terminal_hangup() -> bool {
    let trap = "trap ': >caught' HUP";
    terminal_signals("SIGHUP from a closed terminal", trap, |terminal| {
        terminal.0.kill().expect("it runs");
    })
}

/// Returns whether `action` makes a shell in a terminal run `trap`, which must create `caught`.
fn terminal_signals(feature: &str, trap: &str, action: impl FnOnce(&mut KillOnDrop)) -> bool {
    if !has_tool("util-linux's `script`", &["script", "--version"]) {
        return false;
    }

    // The shell ends once its directory is removed.
    let directory = temporary_directory();
    let job = format!("{trap}; : >ready; while [ -e ready ]; do sleep 0.1; done");
    let mut script = launcher("script");
    script.args(["-qec", &job, "/dev/null"]);
    script.env("SHELL", "/bin/sh").current_dir(&directory);
    script.stdin(Stdio::piped()).stdout(Stdio::null());
    let mut terminal = KillOnDrop(script.spawn().expect("it starts"));

    let find = |name| directory.path().join(name).metadata().ok();
    wait_until(HANG_TIMEOUT, "a shell", || find("ready"));
    action(&mut terminal);
    require(feature, poll_until(TIMEOUT, || find("caught")).is_some())
}
