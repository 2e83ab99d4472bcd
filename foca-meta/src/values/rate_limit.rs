//! The rate limit on publishing changes to this node's metadata.
//!
//! A change waits until the limit has allowed the changes that preceded it, like a packet in a
//! queue. It skips that queue if this node has stayed within an equal share of the limit. Neither
//! deadline moves while a value waits, so no peer can starve this node.

use core::num::NonZeroU32;
use core::time::Duration;

use foca_core::Instant;

use crate::store::Store;

/// Estimated bytes that each member sends to spread one metadata change, besides the value itself:
/// the announcement, the request and a share of the headers.
const CHANGE_BYTES: usize = 200;

pub(super) struct RateLimit {
    bytes_per_second: NonZeroU32,
    /// When the whole limit has allowed all members' changes so far.
    backlog_until: Instant,
    /// When this node's share of the limit has allowed its most recent change.
    share_until: Instant,
}

impl RateLimit {
    pub(super) const fn new(bytes_per_second: NonZeroU32) -> Self {
        Self {
            bytes_per_second,
            backlog_until: Instant::ZERO,
            share_until: Instant::ZERO,
        }
    }

    /// Returns when a change that is made now may be published.
    pub(super) fn deadline(&self) -> Instant {
        self.backlog_until.min(self.share_until)
    }

    /// Charges any member's change of `len` bytes to the limit.
    pub(super) fn charge<I>(&mut self, now: Instant, len: usize, store: &Store<I>) {
        // Each member has at most one change in the queue. A longer backlog comes from peers with a
        // higher limit, and would outlast their changes.
        let longest = self.time_for(store.bytes() + store.visible() * CHANGE_BYTES);
        let backlog = self.backlog_until.duration_since(now).min(longest);
        self.backlog_until = now + backlog + self.time_for(len + CHANGE_BYTES);
    }

    /// Charges this node's change of `len` bytes to the limit and to its share.
    pub(super) fn charge_local<I>(&mut self, now: Instant, len: usize, store: &Store<I>) {
        self.charge(now, len, store);
        self.share_until = now + self.time_for(store.values().saturating_mul(len + CHANGE_BYTES));
    }

    fn time_for(&self, bytes: usize) -> Duration {
        Duration::from_secs(bytes as u64) / self.bytes_per_second.get()
    }
}
