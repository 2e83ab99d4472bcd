//! Tracking of how long the local view has been stable.
//!
//! Every node tracks this from startup, so that its first election need not wait for the full
//! handover delay.

use foca_core::Instant;

#[derive(Clone, Copy)]
pub(crate) struct Stability {
    started_at: Instant,
    initial_generation: u64,
    /// Start of the current period in which the node has been ready without stalling.
    pub(crate) ready_since: Option<Instant>,
    /// Time of the last event that may have changed the leader without its knowledge: a peer was
    /// declared down, or the local metadata changed.
    pub(crate) changed_at: Instant,
    stalls: u64,
}

impl Stability {
    pub(crate) const fn new(now: Instant, generation: u64) -> Self {
        Self {
            started_at: now,
            initial_generation: generation,
            ready_since: None,
            changed_at: now,
            stalls: 0,
        }
    }

    pub(crate) const fn on_change(&mut self, now: Instant) {
        self.changed_at = now;
    }

    /// Records the current readiness. A change in `stalls`, the driver's counter, restarts the
    /// stable period.
    pub(crate) fn update(&mut self, now: Instant, is_ready: bool, stalls: u64) {
        let has_stalled = std::mem::replace(&mut self.stalls, stalls) != stalls;
        let since = self.ready_since.filter(|_| !has_stalled);
        self.ready_since = is_ready.then_some(since.unwrap_or(now));
    }

    /// Estimates the wall clock in milliseconds from the initial generation and the elapsed time.
    /// Reading the real clock would make simulations irreproducible.
    pub(crate) fn clock_millis(&self, now: Instant) -> u64 {
        let elapsed = now.duration_since(self.started_at).as_millis() as u64;
        self.initial_generation.saturating_add(elapsed)
    }
}
