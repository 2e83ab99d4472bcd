//! A steady stream of user events from one agent, and their delays.

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_runtime::NodeId;
use foca_runtime::metadata::UserEvents;

use crate::cluster::Cluster;

/// An event's value is the time at which it was sent, in microseconds.
pub(crate) struct Stream {
    subscriptions: Vec<UserEvents<NodeId, u64>>,
    sent: usize,
    delays: Vec<Duration>,
}

impl Stream {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        let handles = cluster.agents().map(|agent| agent.driver.handle());
        Self {
            subscriptions: handles.map(|it| it.user_events()).collect(),
            sent: 0,
            delays: Vec::new(),
        }
    }

    /// Sends the events that are due at a time after the start of the stream.
    pub(crate) fn send(&mut self, cluster: &mut Cluster, time: Duration) {
        let now = cluster.network.now().as_micros();
        while self.sent < cluster.case.user_events_until(time) {
            // An event that the sender rejects counts as lost.
            cluster.command(cluster.case.first_seed(), |node| _ = node.send_event(&now));
            self.sent += 1;
        }
    }

    pub(crate) fn receive(&mut self, cluster: &Cluster) {
        let now = cluster.network.now().as_micros();
        let mut context = Context::from_waker(Waker::noop());
        for subscription in &mut self.subscriptions {
            while let Poll::Ready(Some(event)) = pin!(subscription.next()).poll(&mut context) {
                self.delays.push(Duration::from_micros(now - event.value));
            }
        }
    }

    /// Returns a percentile of the delays of the events that have arrived, in seconds.
    pub(crate) fn delay(&mut self, percentile: usize) -> f64 {
        self.delays.sort_unstable();
        let delay = self.delays.get(self.delays.len() * percentile / 100);
        delay.map_or(0.0, Duration::as_secs_f64)
    }

    pub(crate) fn lost_percent(&self) -> f64 {
        let expected = self.sent * self.subscriptions.len();
        100.0 * expected.saturating_sub(self.delays.len()) as f64 / expected.max(1) as f64
    }
}
