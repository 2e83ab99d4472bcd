//! Per-peer rate limit on replies.

use crate::membership::members::Members;
use crate::membership::table::Slot;
use crate::{Config, Identity, Instant};
use foca_base::micros;

/// Cost of a small reply, charged against `replies_max`.
pub(crate) const COST_LOW: u16 = 1;
/// Cost of a reply that is large or makes the peer do work, charged against `replies_max`.
pub(crate) const COST_HIGH: u16 = 8;

impl<I: Identity> Members<I> {
    /// Charges `cost` against the per-probe-period limit on replies to the member in `slot`.
    /// Returns whether the reply is within that limit.
    pub(crate) fn may_reply(
        &mut self,
        now: Instant,
        config: &Config,
        slot: Slot,
        cost: u16,
    ) -> bool {
        let epoch = epoch(now, config);
        let replies_max = config.replies_max;
        let Some(record) = self.table.get_mut(slot) else {
            return false;
        };
        if record.replies_epoch != epoch {
            record.replies_epoch = epoch;
            record.replies = 0;
        }
        let replies = record.replies + cost;
        // Reserve a quarter for small replies, so that a demanding peer still gets its acks.
        let allowed = match cost {
            COST_LOW => replies_max,
            _ => (replies_max - replies_max / 4).max(COST_HIGH),
        };
        let is_allowed = replies <= allowed;
        if is_allowed {
            record.replies = replies;
        }
        is_allowed
    }
}

/// Returns the index of the probe period that contains `now`, modulo 2^16.
pub(crate) fn epoch(now: Instant, config: &Config) -> u16 {
    (now.as_micros() / micros(config.probe_period).max(1)) as u16
}
