//! A full disk. A network file system may report it only at `fsync` or `close`.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use crate::support::harness::{
    Agent, HANG_TIMEOUT, Process, TIMEOUT, command, directory, launcher, run_to_completion, signal,
};
use crate::support::namespace::{bind_mount, is_isolated};
use crate::support::probe::has_tool;

const DISK_FULL: &str = "No space left on device";

fn has_strace() -> bool {
    has_tool("strace", &["strace", "true"])
}

/// Returns a command for `strace` that makes a system call fail.
fn failing(call: &str) -> Command {
    let mut strace = launcher("strace");
    strace.args(["-f", "-o", "/dev/null", "-e"]);
    strace.arg(format!("inject={call}:error=ENOSPC"));
    strace
}

/// Returns a command for the agent, in which a system call fails only for `file`.
fn agent_failing(call: &str, file: &Path) -> Command {
    let mut strace = failing(call);
    strace
        .arg("-P")
        .arg(file)
        .arg(env!("CARGO_BIN_EXE_foca-agent"));
    strace
}

#[test]
fn secret_that_was_not_stored_is_removed() {
    if !has_strace() {
        return;
    }
    let directory = directory("secret-full").canonicalize().expect("a path");
    for call in ["write", "fsync", "close"] {
        let path = directory.join(call);
        let generate = |mut agent: Command| {
            agent.arg("secret").arg(&path);
            run_to_completion(HANG_TIMEOUT, agent).status.code()
        };
        assert_eq!(generate(agent_failing(call, &path)), Some(8), "{call}");
        assert!(!path.exists(), "{call}");

        // A retry works, and no later failure removes its file.
        assert_eq!(generate(command(&[])), Some(0));
        assert_eq!(generate(agent_failing(call, &path)), Some(8));
        assert_eq!(fs::read(&path).expect("a secret").len(), 65);
    }
}

#[test]
fn failed_close_keeps_the_old_list_and_is_reported() {
    if !has_strace() || !is_isolated() {
        return;
    }
    let directory = directory("close-fails");
    let agent = Agent::start(&directory, "list", "127.0.0.1:8000", &[]);
    agent.wait_for_file(&[agent.addr]);

    let mut strace = failing("close");
    let strace = Process::spawn(strace.arg(format!("-p{}", agent.id())));
    strace.wait_for_text("attached");

    let peer = Agent::start(&directory, "peer", "127.0.0.1:8001", &["-a127.0.0.1:8000"]);
    agent.wait_for_text(&format!("is out of date: {DISK_FULL}"));
    assert_eq!(agent.file(), "127.0.0.1:8000\n");

    signal(strace.id(), "TERM");
    agent.wait_for_file(&[agent.addr, peer.addr]);
}

#[test]
fn failed_close_of_a_mounted_file_is_reported() {
    if !has_strace() || !is_isolated() {
        return;
    }
    let directory = directory("close-mounted").canonicalize().expect("a path");
    let path = directory.join("list");
    fs::write(&path, "").expect("a file");
    bind_mount(&path, path.to_str().expect("UTF-8"));

    let mut agent = agent_failing("close", &path);
    agent.args(["run", "127.0.0.1:8000", "-f"]).arg(&path);
    let output = run_to_completion(TIMEOUT, agent);
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.code() == Some(7) && log.contains(DISK_FULL),
        "{log}"
    );
}

#[test]
fn backup_that_was_not_stored_does_not_count() {
    if !has_strace() || !is_isolated() {
        return;
    }
    for call in ["fsync", "close"] {
        let directory = directory(&format!("backup-{call}"));
        let path = |name: &str| directory.canonicalize().expect("a path").join(name);

        fs::write(path("state"), r#"{"members":["#).expect("a file");
        let mut command = agent_failing(call, &path("state.damaged"));
        command
            .args(["run", "127.0.0.1:0", "--state"])
            .arg(path("state"));
        let agent = Agent::spawn(command, path("list"));
        agent.wait_for_text(&format!("its backup failed: {DISK_FULL}"));

        // A foreign member file is renamed instead.
        fs::write(path("foreign"), "precious").expect("a file");
        let inode = |name| fs::metadata(path(name)).expect("a file").ino();
        let original = inode("foreign");
        let mut command = agent_failing(call, &path("foreign.backup-1"));
        command.args(["run", "127.0.0.1:0"]);
        let agent = Agent::spawn(command, path("foreign"));
        agent.wait_for_text("its contents are kept");
        assert_eq!(inode("foreign.backup-1"), original, "{call}");
    }
}
