//! Replay protection for queries whose response is no longer cached.
//!
//! A sending process numbers its queries sequentially from a random start, so the numbers that we
//! have seen from it form a few ranges, together called a window. Windows age by their sender's
//! numbers and not by time, because a paused node may have a duplicate in its socket for any length
//! of time.
//!
//! A query is matched to a window by its number, not by the sender's generation: a process keeps
//! its sequence when it renews its identity, and an identity without a generation does not reveal a
//! restart.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

/// Maximum number of addresses whose query numbers are remembered. The least recently used one is
/// evicted.
const SENDERS_MAX: usize = 16_384;

/// Maximum number of query number sequences (replay windows) remembered per sender address. Each
/// restart or stall of the sender starts a new one, and the least recently used one is evicted.
const WINDOWS_MAX: usize = 64;

/// Maximum number of ranges in which the query numbers seen from one sending process are stored.
/// Beyond that the two oldest ranges are merged, so a delayed query numbered between them is
/// dropped as a duplicate.
const RANGES_MAX: usize = 1_024;

/// Maximum number of ranges in which the query numbers seen from all senders are stored. Beyond
/// that, a sender that gains a number is trimmed to [`WINDOWS_MIN`] windows, and the number's
/// window to [`RANGES_MIN`] ranges.
const TOTAL_RANGES_MAX: usize = 65_536;
const WINDOWS_MIN: usize = 8;
const RANGES_MIN: usize = 8;

/// Maximum distance between query numbers of the same sending process. A number further than this
/// from those already seen is taken to mean that the sender has restarted.
const GAP_MAX: u64 = 1 << 16;

/// Maximum difference between the lowest and highest query number remembered for one sending
/// process. Numbers wrap around, so without this limit every number would eventually be rejected as
/// a duplicate.
const SPAN_MAX: u64 = 1 << 24;

/// A window is dropped once the others of its address have advanced by this many numbers since it
/// was last used. Otherwise a later sequence would eventually run into it.
const AGE_MAX: u64 = 1 << 20;

/// The numbers of past queries, by sender address.
pub(crate) struct ReplayFilter<A> {
    senders: BTreeMap<A, Sender>,
    /// The keys of `senders`, ordered by last use.
    lru: BTreeMap<u64, A>,
    inserts: u64,
    ranges: usize,
    /// The number of sender addresses and replay windows evicted.
    pub(crate) evicted: u64,
}

#[derive(Default)]
struct Sender {
    used: u64,
    /// The query numbers seen, in one window for each sequence of the sender, from least to
    /// most recently used.
    windows: Vec<Window>,
}

impl Sender {
    fn ranges(&self) -> usize {
        self.windows.iter().map(|window| window.ranges.len()).sum()
    }
}

impl<A: Clone + Ord> ReplayFilter<A> {
    pub(crate) const fn new() -> Self {
        Self {
            senders: BTreeMap::new(),
            lru: BTreeMap::new(),
            inserts: 0,
            ranges: 0,
            evicted: 0,
        }
    }

    /// Returns whether this query may have been delivered before.
    pub(crate) fn contains(&self, addr: &A, number: u32) -> bool {
        self.senders
            .get(addr)
            .is_some_and(|sender| sender.windows.iter().any(|window| window.contains(number)))
    }

    pub(crate) fn insert(&mut self, addr: &A, number: u32) {
        let (windows_max, ranges_max) = if self.ranges < TOTAL_RANGES_MAX {
            (WINDOWS_MAX, RANGES_MAX)
        } else {
            (WINDOWS_MIN, RANGES_MIN)
        };
        let sender = self.senders.entry(addr.clone()).or_default();
        self.lru.remove(&sender.used);
        self.inserts += 1;
        sender.used = self.inserts;
        self.lru.insert(sender.used, addr.clone());

        self.ranges -= sender.ranges();
        let windows = &mut sender.windows;
        let mut window = match windows.iter().rposition(|window| window.is_near(number)) {
            Some(index) => windows.remove(index),
            None => Window::new(number),
        };
        // Counting queries would not do, because a sender has one sequence for all its peers.
        let advance = window.extend(number).saturating_sub(window.highest);
        windows.retain_mut(|other| {
            other.age += advance;
            other.age < AGE_MAX
        });
        window.insert(number);
        window.trim(ranges_max);
        while windows.len() >= windows_max {
            windows.remove(0);
            self.evicted += 1;
        }
        windows.push(window);
        self.ranges += sender.ranges();

        if self.senders.len() > SENDERS_MAX
            && let Some((_, oldest)) = self.lru.pop_first()
            && let Some(sender) = self.senders.remove(&oldest)
        {
            self.ranges -= sender.ranges();
            self.evicted += 1;
        }
    }
}

/// The query numbers seen from one sending process, extended to 64 bits so that they do not wrap.
struct Window {
    highest: u64,
    /// How far the sender's other windows have advanced since the latest insertion into this one.
    age: u64,
    /// The query numbers seen, as sorted, disjoint, half-open ranges.
    ranges: VecDeque<core::ops::Range<u64>>,
}

impl Window {
    fn new(number: u32) -> Self {
        Self {
            highest: 1 << 32 | u64::from(number),
            age: 0,
            ranges: VecDeque::new(),
        }
    }

    /// Extends a 32-bit query number to the 64-bit value closest to the highest one seen.
    fn extend(&self, number: u32) -> u64 {
        let distance = number.wrapping_sub(self.highest as u32) as i32;
        self.highest.wrapping_add_signed(distance.into())
    }

    fn is_near(&self, number: u32) -> bool {
        let lowest = self
            .ranges
            .front()
            .map_or(self.highest, |first| first.start);
        (lowest - GAP_MAX..=self.highest + GAP_MAX).contains(&self.extend(number))
    }

    fn contains(&self, number: u32) -> bool {
        let number = self.extend(number);
        let index = self.ranges.partition_point(|range| range.end <= number);
        self.ranges
            .get(index)
            .is_some_and(|range| range.contains(&number))
    }

    fn insert(&mut self, number: u32) {
        let number = self.extend(number);
        self.highest = self.highest.max(number);
        self.age = 0;
        let index = self.ranges.partition_point(|range| range.end < number);
        let mut merged = number..number + 1;
        while let Some(next) = self.ranges.get(index)
            && next.start <= merged.end
        {
            merged = merged.start.min(next.start)..merged.end.max(next.end);
            self.ranges.remove(index);
        }
        self.ranges.insert(index, merged);
    }

    fn trim(&mut self, ranges_max: usize) {
        let floor = self.highest - SPAN_MAX;
        while self.ranges.front().is_some_and(|first| first.end <= floor) {
            self.ranges.pop_front();
        }
        if self.ranges.len() > ranges_max {
            let start = self.ranges[0].start;
            self.ranges.drain(..self.ranges.len() - ranges_max);
            self.ranges[0].start = start;
            self.ranges.shrink_to(2 * ranges_max);
        }
        if let Some(first) = self.ranges.front_mut() {
            first.start = first.start.max(floor);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn filter_is_exact_within_its_limits(
            inserts in prop::collection::vec((0..3_usize, 0..60_u32), 0..100)
        ) {
            // Three processes at one address. The numbers of the first one wrap.
            let starts = [u32::MAX - 30, 1 << 31, 1 << 20];
            let mut filter = ReplayFilter::new();
            for (process, offset) in &inserts {
                filter.insert(&0, starts[*process].wrapping_add(*offset));
            }
            for (process, start) in starts.into_iter().enumerate() {
                for offset in 0..60 {
                    let is_seen = filter.contains(&0, start.wrapping_add(offset));
                    prop_assert_eq!(is_seen, inserts.contains(&(process, offset)));
                }
            }
        }
    }

    /// Rule: ASK-4
    #[test]
    fn oldest_gaps_close_first() {
        let mut filter = ReplayFilter::new();
        (0..2_000).for_each(|n| filter.insert(&0, 2 * n));
        assert_eq!(filter.ranges, RANGES_MAX);
        assert!((0..2_000).all(|n| filter.contains(&0, 2 * n)));
        assert!((1_000..2_000).all(|n| !filter.contains(&0, 2 * n + 1)));
    }

    #[test]
    fn numbers_can_be_used_again_after_they_wrap() {
        let mut filter = ReplayFilter::new();
        for number in (0..=u32::MAX).step_by(1 << 16).chain([0]) {
            assert!(!filter.contains(&0, number));
            filter.insert(&0, number);
        }
    }

    /// Rule: ASK-4
    #[test]
    fn memory_is_bounded() {
        let mut filter = ReplayFilter::new();
        for addr in 0..100 {
            (0..1_000).for_each(|n| filter.insert(&addr, 2 * n));
        }
        assert!(filter.ranges <= TOTAL_RANGES_MAX + 100 * RANGES_MIN);
        (1..=WINDOWS_MIN as u32).for_each(|process| filter.insert(&0, process << 20));
        assert_eq!(filter.evicted, 1);
        (100..=SENDERS_MAX).for_each(|addr| filter.insert(&addr, 0));
        assert_eq!((filter.senders.len(), filter.evicted), (SENDERS_MAX, 2));
        assert!(filter.contains(&0, 1 << 20) && !filter.contains(&1, 0));
    }

    /// Rule: ASK-3
    #[test]
    fn delayed_query_is_accepted_after_many_consecutive_ones() {
        let mut filter = ReplayFilter::new();
        let others = (0..10_000).filter(|number| *number != 1);
        others.for_each(|number| filter.insert(&0, number));
        assert!(!filter.contains(&0, 1));
    }

    /// A restarted sender starts at a random number, which must rarely count as seen.
    #[test]
    fn very_old_numbers_are_forgotten() {
        let mut filter = ReplayFilter::new();
        (0..10_000).for_each(|n| filter.insert(&0, n << 14));
        assert!(!filter.contains(&0, 1 << 14));
    }

    #[test]
    fn evicted_senders_leave_their_ranges_to_others() {
        let mut filter = ReplayFilter::new();
        (1..100_000).for_each(|addr| filter.insert(&addr, 0));
        (0..100).for_each(|n| filter.insert(&0, 2 * n));
        assert!(!filter.contains(&0, 1));
    }

    /// The sender's other numbers go to other peers.
    /// Rule: ASK-3
    #[test]
    fn window_is_dropped_once_its_sender_has_used_a_million_later_numbers() {
        const OLD: u32 = 1 << 22;
        let mut filter = ReplayFilter::new();
        filter.insert(&0, OLD);
        filter.insert(&1, OLD);
        for number in (0..2 * OLD).step_by(1 << 12) {
            assert!(!filter.contains(&0, number), "{number}");
            filter.insert(&0, number);
            if number < OLD {
                assert_eq!(filter.contains(&0, OLD), number < 1 << 20, "{number}");
            }
        }
        assert!(filter.contains(&1, OLD));
        let ranges = filter.senders.values().map(Sender::ranges).sum();
        assert_eq!((filter.ranges, filter.evicted), (ranges, 0));
    }

    /// Rule: ASK-3
    #[test]
    fn window_in_use_is_kept_beside_a_later_one() {
        const OLD: u32 = 1 << 31;
        let mut filter = ReplayFilter::new();
        for step in 0..1_000 {
            if step % 200 == 0 {
                filter.insert(&0, OLD + step);
            }
            // The numbers wrap.
            filter.insert(&0, (step << 12).wrapping_sub(1 << 20));
            assert!(filter.contains(&0, OLD), "{step}");
        }
    }
}
