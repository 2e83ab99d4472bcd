//! Tracks since when the view of this node can be trusted.
//!
//! Every node does this, so that its first election need not watch the cluster for the handover delay.

use foca_core::Instant;

#[derive(Clone, Copy)]
pub(crate) struct Stability {
    /// When the node started, and its generation then.
    start: (Instant, u64),
    /// Since when the node has been ready and has not stalled.
    pub(crate) ready_since: Option<Instant>,
    /// The last change after which a former leader may not know yet that it has lost the lead: a peer was declared down,
    /// or our own metadata changed.
    pub(crate) changed_at: Instant,
    stalls: u64,
}

impl Stability {
    pub(crate) const fn new(now: Instant, generation: u64) -> Self {
        Self {
            start: (now, generation),
            ready_since: None,
            changed_at: now,
            stalls: 0,
        }
    }

    pub(crate) const fn on_change(&mut self, now: Instant) {
        self.changed_at = now;
    }

    /// `stalls` is the driver's counter.
    pub(crate) fn update(&mut self, now: Instant, is_ready: bool, stalls: u64) {
        let has_stalled = std::mem::replace(&mut self.stalls, stalls) != stalls;
        let since = self.ready_since.filter(|_| !has_stalled);
        self.ready_since = is_ready.then_some(since.unwrap_or(now));
    }

    /// The generation that a process starting `now` would have, if generations are milliseconds. Reading the wall clock
    /// instead would make simulations irreproducible.
    pub(crate) fn clock_millis(&self, now: Instant) -> u64 {
        let (started, generation) = self.start;
        generation.saturating_add(now.duration_since(started).as_millis() as u64)
    }
}
