//! Wake-up timers of the simulated machines.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use foca_core::Instant;

use crate::address_table::Slot;

/// A priority queue with at most one timer per machine, ordered by deadline and then by address.
pub(crate) struct Timers<A> {
    /// The current deadline of each machine, by its table index.
    deadlines: Vec<Option<Instant>>,
    /// A min-heap of timers. It includes stale entries for timers that were reset or cancelled,
    /// which are skipped when they reach the top.
    entries: BinaryHeap<Reverse<(Instant, A, Slot)>>,
}

impl<A: Ord + Clone> Timers<A> {
    pub(crate) const fn new() -> Self {
        Self {
            deadlines: Vec::new(),
            entries: BinaryHeap::new(),
        }
    }

    /// Returns the earliest timer without removing it.
    pub(crate) fn peek(&mut self) -> Option<(Instant, Slot)> {
        loop {
            let Reverse((at, _, slot)) = self.entries.peek()?;
            if self.deadlines[slot.index()] == Some(*at) {
                return Some((*at, *slot));
            }
            self.entries.pop();
        }
    }

    /// Removes the timer that [`peek`](Self::peek) returned.
    pub(crate) fn pop(&mut self) {
        if let Some(Reverse((_, _, slot))) = self.entries.pop() {
            self.deadlines[slot.index()] = None;
        }
    }

    /// Sets or resets a machine's timer, or cancels it if `at` is `None`.
    pub(crate) fn set(&mut self, addr: &A, slot: Slot, at: Option<Instant>) {
        if self.deadlines.len() <= slot.index() {
            self.deadlines.resize(slot.index() + 1, None);
        }
        let before = std::mem::replace(&mut self.deadlines[slot.index()], at);
        if let Some(at) = at.filter(|_| before != at) {
            self.entries.push(Reverse((at, addr.clone(), slot)));
            self.compact();
        }
    }

    /// Rebuilds the heap without stale entries once it exceeds its size limit.
    fn compact(&mut self) {
        if self.entries.len() > 2 * self.deadlines.len() + COMPACTION_SLACK {
            let mut entries = std::mem::take(&mut self.entries).into_vec();
            entries.retain(|Reverse((at, _, slot))| self.deadlines[slot.index()] == Some(*at));
            entries.sort_unstable();
            entries.dedup();
            self.entries = entries.into();
        }
    }
}

/// Number of extra entries that the timer heap may hold, beyond two per machine, before its stale
/// entries are removed.
const COMPACTION_SLACK: usize = 64;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::*;
    use crate::address_table::AddressTable;
    use crate::random::Dice;

    /// Randomly sets and cancels timers, with deadlines up to `ahead_micros` in the future, and
    /// checks that the queue behaves like a simple reference model.
    fn compare_with_model(seed: u64, ahead_micros: u64) {
        let mut addresses = AddressTable::new();
        let mut dice = Dice::new(seed);
        let slots: Vec<Slot> = (0..50_u64)
            .map(|n| addresses.slot(&(n * 37 % 50)))
            .collect();
        let mut timers = Timers::new();
        let mut oracle: BTreeMap<u64, Instant> = BTreeMap::new();
        let mut now = Instant::ZERO;
        for _ in 0..20_000 {
            let slot = slots[dice.below(50) as usize];
            let ahead = Duration::from_micros(dice.below(ahead_micros));
            let at = (!dice.happens(200_000)).then(|| now + ahead);
            timers.set(addresses.addr(slot), slot, at);
            match at {
                Some(at) => oracle.insert(*addresses.addr(slot), at),
                None => oracle.remove(addresses.addr(slot)),
            };
            let expected = oracle.iter().map(|(addr, at)| (*at, *addr)).min();
            let next = timers.peek().map(|(at, slot)| (at, *addresses.addr(slot)));
            assert_eq!(next, expected);
            if let Some((at, addr)) = next.filter(|_| dice.happens(500_000)) {
                timers.pop();
                oracle.remove(&addr);
                now = at;
            }
        }
    }

    #[test]
    fn timers_match_reference_model() {
        for (seed, ahead_micros) in [(3, 40), (4, 5_000), (5, 100_000_000)] {
            compare_with_model(seed, ahead_micros);
        }
    }

    #[test]
    fn reset_timers_leave_few_stale_entries() {
        let mut addresses = AddressTable::new();
        let slot = addresses.slot(&1);
        let mut timers = Timers::new();
        for n in 0..10_000 {
            let at = Instant::from_micros((1 << 40) + n % 2);
            timers.set(&1, slot, Some(at));
            assert!(timers.entries.len() <= 2 + COMPACTION_SLACK, "{n}");
        }
        let last = Instant::from_micros((1 << 40) + 1);
        assert_eq!(timers.peek(), Some((last, slot)));
    }

    #[test]
    fn earlier_timer_set_after_peek_comes_first() {
        let mut addresses = AddressTable::new();
        let [one, two] = [1, 2].map(|addr| addresses.slot(&addr));
        let mut timers = Timers::new();
        let soon = Instant::from_micros(7);
        let late = Instant::from_micros(1 << 40);
        timers.set(&1, one, Some(late));
        assert_eq!(timers.peek(), Some((late, one)));
        timers.set(&2, two, Some(soon));
        assert_eq!(timers.peek(), Some((soon, two)));
        timers.pop();
        assert_eq!(timers.peek(), Some((late, one)));
    }
}
