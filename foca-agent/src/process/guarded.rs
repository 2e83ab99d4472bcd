//! A process group that does not outlive this process, even after `kill -9`.

use std::io::{self, PipeWriter, Write as _};
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use tokio::time::sleep;

use crate::process::group::{Group, POLL_INTERVAL};

/// Reads the ID of a group, and kills that when its input closes. `PR_SET_PDEATHSIG` would need
/// unsafe code and Linux, and would reach only one process.
const GUARD: &str =
    r#"trap '' HUP INT QUIT TERM USR1 USR2; read -r group && { read -r _; kill -KILL "-$group"; }"#;

/// Dropping this value kills the group.
pub(crate) struct Guarded {
    pub(crate) group: Group,
    guard: Group,
    _pipe: PipeWriter,
}

impl Guarded {
    pub(crate) fn spawn(mut command: Command) -> io::Result<Self> {
        let (input, mut pipe) = io::pipe()?;
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", GUARD]).env_clear();
        shell.stdin(input).stderr(Stdio::null());
        let guard = Group::spawn(shell)
            .map_err(|error| io::Error::other(format!("cannot run /bin/sh: {error}")))?;

        // A background group that reads from a terminal would be stopped.
        command.stdin(Stdio::null());
        let group = Group::spawn(command)?;
        writeln!(pipe, "{}", group.id)?;
        Ok(Self {
            group,
            guard,
            _pipe: pipe,
        })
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
        // The group's ID may soon be reused.
        self.guard.signal(Some(Signal::SIGKILL));
    }
}
