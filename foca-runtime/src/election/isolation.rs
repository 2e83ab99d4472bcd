//! Tracks whether this node receives anything at all.

use std::time::Duration;

use foca_core::Instant;

/// Probe periods without a datagram after which a node counts as isolated.
const SILENT_PERIODS: u32 = 2;

/// Probe periods for which it still does once datagrams arrive again, because its suspicions may expire just then.
const RECOVERY_PERIODS: u32 = 2;

pub(crate) struct Contact {
    received_at: Instant,
    recovered_at: Instant,
}

impl Contact {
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

    pub(crate) fn is_isolated(&self, now: Instant, probe_period: Duration) -> bool {
        now < self.recovered_at || now >= self.received_at + probe_period * SILENT_PERIODS
    }
}
