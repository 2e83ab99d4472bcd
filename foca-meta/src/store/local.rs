//! The local node's metadata, and the rate limit on publishing new versions.

use alloc::sync::Arc;
use core::num::NonZeroU32;
use core::time::Duration;

use foca_core::Instant;

use foca_base::random::Random;

/// Estimated bytes that each member sends to spread one metadata change, besides the value itself:
/// the announcement, the request and a share of the headers.
const CHANGE_BYTES: u64 = 200;

/// Returns the bytes that each member sends to spread a changed value of `len` bytes.
const fn cost(len: usize) -> u64 {
    len as u64 + CHANGE_BYTES
}

pub(crate) struct LocalValue {
    /// The version number of the most recently published metadata.
    pub(crate) version: u32,
    /// The value that will be published as the next version.
    pub(crate) draft: Option<Arc<[u8]>>,
    /// Whether new metadata is held back, because the node is delivering its current metadata to
    /// all peers before it leaves.
    pub(crate) is_frozen: bool,
    /// When this node most recently published its metadata.
    changed_at: Instant,
    /// The estimated traffic, in bytes, of all peers' metadata changes since this node last
    /// published.
    spent: u64,
    /// The percentage by which the rate limit's delay is scaled. It is random, so that members do
    /// not publish in lockstep.
    jitter_percent: u64,
}

impl LocalValue {
    pub(crate) const fn new() -> Self {
        Self {
            version: 0,
            draft: None,
            is_frozen: false,
            changed_at: Instant::ZERO,
            spent: 0,
            jitter_percent: 100,
        }
    }

    /// Adds a peer's metadata change of `len` bytes to the traffic that delays this node's next
    /// change under the rate limit.
    pub(crate) const fn on_change(&mut self, len: usize) {
        self.spent += cost(len);
    }

    /// Lets the next version be published immediately.
    pub(crate) const fn reset_delay(&mut self) {
        self.changed_at = Instant::ZERO;
        self.spent = 0;
        self.is_frozen = false;
    }

    /// Returns when the pending metadata value may be published.
    ///
    /// The delay, counted from our previous version, is a byte count divided by `bytes_per_second`.
    /// That count is the size of this value plus the size of all changes that peers have made
    /// since.
    pub(crate) fn due(&self, bytes_per_second: NonZeroU32) -> Instant {
        let Some(draft) = self.draft.as_ref().filter(|_| !self.is_frozen) else {
            return Instant::MAX;
        };
        if self.version == 0 {
            return Instant::ZERO;
        }
        let bytes = self.spent + cost(draft.len());
        let micros = bytes * 10_000 * self.jitter_percent / u64::from(bytes_per_second.get());
        self.changed_at + Duration::from_micros(micros)
    }

    /// Takes the unpublished value and assigns it the next version number.
    pub(crate) fn publish(&mut self, now: Instant, random: &mut Random) -> Option<Arc<[u8]>> {
        let bytes = self.draft.take()?;
        self.version = self.version.saturating_add(1);
        self.changed_at = now;
        self.spent = 0;
        self.jitter_percent = 75 + u64::from(random.below(50));
        Some(bytes)
    }
}
