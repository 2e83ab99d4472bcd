//! Detection of network isolation of the local node.

use std::time::Duration;

use foca_core::Instant;

/// Number of probe periods without any incoming datagram after which the node counts as isolated.
const SILENT_PERIODS: u32 = 2;

/// Number of probe periods for which the node still counts as isolated after traffic resumes,
/// because suspicions raised during the isolation may expire just then.
const RECOVERY_PERIODS: u32 = 2;

pub(crate) struct IsolationDetector {
    received_at: Instant,
    recovered_at: Instant,
}

impl IsolationDetector {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            received_at: now,
            recovered_at: now,
        }
    }

    pub(crate) fn on_received(&mut self, now: Instant, probe_period: Duration) {
        if now >= self.received_at + probe_period * SILENT_PERIODS {
            self.recovered_at = now + probe_period * RECOVERY_PERIODS;
        }
        self.received_at = now;
    }

    pub(crate) fn idle_time(&self, now: Instant) -> Duration {
        now.duration_since(self.received_at)
    }

    pub(crate) fn is_isolated(&self, now: Instant, probe_period: Duration) -> bool {
        now < self.recovered_at || now >= self.received_at + probe_period * SILENT_PERIODS
    }
}
