//! A command in a process group of its own.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::process::Child;
use tokio::time::{Instant, sleep};

use crate::process::reaper::awaited;

/// How often to check whether a terminated process group has exited.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long processes may take to disappear after SIGKILL, such as to free their memory.
pub const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Processes that are stopped together.
pub trait Stop {
    /// Sends `signal` to each process once. It may leave SIGTERM to the parent of a process.
    fn signal(&mut self, signal: Signal);

    /// Sends each SIGTERM that was left to a parent, and can no longer be expected from it.
    fn terminate_orphans(&mut self) {}

    /// Returns whether any of the processes remains.
    fn is_running(&mut self) -> bool;

    /// Sends SIGTERM, and SIGKILL once `is_overdue`. Returns whether all exited before that.
    #[expect(async_fn_in_trait, reason = "no caller needs a bound on the future")]
    async fn stop(&mut self, is_overdue: impl Fn() -> bool) -> bool {
        self.signal(Signal::SIGTERM);
        while self.is_running() {
            if is_overdue() {
                self.signal(Signal::SIGKILL);
                return false;
            }
            self.terminate_orphans();
            sleep(POLL_INTERVAL).await;
        }
        true
    }
}

/// The process group of a command. Dropping this value while the command's own process still runs
/// sends SIGTERM to the whole group.
pub struct Group {
    /// The command's own process.
    pub leader: Child,
    /// The ID of the group, which is that of its leader.
    pub id: Pid,
    is_terminated: bool,
}

impl Group {
    /// Starts `command` as the leader of a new group.
    pub fn spawn(mut command: Command) -> io::Result<Self> {
        command.process_group(0);
        let leader = tokio::process::Command::from(command).spawn()?;
        let id = leader.id().and_then(|id| i32::try_from(id).ok());
        let id = Pid::from_raw(id.ok_or(io::ErrorKind::NotFound)?);
        // The reaper runs on this thread, so it cannot have seen the child yet.
        awaited().insert(id);
        Ok(Self {
            leader,
            id,
            is_terminated: false,
        })
    }

    /// Returns whether the group has been sent SIGTERM.
    pub const fn is_terminated(&self) -> bool {
        self.is_terminated
    }

    /// Stops the group, and returns whether it exited within `grace`.
    pub async fn stop_within(&mut self, grace: Duration) -> bool {
        let start = Instant::now();
        self.stop(|| start.elapsed() >= grace).await
    }
}

impl Stop for Group {
    fn signal(&mut self, signal: Signal) {
        // A second SIGTERM would interrupt a cleanup.
        if signal != Signal::SIGTERM || !std::mem::replace(&mut self.is_terminated, true) {
            let _ = killpg(self.id, signal);
        }
    }

    /// Ignores the leftovers of other users, because waiting would not make them stop.
    fn is_running(&mut self) -> bool {
        matches!(self.leader.try_wait(), Ok(None)) || killpg(self.id, None).is_ok()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        awaited().remove(&self.id);
        // Background jobs of a command that has exited keep running.
        if self.leader.id().is_some() {
            self.signal(Signal::SIGTERM);
        }
    }
}
