//! A command in a process group of its own.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::Child;
use tokio::time::{sleep, timeout};

use crate::process::reaper::awaited;

/// Time that a timed-out command gets to exit after SIGTERM, before it is sent SIGKILL.
const KILL_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// How often to check whether a terminated process group has exited.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The process group of a command. Dropping this value while the command's own process still runs
/// sends SIGTERM to the whole group.
pub(crate) struct Group {
    pub(crate) leader: Child,
    pub(crate) id: Pid,
}

impl Group {
    pub(crate) fn spawn(mut command: Command) -> io::Result<Self> {
        command.process_group(0);
        let leader = tokio::process::Command::from(command).spawn()?;
        let id = leader.id().and_then(|id| i32::try_from(id).ok());
        let id = Pid::from_raw(id.ok_or(io::ErrorKind::NotFound)?);
        // The reaper runs on this thread, so it cannot have seen the child yet.
        awaited().insert(id);
        Ok(Self { leader, id })
    }

    /// Sends `signal` to the process group, and returns whether the group exists. With `None`, only
    /// checks for its existence.
    pub(crate) fn signal(&self, signal: Option<Signal>) -> bool {
        killpg(self.id, signal).is_ok()
    }

    pub(crate) async fn terminate(&mut self) {
        self.signal(Some(Signal::SIGTERM));
        let exit = async {
            let _ = self.leader.wait().await;
            while self.signal(None) {
                sleep(POLL_INTERVAL).await;
            }
        };
        if timeout(KILL_GRACE_PERIOD, exit).await.is_err() {
            self.signal(Some(Signal::SIGKILL));
            let _ = self.leader.wait().await;
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        awaited().remove(&self.id);
        // Background jobs of a command that has exited keep running.
        if self.leader.id().is_some() {
            self.signal(Some(Signal::SIGTERM));
        }
    }
}
