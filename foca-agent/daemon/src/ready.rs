//! The readiness of the agent: its node is ready, and the member files show that node's list.

use std::time::Duration;

use foca_runtime_tokio::Handle;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long the member files can delay readiness. Clients allow the agent at least 3 s.
pub(crate) const FILES_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct Ready {
    pub(crate) handle: Handle,
    /// Closes once the member files are written, or have timed out.
    written: watch::Receiver<()>,
}

impl Ready {
    pub(crate) const fn new(handle: Handle, written: watch::Receiver<()>) -> Self {
        Self { handle, written }
    }

    /// Waits for the member files if the node is ready. Call this before reporting that it is.
    pub(crate) async fn wait_for_files(&mut self) {
        // Test the channel first, because `readiness` takes a lock that a stalled driver may hold.
        if self.written.has_changed().is_ok() && self.handle.readiness().is_ready() {
            let _ = timeout(FILES_TIME_MAX, self.written.changed()).await;
        }
    }
}
