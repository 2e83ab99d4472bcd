//! This node's own metadata, and when its next version may spread.

use alloc::sync::Arc;
use core::num::NonZeroU32;
use core::time::Duration;

use foca_core::Instant;

use foca_base::random::Random;

/// What a change costs each member besides its bytes: telling of it, asking for it, and its part of the headers.
const CHANGE_BYTES: u64 = 200;

/// The bytes that each member sends because the metadata of one of them changes.
const fn cost(len: usize) -> u64 {
    len as u64 + CHANGE_BYTES
}

pub(crate) struct Own {
    /// The last version.
    pub(crate) version: u32,
    /// What waits to become the next version.
    pub(crate) draft: Option<Arc<[u8]>>,
    /// Whether the draft is held back during a flush.
    pub(crate) is_frozen: bool,
    /// When the last version began to spread.
    changed_at: Instant,
    /// What changes of all members have cost since then.
    spent: u64,
    /// Percent of the pause, so that members do not take their turns together.
    share: u64,
}

impl Own {
    pub(crate) const fn new() -> Self {
        Self {
            version: 0,
            draft: None,
            is_frozen: false,
            changed_at: Instant::ZERO,
            spent: 0,
            share: 100,
        }
    }

    /// The metadata of another member has changed.
    pub(crate) const fn on_change(&mut self, len: usize) {
        self.spent += cost(len);
    }

    /// The next version does not have to wait.
    pub(crate) const fn hasten(&mut self) {
        (self.changed_at, self.spent) = (Instant::ZERO, 0);
        self.is_frozen = false;
    }

    /// When the draft may spread: once all changes since our last one have had their time.
    pub(crate) fn due(&self, bytes_per_second: NonZeroU32) -> Instant {
        let Some(draft) = self.draft.as_ref().filter(|_| !self.is_frozen) else {
            return Instant::MAX;
        };
        if self.version == 0 {
            return Instant::ZERO;
        }
        let bytes = self.spent + cost(draft.len());
        let micros = bytes * 10_000 * self.share / u64::from(bytes_per_second.get());
        self.changed_at + Duration::from_micros(micros)
    }

    /// The draft becomes the next version.
    pub(crate) fn publish(&mut self, now: Instant, random: &mut Random) -> Option<Arc<[u8]>> {
        let bytes = self.draft.take()?;
        self.version = self.version.saturating_add(1);
        (self.changed_at, self.spent) = (now, 0);
        self.share = 75 + u64::from(random.below(50));
        Some(bytes)
    }
}
