//! Tracking of how long this node has been ready.
//!
//! A node reports a leader only after it has been ready for the handover delay. Every node tracks
//! this from startup, to know whether it is still new when it joins its first election.

use foca_core::Instant;

#[derive(Clone, Copy)]
pub(crate) struct Stability {
    pub(crate) started_at: Instant,
    /// Start of the current period in which the node has been ready without stalling.
    pub(crate) ready_since: Option<Instant>,
}

impl Stability {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            started_at: now,
            ready_since: None,
        }
    }

    pub(crate) fn update(&mut self, now: Instant, is_ready: bool) {
        self.ready_since = is_ready.then(|| self.ready_since.unwrap_or(now));
    }
}
