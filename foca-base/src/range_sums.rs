//! A digest tree that sums the digests of member records over any range of a 32-bit hash space.
//!
//! Anti-entropy compares views by these sums. Each item in the tree represents a member, and its
//! position is the hash of that member's address.
//!
//! The tree is a binary trie over position prefixes, stored in an array like a heap: node `i` has
//! the children `2i` and `2i + 1`. It grows and shrinks by one leaf at a time, so an update touches
//! one path and at most one leaf's items.

use alloc::vec::Vec;

use crate::chunks::Chunks;
use crate::growth::make_room_for;
use crate::sort::sort;

/// A member's position in the digest tree, and the digest of its record.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Item {
    pub position: u32,
    pub digest: u64,
}

/// An inclusive range of positions in the 32-bit hash space.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Range {
    pub first: u32,
    pub last: u32,
}

impl Range {
    pub const ALL: Self = Self {
        first: 0,
        last: u32::MAX,
    };

    #[inline]
    pub const fn contains(self, position: u32) -> bool {
        self.first <= position && position <= self.last
    }

    /// Returns the range of hash values that share the top `bits` bits of `first`, or `None` if any
    /// lower bit of `first` is set or `bits` exceeds 32.
    pub fn of_prefix(first: u32, bits: u32) -> Option<Self> {
        let below = u32::MAX.checked_shr(bits).unwrap_or(0);
        let valid = bits <= u32::BITS && first & below == 0;
        valid.then_some(Self {
            first,
            last: first | below,
        })
    }

    /// Returns the prefix length in bits if this range consists of exactly the hash values with one
    /// common prefix.
    pub fn prefix_bits(self) -> Option<u32> {
        let bits = (self.first ^ self.last).leading_zeros();
        (Self::of_prefix(self.first, bits) == Some(self)).then_some(bits)
    }

    /// Returns into how many parts this range can be split: `wanted`, or the number of hash values
    /// in the range if that is less.
    pub fn parts_max(self, wanted: usize) -> usize {
        usize::try_from(self.last - self.first)
            .map_or(wanted, |rest| rest.saturating_add(1).min(wanted))
    }

    /// Returns subrange `index` of this range, split into `parts` equal parts.
    pub fn part(self, index: usize, parts: usize) -> Self {
        let width = (self.last - self.first) as u64 + 1;
        let start = |index: usize| self.first as u64 + width * index as u64 / parts as u64;
        Self {
            first: start(index) as u32,
            last: (start(index + 1) - 1) as u32,
        }
    }

    /// Returns the index of the subrange that contains `position`, out of `parts` equal parts.
    const fn part_of(self, position: u32, parts: usize) -> usize {
        let width = (self.last - self.first) as u64 + 1;
        let end = (position - self.first) as u64 + 1;
        ((end * parts as u64 - 1) / width) as usize
    }
}

/// The number of members in a hash range, and the sum of their record digests modulo 2^64.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub struct Sum {
    pub count: u32,
    pub digests: u64,
}

impl Sum {
    const fn add(&mut self, count: u32, digests: u64) {
        self.count += count;
        self.digests = self.digests.wrapping_add(digests);
    }
}

const NONE: u32 = u32::MAX;
const UNLINKED: u32 = u32::MAX - 1;

/// Average number of members per leaf above which the digest tree grows by a leaf.
const LEAF_ITEMS: usize = 16;

#[derive(Clone, Copy)]
struct Node {
    digests: u64,
    count: u32,
    /// Head of a leaf's linked list of keys. `NONE` in inner nodes.
    first: u32,
}

const EMPTY: Node = Node {
    digests: 0,
    count: 0,
    first: NONE,
};

impl Node {
    const fn add(&mut self, item: Item) {
        self.count += 1;
        self.digests = self.digests.wrapping_add(item.digest);
    }

    const fn subtract(&mut self, item: Item) {
        self.count -= 1;
        self.digests = self.digests.wrapping_sub(item.digest);
    }
}

/// A member's record digest and hash position, linked into the list of its leaf.
#[derive(Clone, Copy)]
struct Entry {
    digest: u64,
    position: u32,
    /// The next key in the leaf, `NONE` at its end, or `UNLINKED` for a key without an item.
    next: u32,
}

const ABSENT: Entry = Entry {
    digest: 0,
    position: 0,
    next: UNLINKED,
};

impl Entry {
    const fn item(self) -> Item {
        Item {
            position: self.position,
            digest: self.digest,
        }
    }
}

/// A map from keys to member digests that can sum the digests over any range of the hash space.
pub struct RangeSums {
    /// The digest tree in heap order. Node 0 is unused, and the second half of the nodes are the
    /// leaves.
    nodes: Vec<Node>,
    /// Indexed by key.
    entries: Chunks<Entry>,
}

impl RangeSums {
    pub fn new() -> Self {
        Self {
            nodes: alloc::vec![EMPTY; 2],
            entries: Chunks::new(),
        }
    }

    /// Returns the number of members in the tree and the sum of all their digests.
    #[inline]
    pub fn total(&self) -> Sum {
        let Node { count, digests, .. } = self.nodes[1];
        Sum { count, digests }
    }

    /// Returns the hash position and record digest stored for `key`.
    #[inline]
    pub fn get(&self, key: u32) -> Option<Item> {
        let entry = self.entries.get(key as usize)?;
        (entry.next != UNLINKED).then_some(entry.item())
    }

    /// Inserts or replaces the hash position and record digest for `key`.
    #[inline]
    pub fn set(&mut self, key: u32, item: Item) {
        if let Some(was) = self.get(key) {
            if was.position == item.position {
                self.entries[key as usize].digest = item.digest;
                self.update(item.position, |node| {
                    node.subtract(was);
                    node.add(item);
                });
                return;
            }
            self.remove(key);
        }
        let index = key as usize;
        self.entries.fill_to(index + 1, &ABSENT);
        let entry = &mut self.entries[index];
        entry.digest = item.digest;
        entry.position = item.position;
        let leaf = self.update(item.position, |node| node.add(item));
        self.link(leaf, key);
        if self.total().count as usize > LEAF_ITEMS * self.leaves() {
            self.split();
        }
    }

    pub fn remove(&mut self, key: u32) {
        let Some(item) = self.get(key) else { return };
        let leaf = self.update(item.position, |node| node.subtract(item));
        self.unlink(leaf, key);
        // Shrink at half the growth threshold, so that a single item cannot make a leaf split and
        // merge repeatedly.
        if self.leaves() > 1 && self.total().count as usize * 2 < LEAF_ITEMS * (self.leaves() - 1) {
            self.merge();
        }
    }

    /// Splits `range` into `parts` equal subranges, and returns the member count and digest sum of
    /// each.
    pub fn sums(&self, range: Range, parts: usize) -> Vec<Sum> {
        let mut sums = alloc::vec![Sum::default(); parts];
        let part = |position| range.part_of(position, parts);
        let within_one = |span: Range| {
            range.contains(span.first)
                && range.contains(span.last)
                && part(span.first) == part(span.last)
        };
        self.walk(1, Range::ALL, range, &within_one, &mut |node, span| {
            if within_one(span) {
                let Node { count, digests, .. } = self.nodes[node];
                sums[part(span.first)].add(count, digests);
                return true;
            }
            let items = self.leaf(node).map(|key| self.entries[key as usize].item());
            for item in items.filter(|item| range.contains(item.position)) {
                sums[part(item.position)].add(1, item.digest);
            }
            true
        });
        sums
    }

    /// Lists the first members in a hash range as `(position, key)` pairs sorted by position. Also
    /// returns the subrange for which the list is complete.
    ///
    /// At least `wanted.max(1)` members are returned if the range has that many.
    pub fn list(&self, mut range: Range, wanted: usize) -> (Range, Vec<(u32, u32)>) {
        let mut listed: Vec<(u32, u32)> = Vec::new();
        let is_whole = self.walk(1, Range::ALL, range, &|_| false, &mut |leaf, _| {
            if listed.len() >= wanted.max(1) {
                return false;
            }
            let start = listed.len();
            let keys = self
                .leaf(leaf)
                .map(|key| (self.entries[key as usize].position, key));
            listed.extend(keys.filter(|(position, _)| range.contains(*position)));
            sort(&mut listed[start..]);
            true
        });
        if let (false, Some((position, _))) = (is_whole, listed.last()) {
            range.last = *position;
        }
        (range, listed)
    }

    #[inline]
    const fn leaves(&self) -> usize {
        self.nodes.len() / 2
    }

    /// Applies `change` to every node on the path to `position`, and returns the leaf.
    fn update(&mut self, position: u32, change: impl Fn(&mut Node)) -> usize {
        let mut node = 1;
        let mut rest = position;
        loop {
            change(&mut self.nodes[node]);
            if node >= self.leaves() {
                return node;
            }
            node = 2 * node + (rest >> 31) as usize;
            rest <<= 1;
        }
    }

    fn leaf(&self, leaf: usize) -> impl Iterator<Item = u32> + '_ {
        let known = |key: u32| (key != NONE).then_some(key);
        core::iter::successors(known(self.nodes[leaf].first), move |key| {
            known(self.entries[*key as usize].next)
        })
    }

    #[inline]
    fn link(&mut self, leaf: usize, key: u32) {
        self.entries[key as usize].next = core::mem::replace(&mut self.nodes[leaf].first, key);
    }

    fn unlink(&mut self, leaf: usize, key: u32) {
        let after = core::mem::replace(&mut self.entries[key as usize].next, UNLINKED);
        if self.nodes[leaf].first == key {
            self.nodes[leaf].first = after;
            return;
        }
        let before = self
            .leaf(leaf)
            .find(|before| self.entries[*before as usize].next == key);
        if let Some(before) = before {
            self.entries[before as usize].next = after;
        }
    }

    /// Grows the tree by splitting its first leaf in two.
    fn split(&mut self) {
        let leaf = self.leaves();
        let shift = 31 - leaf.ilog2();
        make_room_for(&mut self.nodes, 2);
        self.nodes.extend([EMPTY; 2]);
        let mut key = core::mem::replace(&mut self.nodes[leaf].first, NONE);
        while key != NONE {
            let entry = self.entries[key as usize];
            let child = 2 * leaf + ((entry.position >> shift) & 1) as usize;
            self.nodes[child].add(entry.item());
            self.link(child, key);
            key = entry.next;
        }
    }

    /// Shrinks the tree by merging its last two leaves into their parent.
    fn merge(&mut self) {
        let parent = self.leaves() - 1;
        for child in [2 * parent, 2 * parent + 1] {
            let mut key = self.nodes[child].first;
            while key != NONE {
                let next = self.entries[key as usize].next;
                self.link(parent, key);
                key = next;
            }
        }
        self.nodes.truncate(2 * parent);
    }

    /// Visits the tree nodes that overlap `range`, in hash order, until `visit` returns `false`.
    ///
    /// The walk descends to the leaves, but stops at a node for whose range `enough` returns
    /// `true`. Returns whether it ran to the end.
    fn walk(
        &self,
        node: usize,
        span: Range,
        range: Range,
        enough: &impl Fn(Range) -> bool,
        visit: &mut impl FnMut(usize, Range) -> bool,
    ) -> bool {
        if span.last < range.first || range.last < span.first {
            return true;
        }
        if enough(span) || node >= self.leaves() {
            return visit(node, span);
        }
        let [low, high] = [0, 1].map(|half| span.part(half, 2));
        self.walk(2 * node, low, range, enough, visit)
            && self.walk(2 * node + 1, high, range, enough, visit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;
    use std::collections::BTreeMap;

    struct Pair {
        ranges: RangeSums,
        model: BTreeMap<u32, Item>,
    }

    impl Pair {
        fn set(&mut self, key: u32, item: Option<Item>) {
            match item {
                Some(item) => {
                    self.ranges.set(key, item);
                    self.model.insert(key, item);
                }
                None => {
                    self.ranges.remove(key);
                    self.model.remove(&key);
                }
            }
            assert_eq!(self.ranges.get(key), item);
        }

        fn sum(&self, range: Range) -> Sum {
            let mut sum = Sum::default();
            for item in self.model.values() {
                if range.contains(item.position) {
                    sum.add(1, item.digest);
                }
            }
            sum
        }

        fn check(&self, range: Range, parts: usize) {
            let parts = range.parts_max(parts);
            let expected: Vec<_> = (0..parts)
                .map(|index| self.sum(range.part(index, parts)))
                .collect();
            assert_eq!(self.ranges.sums(range, parts), expected);
            let within = self.model.iter();
            let mut listed: Vec<_> = within
                .filter(|(_, item)| range.contains(item.position))
                .map(|(key, item)| (item.position, *key))
                .collect();
            listed.sort_unstable();
            assert_eq!(self.ranges.list(range, usize::MAX), (range, listed));
        }
    }

    fn random_range(random: &mut Random) -> Range {
        let a = random.word();
        let b = random.word();
        Range {
            first: a.min(b),
            last: a.max(b),
        }
    }

    /// Returns the range of a random-length prefix of some item's position.
    fn random_prefix(random: &mut Random, model: &BTreeMap<u32, Item>) -> Range {
        let bits = random.below(33);
        let near = model.values().nth(random.below(600) as usize);
        let near = near.map_or_else(|| random.word(), |item| item.position);
        let first = near & !u32::MAX.checked_shr(bits).unwrap_or(0);
        Range::of_prefix(first, bits).expect("a prefix")
    }

    /// Rule: REC-1
    #[test]
    fn range_sums_and_lists_agree_with_a_scan() {
        for seed in 0..10 {
            let mut random = Random::new(seed);
            let ranges = RangeSums::new();
            let model = BTreeMap::new();
            let mut pair = Pair { ranges, model };
            // Positions that share bits, so that leaves differ in size.
            let mask = if seed % 2 == 0 { u32::MAX } else { 0x0fff_00ff };
            for step in 0..3_000 {
                let key = random.below(600);
                let growing = step < 1_500;
                let position = pair.model.get(&key).map(|item| item.position);
                let moves = random.below(4) == 0;
                let item = Item {
                    position: position
                        .filter(|_| !moves)
                        .unwrap_or_else(|| random.word() & mask),
                    digest: random.long(),
                };
                let remove = random.below(10) < if growing { 2 } else { 8 };
                pair.set(key, (!remove).then_some(item));
                if step % 50 == 0 {
                    pair.check(Range::ALL, 1);
                    for parts in [1, 2, 3, 7, 16, 255] {
                        pair.check(random_prefix(&mut random, &pair.model), parts);
                        pair.check(random_range(&mut random), parts);
                    }
                }
            }
            let keys: Vec<_> = pair.model.keys().copied().collect();
            for key in keys {
                pair.set(key, None);
            }
            pair.check(Range::ALL, 16);
            assert_eq!(pair.ranges.leaves(), 1, "the tree shrinks");
        }
    }

    #[test]
    fn range_list_ends_soon_after_the_wanted_number() {
        let mut random = Random::new(7);
        let items: Vec<_> = (0..10_000)
            .map(|_| Item {
                position: random.word(),
                digest: random.long(),
            })
            .collect();
        let mut ranges = RangeSums::new();
        for (key, item) in items.iter().enumerate() {
            ranges.set(key as u32, *item);
        }
        let (covered, page) = ranges.list(Range::ALL, 100);
        assert_eq!(Some(covered.last), page.last().map(|entry| entry.0));
        assert!((100..200).contains(&page.len()), "{}", page.len());
        assert!(page.is_sorted());
    }

    #[test]
    fn range_prefix_bits_recognise_prefixes() {
        assert_eq!(Range::ALL.prefix_bits(), Some(0));
        let one = Range { first: 7, last: 7 };
        assert_eq!(one.prefix_bits(), Some(32));
        let half = Range::ALL.part(1, 2);
        assert_eq!(half.prefix_bits(), Some(1));
        assert_eq!(Range::of_prefix(1 << 31, 1), Some(half));
        assert_eq!(Range::of_prefix(1 << 30, 1), None);
        assert_eq!(Range::of_prefix(0, 33), None);
        for (first, last) in [(0, 2), (1, 2), (4, 8), (1, u32::MAX), (0, u32::MAX - 1)] {
            assert_eq!(Range { first, last }.prefix_bits(), None);
        }
    }

    /// Rule: REC-1
    #[test]
    fn range_parts_leave_no_gaps() {
        for range in [
            Range::ALL,
            Range { first: 5, last: 5 },
            Range {
                first: 10,
                last: 32,
            },
        ] {
            let parts = range.parts_max(16);
            let mut expected = u64::from(range.first);
            for index in 0..parts {
                let part = range.part(index, parts);
                assert_eq!(u64::from(part.first), expected);
                assert!(part.first <= part.last);
                assert_eq!(range.part_of(part.first, parts), index);
                assert_eq!(range.part_of(part.last, parts), index);
                expected = u64::from(part.last) + 1;
            }
            assert_eq!(expected, u64::from(range.last) + 1);
        }
    }
}
