//! A process group that does not outlive this process, even after `kill -9`.

use std::io::{self, PipeWriter, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use tokio::time::sleep;

use crate::process::group::{Group, POLL_INTERVAL};

/// Reads the ID of a group, and kills that if its input closes before a second line.
/// `PR_SET_PDEATHSIG` would need unsafe code and Linux, and would reach only one process.
const GUARD: &str =
    r#"trap '' HUP INT QUIT TERM USR1 USR2; read -r group && ! read -r _ && kill -KILL "-$group""#;

/// Dropping this value kills the group.
pub(crate) struct Guarded {
    pub(crate) group: Group,
    /// The input of the shell that runs [`GUARD`].
    guard: PipeWriter,
}

impl Guarded {
    pub(crate) fn spawn(mut command: Command) -> io::Result<Self> {
        let (input, mut guard) = io::pipe()?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", GUARD]).env_clear();
        shell.stdin(input).stderr(Stdio::null()).process_group(0);
        tokio::process::Command::from(shell)
            .spawn()
            .map_err(|error| io::Error::other(format!("cannot run /bin/sh: {error}")))?;

        // A background group that reads from a terminal would be stopped.
        command.stdin(Stdio::null());
        let group = Group::spawn(command)?;
        writeln!(guard, "{}", group.id)?;
        Ok(Self { group, guard })
    }

    /// Sends SIGTERM, and SIGKILL once `is_overdue`. Returns whether the group exited before that.
    pub(crate) async fn stop(mut self, is_overdue: impl Fn() -> bool) -> bool {
        self.group.signal(Some(Signal::SIGTERM));
        while matches!(self.group.leader.try_wait(), Ok(None)) || self.group.signal(None) {
            if is_overdue() {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
        true
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        self.group.signal(Some(Signal::SIGKILL));
        // Dismiss the guard, because the group's ID may soon be reused.
        let _ = writeln!(self.guard);
    }
}
