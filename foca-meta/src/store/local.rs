//! The local node's metadata, and the rate limit on publishing new versions.
//!
//! A change waits until the limit has allowed the changes that preceded it, like a packet in a
//! queue. It skips that queue if this node has stayed within an equal share of the limit. Neither
//! deadline moves while a value waits, so no peer can starve this node.

use alloc::sync::Arc;
use core::num::NonZeroU32;
use core::time::Duration;

use foca_core::Instant;

use crate::store::Store;

/// Estimated bytes that each member sends to spread one metadata change, besides the value itself:
/// the announcement, the request and a share of the headers.
const CHANGE_BYTES: usize = 200;

/// A value that has to wait for longer is counted in `changes_delayed`.
const LONG_DELAY: Duration = Duration::from_secs(5);

/// Minimum interval between reports of a long delay.
const REPORT_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct LocalValue {
    /// The version number of the most recently published metadata.
    pub(crate) version: u32,
    /// The value that will be published as the next version.
    pub(crate) draft: Option<Arc<[u8]>>,
    /// When the rate limit allows `draft` to be published.
    draft_due: Instant,
    /// Whether new metadata is held back, because the node is delivering its current metadata to
    /// all peers before it leaves.
    pub(crate) is_frozen: bool,
    bytes_per_second: NonZeroU32,
    /// When the whole limit has allowed all members' changes so far.
    backlog_until: Instant,
    /// When this node's share of the limit has allowed its most recent change.
    share_until: Instant,
    /// A long delay, until it is reported to the application.
    pub(crate) unreported: Option<Duration>,
    report_at: Instant,
    pub(crate) coalesced: u64,
    pub(crate) delayed: u64,
}

impl LocalValue {
    pub(crate) const fn new(bytes_per_second: NonZeroU32) -> Self {
        Self {
            version: 0,
            draft: None,
            draft_due: Instant::ZERO,
            is_frozen: false,
            bytes_per_second,
            backlog_until: Instant::ZERO,
            share_until: Instant::ZERO,
            unreported: None,
            report_at: Instant::ZERO,
            coalesced: 0,
            delayed: 0,
        }
    }

    /// Sets the value to publish next. If it replaces a waiting one, it inherits the deadline.
    pub(crate) fn set(&mut self, now: Instant, bytes: Arc<[u8]>) {
        if self.draft.replace(bytes).is_some() {
            self.coalesced += 1;
            return;
        }
        self.draft_due = self.backlog_until.min(self.share_until);
        let delay = self.draft_due.duration_since(now);
        self.delayed += u64::from(delay > LONG_DELAY);
        if delay > LONG_DELAY && self.report_at <= now {
            self.unreported = Some(delay);
            self.report_at = now + REPORT_INTERVAL;
        }
    }

    /// Charges any member's change of `len` bytes to the limit.
    pub(crate) fn on_change<I>(&mut self, now: Instant, len: usize, store: &Store<I>) {
        // Each member has at most one change in the queue. A longer backlog comes from peers with a
        // higher limit, and would outlast their changes.
        let longest = self.time_for(store.bytes() + store.visible() * CHANGE_BYTES);
        let backlog = self.backlog_until.duration_since(now).min(longest);
        self.backlog_until = now + backlog + self.time_for(len + CHANGE_BYTES);
    }

    /// Charges this node's change of `len` bytes to its share, as one of `members`.
    pub(crate) fn charge_share(&mut self, now: Instant, len: usize, members: usize) {
        self.share_until = now + self.time_for(members.saturating_mul(len + CHANGE_BYTES));
    }

    fn time_for(&self, bytes: usize) -> Duration {
        Duration::from_secs(bytes as u64) / self.bytes_per_second.get()
    }

    /// Lets the waiting value be published immediately.
    pub(crate) const fn reset_delay(&mut self) {
        self.draft_due = Instant::ZERO;
        self.is_frozen = false;
    }

    /// Exempts the waiting value from the rate limit.
    pub(crate) const fn expedite(&mut self) {
        self.draft_due = Instant::ZERO;
    }

    /// Returns when the waiting value may be published.
    pub(crate) const fn due(&self) -> Instant {
        match self.draft.is_some() && !self.is_frozen {
            true => self.draft_due,
            false => Instant::MAX,
        }
    }

    /// Takes the waiting value if it is due, and assigns it the next version number.
    pub(crate) fn publish(&mut self, now: Instant) -> Option<Arc<[u8]>> {
        if self.due() > now {
            return None;
        }
        self.version = self.version.saturating_add(1);
        self.draft.take()
    }
}
