//! Reaping of orphaned processes.
//!
//! As PID 1 of a container, the agent inherits every process whose parent has exited. Unless the
//! agent reaps these processes, they remain as zombies, which keep the process group of a timed-out
//! handler alive.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use nix::unistd::Pid;

use crate::mutex::lock;

/// Locks and returns the PIDs of the leaders of process groups. Tokio reaps these processes, so the
/// orphan reaper must skip them.
pub(crate) fn awaited() -> MutexGuard<'static, BTreeSet<Pid>> {
    static AWAITED: Mutex<BTreeSet<Pid>> = Mutex::new(BTreeSet::new());
    lock(&AWAITED)
}

/// Reaps every child process that is not in `awaited`. Runs forever, unless the `SIGCHLD` handler
/// cannot be installed.
#[cfg(target_os = "linux")]
pub async fn reap_orphans() {
    use std::time::Duration;

    use nix::errno::Errno;
    use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
    use tokio::signal::unix::{SignalKind, signal};
    use tokio::time::sleep;

    /// How long to wait for tokio to reap a handler's process. Until then `waitid` keeps reporting
    /// that process instead of other zombies.
    const RETRY_INTERVAL: Duration = Duration::from_millis(10);

    let mut exits = match signal(SignalKind::child()) {
        Ok(exits) => exits,
        Err(error) => return tracing::warn!("cannot reap orphaned processes: {error}"),
    };
    let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
    let peek = || waitid(Id::All, flags).map(|status| status.pid());
    loop {
        match peek() {
            Ok(Some(pid)) if awaited().contains(&pid) => sleep(RETRY_INTERVAL).await,
            Ok(Some(pid)) => {
                let _ = waitpid(pid, Some(WaitPidFlag::WNOHANG));
            }
            // nix reports no PID for a process that a real-time signal killed. If tokio does not
            // reap it, it is an orphan.
            Err(Errno::EINVAL) => {
                sleep(RETRY_INTERVAL).await;
                if peek() == Err(Errno::EINVAL) {
                    let _ = waitpid(None, Some(WaitPidFlag::WNOHANG));
                }
            }
            Ok(None) | Err(_) => {
                if exits.recv().await.is_none() {
                    return;
                }
            }
        }
    }
}
