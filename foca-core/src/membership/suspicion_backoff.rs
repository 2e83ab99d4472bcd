//! A member that returned after `Down` gets more time before the next one (`detector.patience`).
//!
//! Nobody can tell a long pause from a crash. But a member that paused once is likely to pause again.

use alloc::vec::Vec;
use core::time::Duration;

use crate::Instant;
use crate::membership::table::Slot;

/// Members tracked. More returns than this mean a network outage, not members that pause.
const MEMBERS_MAX: usize = 64;

/// Probe periods after which one doubling is taken back.
const MEMORY_PERIODS: u32 = 600;

#[derive(Clone, Copy)]
struct Returned {
    slot: Slot,
    /// When the last doubling is taken back.
    until: Instant,
}

/// Members that returned recently.
#[derive(Default)]
pub(crate) struct Patience {
    returned: Vec<Returned>,
    /// After an outage, nobody is tracked until then.
    suspended_until: Instant,
    /// Returns that were not tracked, or not for long, because too many members returned.
    pub(crate) forgotten: u64,
}

impl Patience {
    /// A member that was down proved to be alive, in the same generation.
    pub(crate) fn on_return(&mut self, now: Instant, slot: Slot, probe_period: Duration) {
        let memory = probe_period.saturating_mul(MEMORY_PERIODS);
        self.returned.retain(|it| now < it.until);
        let until = now + memory;
        if let Some(known) = self.returned.iter_mut().find(|it| it.slot == slot) {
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

    /// By what to multiply the time before this member is declared down: two after one return, four after more.
    pub(crate) fn factor_at(&self, now: Instant, slot: Slot, probe_period: Duration) -> u32 {
        let memory = probe_period.saturating_mul(MEMORY_PERIODS);
        let known = self.returned.iter().find(|it| it.slot == slot);
        match known.map(|it| it.until) {
            Some(until) if now + memory < until => 4,
            Some(until) if now < until => 2,
            _ => 1,
        }
    }

    /// The slot is free, or belongs to a later generation of the address.
    pub(crate) fn forget(&mut self, slot: Slot) {
        self.returned.retain(|it| it.slot != slot);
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

    fn factor_at(patience: &Patience, second: u64, slot: Slot) -> u32 {
        patience.factor_at(at(second), slot, SECOND)
    }

    #[test]
    fn returns_double_the_time_up_to_four_times() {
        let mut patience = Patience::default();
        let factors = [1, 2, 3, 4, 5].map(|second| {
            let before = factor_at(&patience, second, 7);
            patience.on_return(at(second), 7, SECOND);
            before
        });
        assert_eq!(factors, [1, 2, 4, 4, 4]);
        assert_eq!(factor_at(&patience, 5, 8), 1);
        patience.forget(7);
        assert_eq!(factor_at(&patience, 5, 7), 1);
    }

    #[test]
    fn doubling_is_taken_back_with_time() {
        let mut patience = Patience::default();
        patience.on_return(at(0), 7, SECOND);
        patience.on_return(at(0), 7, SECOND);
        let factors = [599, 600, 1_199, 1_200].map(|second| factor_at(&patience, second, 7));
        assert_eq!(factors, [4, 2, 2, 1]);
    }

    #[test]
    fn many_returns_are_forgotten() {
        let mut patience = Patience::default();
        (0..64).for_each(|slot| patience.on_return(at(0), slot, SECOND));
        assert_eq!((factor_at(&patience, 0, 63), patience.forgotten), (2, 0));
        patience.on_return(at(1), 64, SECOND);
        patience.on_return(at(2), 65, SECOND);
        assert!((0..70).all(|slot| factor_at(&patience, 2, slot) == 1));
        assert_eq!(patience.forgotten, 66);
        patience.on_return(at(601), 65, SECOND);
        assert_eq!(factor_at(&patience, 601, 65), 2);
    }
}
