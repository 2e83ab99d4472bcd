//! When each machine wakes by itself.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use foca_core::Instant;

use crate::address_table::Slot;

/// At most one alarm for each slot. The next is the earliest, and among equal times that of the lowest address.
pub(crate) struct Alarms<A> {
    /// When each slot wakes.
    set: Vec<Option<Instant>>,
    /// Also alarms that were moved or removed since, which are skipped at their time.
    entries: BinaryHeap<Reverse<(Instant, A, Slot)>>,
}

impl<A: Ord + Clone> Alarms<A> {
    pub(crate) const fn new() -> Self {
        Self {
            set: Vec::new(),
            entries: BinaryHeap::new(),
        }
    }

    /// The next alarm. It stays set.
    pub(crate) fn next(&mut self) -> Option<(Instant, Slot)> {
        loop {
            let Reverse((at, _, slot)) = self.entries.peek()?;
            if self.set[slot.index()] == Some(*at) {
                return Some((*at, *slot));
            }
            self.entries.pop();
        }
    }

    /// Removes the alarm that [`next`](Self::next) returned.
    pub(crate) fn take_next(&mut self) {
        if let Some(Reverse((_, _, slot))) = self.entries.pop() {
            self.set[slot.index()] = None;
        }
    }

    /// Sets, moves or removes the alarm of the slot with this address.
    pub(crate) fn set(&mut self, addr: &A, slot: Slot, at: Option<Instant>) {
        if self.set.len() <= slot.index() {
            self.set.resize(slot.index() + 1, None);
        }
        let before = std::mem::replace(&mut self.set[slot.index()], at);
        if let Some(at) = at.filter(|_| before != at) {
            self.entries.push(Reverse((at, addr.clone(), slot)));
            self.forget_moved();
        }
    }

    /// Drops entries of moved alarms once there are many.
    fn forget_moved(&mut self) {
        if self.entries.len() > 2 * self.set.len() + SPARE {
            let mut entries = std::mem::take(&mut self.entries).into_vec();
            entries.retain(|Reverse((at, _, slot))| self.set[slot.index()] == Some(*at));
            entries.sort_unstable();
            entries.dedup();
            self.entries = entries.into();
        }
    }
}

/// Moved alarms are dropped when there are two entries for each slot and this many more.
const SPARE: usize = 64;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::*;
    use crate::address_table::Addresses;
    use crate::random::Dice;

    /// Compares alarms up to `ahead_micros` away with a sorted list, under random changes.
    fn compare_with_a_list(seed: u64, ahead_micros: u64) {
        let mut addresses = Addresses::new();
        let mut dice = Dice::new(seed);
        let slots: Vec<Slot> = (0..50_u64)
            .map(|n| addresses.slot(&(n * 37 % 50)))
            .collect();
        let mut alarms = Alarms::new();
        let mut oracle: BTreeMap<u64, Instant> = BTreeMap::new();
        let mut now = Instant::ZERO;
        for _ in 0..20_000 {
            let slot = slots[dice.below(50) as usize];
            let ahead = Duration::from_micros(dice.below(ahead_micros));
            let at = (!dice.happens(200_000)).then(|| now + ahead);
            alarms.set(addresses.addr(slot), slot, at);
            match at {
                Some(at) => oracle.insert(*addresses.addr(slot), at),
                None => oracle.remove(addresses.addr(slot)),
            };
            let expected = oracle.iter().map(|(addr, at)| (*at, *addr)).min();
            let next = alarms.next();
            let next = next.map(|(at, slot)| (at, *addresses.addr(slot)));
            assert_eq!(next, expected);
            if let Some((at, addr)) = next.filter(|_| dice.happens(500_000)) {
                alarms.take_next();
                oracle.remove(&addr);
                now = at;
            }
        }
    }

    #[test]
    fn alarms_match_a_sorted_list() {
        for (seed, ahead_micros) in [(3, 40), (4, 5_000), (5, 100_000_000)] {
            compare_with_a_list(seed, ahead_micros);
        }
    }

    #[test]
    fn moved_alarms_leave_few_stale_entries() {
        let mut addresses = Addresses::new();
        let slot = addresses.slot(&1);
        let mut alarms = Alarms::new();
        for n in 0..10_000 {
            let at = Instant::from_micros((1 << 40) + n % 2);
            alarms.set(&1, slot, Some(at));
            assert!(alarms.entries.len() <= 2 + SPARE, "{n}");
        }
        let last = Instant::from_micros((1 << 40) + 1);
        assert_eq!(alarms.next(), Some((last, slot)));
    }

    #[test]
    fn alarm_set_after_a_look_ahead_comes_first() {
        let mut addresses = Addresses::new();
        let [one, two] = [1, 2].map(|addr| addresses.slot(&addr));
        let mut alarms = Alarms::new();
        let (soon, late) = (Instant::from_micros(7), Instant::from_micros(1 << 40));
        alarms.set(&1, one, Some(late));
        assert_eq!(alarms.next(), Some((late, one)));
        alarms.set(&2, two, Some(soon));
        assert_eq!(alarms.next(), Some((soon, two)));
        alarms.take_next();
        assert_eq!(alarms.next(), Some((late, one)));
    }
}
