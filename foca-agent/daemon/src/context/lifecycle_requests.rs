//! Reload and leave requests, passed from the control socket to the tasks that carry them out.

use std::sync::Mutex;
use std::time::Duration;

use foca_agent_api::responses::{LeaveReport, ReloadReport};
use foca_agent_os::mutex::lock;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::timeout;

/// Maximum time for which the agent delays its exit in order to respond to clients that requested
/// the leave.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The reload and leave requests that the agent has yet to complete.
pub struct Requests {
    reload: Notify,
    /// A channel to each client that is waiting for the result of a reload. There is at most one
    /// per connection to the control socket.
    reload_clients: Mutex<Vec<oneshot::Sender<ReloadReport>>>,
    leave: Notify,
    left: watch::Sender<Option<LeaveReport>>,
}

// Not derived, because `watch::Sender` has no `Default` in the oldest supported tokio.
impl Default for Requests {
    fn default() -> Self {
        Self {
            reload: Notify::new(),
            reload_clients: Mutex::default(),
            leave: Notify::new(),
            left: watch::channel(None).0,
        }
    }
}

impl Requests {
    /// Requests a reload and waits for its result. A reload that is already in progress does not
    /// count.
    pub(crate) async fn reload(&self) -> Option<ReloadReport> {
        let (client, report) = oneshot::channel();
        lock(&self.reload_clients).retain(|client| !client.is_closed());
        lock(&self.reload_clients).push(client);
        self.reload.notify_one();
        report.await.ok()
    }

    /// Waits until a reload is requested. Returns one channel per requesting client, on which to
    /// send the result. Cancel safe.
    pub(crate) async fn next_reload(&self) -> Vec<oneshot::Sender<ReloadReport>> {
        while lock(&self.reload_clients).is_empty() {
            self.reload.notified().await;
        }
        std::mem::take(&mut lock(&self.reload_clients))
    }

    /// Requests a graceful leave, and returns its result just before the agent exits.
    pub(crate) async fn leave(&self) -> Option<LeaveReport> {
        let mut left = self.left.subscribe();
        self.leave.notify_one();
        left.wait_for(Option::is_some).await.ok()?.clone()
    }

    /// Waits for a leave request.
    pub(crate) async fn next_leave(&self) {
        self.leave.notified().await;
    }

    /// Sends `report` to every client that requested the leave, and waits up to `RESPONSE_TIMEOUT`
    /// for their request handlers to take it.
    pub(crate) async fn finish_leave(&self, report: LeaveReport) {
        self.left.send_replace(Some(report));
        let _ = timeout(RESPONSE_TIMEOUT, self.left.closed()).await;
    }
}
