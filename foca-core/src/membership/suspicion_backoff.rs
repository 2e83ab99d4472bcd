//! Longer failure timeouts for members that returned after being declared down
//! (`detector.patience`).
//!
//! A long stall is indistinguishable from a crash, but a member that stalled once is likely to
//! stall again.

use alloc::vec::Vec;
use core::time::Duration;

use crate::Instant;
use crate::membership::table::Slot;

/// Maximum number of members that get longer timeouts for having returned from `Down`. If more
/// members return, the cause is a network outage rather than individual stalls.
const MEMBERS_MAX: usize = 64;

/// Probe periods after which the timeout multiplier of a member that returned from `Down` is
/// halved.
const DECAY_PERIODS: u32 = 600;

#[derive(Clone, Copy)]
struct Returned {
    slot: Slot,
    /// When the member's failure timeouts return to normal.
    until: Instant,
}

/// Timeout multipliers of members that recently returned from `Down`.
#[derive(Default)]
pub(crate) struct SuspicionBackoff {
    returned: Vec<Returned>,
    /// Until this time, members that come back after being declared down keep their normal
    /// timeouts, because a network outage was the likely cause.
    suspended_until: Instant,
    /// Number of times that a member came back after being declared down and was denied longer
    /// timeouts, or lost them early, because too many members came back.
    pub(crate) forgotten: u64,
}

impl SuspicionBackoff {
    /// Records that a down member returned in the same generation.
    pub(crate) fn on_return(&mut self, now: Instant, slot: Slot, probe_period: Duration) {
        let memory = probe_period.saturating_mul(DECAY_PERIODS);
        self.returned.retain(|entry| now < entry.until);
        let until = now + memory;
        if let Some(known) = self.returned.iter_mut().find(|entry| entry.slot == slot) {
            known.until = until + memory;
        } else if self.returned.len() >= MEMBERS_MAX {
            self.forgotten += self.returned.len() as u64 + 1;
            self.returned = Vec::new();
            self.suspended_until = until;
        } else if now >= self.suspended_until {
            self.returned.push(Returned { slot, until });
        } else {
            self.forgotten += 1;
        }
    }

    /// Returns the multiplier for a member's failure timeouts: 1 normally, 2 if it recently
    /// returned from `Down`, and 4 if it did so repeatedly.
    pub(crate) fn factor_at(&self, now: Instant, slot: Slot, probe_period: Duration) -> u32 {
        let memory = probe_period.saturating_mul(DECAY_PERIODS);
        let known = self.returned.iter().find(|entry| entry.slot == slot);
        match known.map(|entry| entry.until) {
            Some(until) if now + memory < until => 4,
            Some(until) if now < until => 2,
            _ => 1,
        }
    }

    /// Drops the backoff of a member that restarted or was removed.
    pub(crate) fn forget(&mut self, slot: Slot) {
        self.returned.retain(|entry| entry.slot != slot);
    }

    pub(crate) fn forget_all(&mut self) {
        self.returned = Vec::new();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn at(seconds: u64) -> Instant {
        Instant::from_micros(seconds * 1_000_000)
    }

    fn factor_at(backoff: &SuspicionBackoff, second: u64, slot: Slot) -> u32 {
        backoff.factor_at(at(second), slot, SECOND)
    }

    #[test]
    fn returns_double_the_time_up_to_four_times() {
        let mut backoff = SuspicionBackoff::default();
        let factors = [1, 2, 3, 4, 5].map(|second| {
            let before = factor_at(&backoff, second, 7);
            backoff.on_return(at(second), 7, SECOND);
            before
        });
        assert_eq!(factors, [1, 2, 4, 4, 4]);
        assert_eq!(factor_at(&backoff, 5, 8), 1);
        backoff.forget(7);
        assert_eq!(factor_at(&backoff, 5, 7), 1);
    }

    #[test]
    fn doubling_is_taken_back_with_time() {
        let mut backoff = SuspicionBackoff::default();
        backoff.on_return(at(0), 7, SECOND);
        backoff.on_return(at(0), 7, SECOND);
        let factors = [599, 600, 1_199, 1_200].map(|second| factor_at(&backoff, second, 7));
        assert_eq!(factors, [4, 2, 2, 1]);
    }

    #[test]
    fn many_returns_are_forgotten() {
        let mut backoff = SuspicionBackoff::default();
        (0..64).for_each(|slot| backoff.on_return(at(0), slot, SECOND));
        assert_eq!((factor_at(&backoff, 0, 63), backoff.forgotten), (2, 0));
        backoff.on_return(at(1), 64, SECOND);
        backoff.on_return(at(2), 65, SECOND);
        assert!((0..70).all(|slot| factor_at(&backoff, 2, slot) == 1));
        assert_eq!(backoff.forgotten, 66);
        backoff.on_return(at(601), 65, SECOND);
        assert_eq!(factor_at(&backoff, 601, 65), 2);
    }
}
