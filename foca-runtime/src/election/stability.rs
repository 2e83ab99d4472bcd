//! Tracking of how long this node has been ready.
//!
//! A node reports a leader only after it has been ready for the handover delay. Every node tracks
//! this from startup, so that its first election need not wait for the full delay.

use foca_core::Instant;

#[derive(Clone, Copy)]
pub(crate) struct Stability {
    pub(crate) started_at: Instant,
    initial_generation: u64,
    /// Start of the current period in which the node has been ready without stalling.
    pub(crate) ready_since: Option<Instant>,
}

impl Stability {
    pub(crate) const fn new(now: Instant, generation: u64) -> Self {
        Self {
            started_at: now,
            initial_generation: generation,
            ready_since: None,
        }
    }

    pub(crate) fn update(&mut self, now: Instant, is_ready: bool) {
        self.ready_since = is_ready.then(|| self.ready_since.unwrap_or(now));
    }

    /// Estimates the Unix time in milliseconds as the node's initial generation (its start time)
    /// plus the elapsed time. Reading the real clock would make simulations irreproducible.
    pub(crate) fn clock_millis(&self, now: Instant) -> u64 {
        let elapsed = now.duration_since(self.started_at).as_millis() as u64;
        self.initial_generation.saturating_add(elapsed)
    }
}
