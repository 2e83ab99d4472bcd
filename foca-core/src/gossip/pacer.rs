//! Pacing of gossip rounds and bursts.

use core::time::Duration;

use crate::{Config, Instant};

/// How far gossip may run ahead of the rate `gossip_burst_bytes_per_second`. Updates are not
/// piggybacked while the excess bytes would take longer than this to send at that rate.
const AHEAD: Duration = Duration::from_millis(500);

/// Schedules the next gossip round and enforces the rate limit on gossip bursts.
#[derive(Default)]
pub(crate) struct Pacer {
    /// Time of the next regular gossip round. It is kept while gossip is idle, so that later rounds
    /// follow the same schedule.
    pub(crate) next_round: Instant,
    /// When the updates sent so far would have finished sending at the rate
    /// `gossip_burst_bytes_per_second`.
    paid_until: Instant,
}

impl Pacer {
    /// Counts a datagram with updates against the rate limit on gossip bursts.
    pub(crate) fn on_updates_sent(&mut self, now: Instant, config: &Config, bytes: usize) {
        let Some(rate) = config.gossip_burst_bytes_per_second else {
            return;
        };
        let micros = (bytes as u64)
            .saturating_mul(1_000_000)
            .div_ceil(rate.get().into());
        let paid_until = self.paid_until.max(now) + Duration::from_micros(micros);
        // Cap the debt, because regular rounds may exceed the burst rate indefinitely.
        self.paid_until = paid_until.min(now + AHEAD * 2);
    }

    /// Returns whether the rate limit on gossip bursts allows more updates now.
    pub(crate) fn may_burst(&self, now: Instant) -> bool {
        self.paid_until <= now + AHEAD
    }

    /// Returns the earliest time for an extra gossip round.
    pub(crate) fn early_round(&self) -> Instant {
        self.next_round.min(self.paid_until)
    }
}
