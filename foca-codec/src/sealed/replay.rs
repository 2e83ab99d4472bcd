//! The replay cache of recently accepted datagrams.
//!
//! It remembers datagrams instead of keeping a window of sequence numbers for each sender. In
//! gossip most senders are new, and such a window cannot tell whether a sender's first datagram is
//! a replay.

use alloc::collections::BTreeSet;
use core::mem;

/// The age in minutes at which a datagram becomes stale.
pub(super) const FRESH_MINUTES: u32 = 3;

/// The default size of the replay cache; see
/// [`SealedEnvelope::with_recent_max`](crate::SealedEnvelope::with_recent_max).
pub(super) const RECENT_MAX_DEFAULT: usize = 8_192;

/// The datagrams accepted in the last three minutes, identified by the first 8 bytes of their
/// authentication tags. Only a key holder can choose those.
pub(super) struct ReplayCache {
    pub(super) max: usize,
    latest: BTreeSet<u64>,
    earlier: BTreeSet<u64>,
    /// The minute in which `latest` was started.
    started: u32,
    /// The number of datagrams evicted early because the cache was full.
    pub(super) forgotten: u64,
}

impl ReplayCache {
    pub(super) const fn new(max: usize) -> Self {
        Self {
            max,
            latest: BTreeSet::new(),
            earlier: BTreeSet::new(),
            started: 0,
            forgotten: 0,
        }
    }

    /// Records a datagram. Returns `false` if it is a replay.
    pub(super) fn insert(&mut self, minute: u32, tag: u64) -> bool {
        if self.latest.contains(&tag) || self.earlier.contains(&tag) {
            return false;
        }
        let is_full = self.latest.len() >= self.max;
        if is_full || minute.wrapping_sub(self.started) >= FRESH_MINUTES {
            let dropped = mem::replace(&mut self.earlier, mem::take(&mut self.latest));
            if is_full {
                self.forgotten += dropped.len() as u64;
            }
            self.started = minute;
        }
        self.latest.insert(tag)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: SEAL-6
    #[test]
    fn entries_expire_soon_after_three_minutes() {
        for started in 0..6 {
            let mut replay_cache = ReplayCache::new(100);
            assert!(replay_cache.insert(100, 1));
            assert!(replay_cache.insert(100 + started, 2));
            for minute in started..started + FRESH_MINUTES {
                assert!(replay_cache.insert(100 + minute, 1_000 + u64::from(minute)));
                assert!(!replay_cache.insert(100 + minute, 2), "{started} {minute}");
            }
            assert!(replay_cache.insert(200, 3) && replay_cache.insert(203, 4));
            assert_eq!(
                (replay_cache.latest.len(), replay_cache.earlier.len()),
                (1, 1)
            );
            assert_eq!(replay_cache.forgotten, 0);
        }
    }
}
