//! Recognises datagrams that were accepted before.

use alloc::collections::BTreeSet;
use core::mem;

/// Minutes for which a datagram counts. After them it is old.
pub(super) const FRESH_MINUTES: u32 = 3;

/// Default of [`SealedEnvelope::with_recent_max`](crate::SealedEnvelope::with_recent_max).
pub const RECENT_MAX_DEFAULT: usize = 8_192;

/// The datagrams accepted in the last three minutes, by the first bytes of their tags, which only somebody with a key
/// can choose.
pub(super) struct Recent {
    pub(super) max: usize,
    latest: BTreeSet<u64>,
    earlier: BTreeSet<u64>,
    /// The minute in which `latest` was begun.
    begun: u32,
    /// Datagrams forgotten because there were too many.
    pub(super) forgotten: u64,
}

impl Recent {
    pub(super) const fn new(max: usize) -> Self {
        Self {
            max,
            latest: BTreeSet::new(),
            earlier: BTreeSet::new(),
            begun: 0,
            forgotten: 0,
        }
    }

    /// Remembers a datagram. Returns whether it is new.
    pub(super) fn remember(&mut self, minute: u32, tag: u64) -> bool {
        if self.latest.contains(&tag) || self.earlier.contains(&tag) {
            return false;
        }
        let is_full = self.latest.len() >= self.max;
        if is_full || minute.wrapping_sub(self.begun) >= FRESH_MINUTES {
            let dropped = mem::replace(&mut self.earlier, mem::take(&mut self.latest));
            if is_full {
                self.forgotten += dropped.len() as u64;
            }
            self.begun = minute;
        }
        self.latest.insert(tag)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: SEAL-6
    #[test]
    fn accepted_datagrams_are_remembered_for_three_minutes_and_not_much_longer() {
        for begun in 0..6 {
            let mut recent = Recent::new(100);
            assert!(recent.remember(100, 1));
            assert!(recent.remember(100 + begun, 2));
            for minute in begun..begun + FRESH_MINUTES {
                assert!(recent.remember(100 + minute, 1_000 + u64::from(minute)));
                assert!(!recent.remember(100 + minute, 2), "{begun} {minute}");
            }
            assert!(recent.remember(200, 3) && recent.remember(203, 4));
            assert_eq!((recent.latest.len(), recent.earlier.len()), (1, 1));
            assert_eq!(recent.forgotten, 0);
        }
    }
}
