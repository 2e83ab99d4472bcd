//! Keyed deadlines in indexed binary heaps. The standard `BinaryHeap` is not used because it cannot
//! update or remove an entry.

use alloc::vec::Vec;

use crate::growth::{give_back, make_room, make_room_for};

const NONE: u32 = u32::MAX;

/// The index from keys to heap positions is never freed while it has at most this many entries.
const INDEX_SPARE_MAX: usize = 256;

/// The kind of a deadline. Each kind has its own heap, so that its earliest deadline is available.
#[derive(Clone, Copy)]
enum Kind {
    /// A tombstone expires.
    Expiry = 0,
    Other = 1,
}

impl Kind {
    const ALL: [Self; 2] = [Self::Expiry, Self::Other];
}

/// A priority queue with at most one deadline of type `T` per key. Insertion, update and removal
/// are O(log n).
pub struct Deadlines<T> {
    /// One min-heap of deadlines and their keys per [`Kind`].
    heaps: [Vec<(T, u32)>; Kind::ALL.len()],
    /// Each key's position in its heap.
    positions: Vec<u32>,
    /// The highest number of entries since the heaps were last empty.
    peak: usize,
}

impl<T: Copy + Ord> Deadlines<T> {
    pub const fn new() -> Self {
        Self {
            heaps: [Vec::new(), Vec::new()],
            positions: Vec::new(),
            peak: 0,
        }
    }

    /// Returns the earliest deadline and its key. Ties go to the lowest key.
    pub fn earliest(&self) -> Option<(T, u32)> {
        let [expiry, other] = Kind::ALL.map(|kind| self.earliest_of(kind));
        match (expiry, other) {
            (Some(expiry), Some(other)) => Some(expiry.min(other)),
            (expiry, other) => expiry.or(other),
        }
    }

    /// Returns the earliest tombstone expiry and its key.
    pub fn earliest_memory(&self) -> Option<(T, u32)> {
        self.earliest_of(Kind::Expiry)
    }

    fn earliest_of(&self, kind: Kind) -> Option<(T, u32)> {
        let heap = &self.heaps[kind as usize];
        let earliest = heap.first().copied();
        debug_assert!(
            heap.len() > ORACLE_MAX || earliest == heap.iter().min().copied(),
            "the index disagrees with a scan"
        );
        earliest
    }

    /// Returns the deadline of `key`.
    pub fn at(&self, key: u32) -> Option<T> {
        let (kind, position) = self.find(key)?;
        Some(self.heaps[kind as usize][position].0)
    }

    fn find(&self, key: u32) -> Option<(Kind, usize)> {
        let position = *self.positions.get(key as usize)? as usize;
        let is_there = |kind: &Kind| {
            let entry = self.heaps[*kind as usize].get(position);
            entry.is_some_and(|entry| entry.1 == key)
        };
        Some((Kind::ALL.into_iter().find(is_there)?, position))
    }

    /// Sets a deadline other than a tombstone expiry, replacing any deadline of `key`.
    pub fn set(&mut self, key: u32, at: T) {
        self.set_kind(Kind::Other, key, at);
    }

    /// Sets a tombstone expiry, replacing any deadline of `key`.
    pub fn set_memory(&mut self, key: u32, at: T) {
        self.set_kind(Kind::Expiry, key, at);
    }

    fn set_kind(&mut self, kind: Kind, key: u32, at: T) {
        let position = match self.find(key) {
            Some((known, position)) if known as usize == kind as usize => {
                self.heaps[kind as usize][position].0 = at;
                position
            }
            Some(_) => {
                self.remove(key);
                self.add(kind, key, at)
            }
            None => self.add(kind, key, at),
        };
        self.sift(kind, position);
    }

    /// Appends a key that has no deadline to a heap.
    fn add(&mut self, kind: Kind, key: u32, at: T) -> usize {
        if let Some(more) = (key as usize + 1).checked_sub(self.positions.len()) {
            make_room_for(&mut self.positions, more);
            self.positions.resize(self.positions.len() + more, NONE);
        }
        let heap = &mut self.heaps[kind as usize];
        make_room(heap);
        heap.push((at, key));
        let position = heap.len() - 1;
        self.peak = self.peak.max(self.len());
        position
    }

    fn len(&self) -> usize {
        self.heaps.iter().map(Vec::len).sum()
    }

    pub fn remove(&mut self, key: u32) {
        let Some((kind, position)) = self.find(key) else {
            return;
        };
        self.positions[key as usize] = NONE;
        self.heaps[kind as usize].swap_remove(position);
        if position < self.heaps[kind as usize].len() {
            self.sift(kind, position);
        }
        give_back(&mut self.heaps[kind as usize]);
        if self.len() == 0 {
            // The next insertion may reallocate the whole index, so free it only after a burst that
            // amortizes this.
            let peak = core::mem::take(&mut self.peak);
            if self.positions.len() > INDEX_SPARE_MAX && peak >= self.positions.len() / 8 {
                self.positions = Vec::new();
            }
        }
    }

    /// Restores the heap order around the entry at `position`, and updates the index.
    fn sift(&mut self, kind: Kind, mut position: usize) {
        let heap = &mut self.heaps[kind as usize];
        let positions = &mut self.positions;
        let entry = heap[position];
        let mut put = |heap: &mut [(T, u32)], position: usize, entry: (T, u32)| {
            heap[position] = entry;
            positions[entry.1 as usize] = position as u32;
        };
        while position > 0 && entry < heap[(position - 1) / 2] {
            let parent = (position - 1) / 2;
            let lower = heap[parent];
            put(heap, position, lower);
            position = parent;
        }
        loop {
            let mut child = 2 * position + 1;
            if child + 1 < heap.len() && heap[child + 1] < heap[child] {
                child += 1;
            }
            if child >= heap.len() || entry < heap[child] {
                break;
            }
            let upper = heap[child];
            put(heap, position, upper);
            position = child;
        }
        put(heap, position, entry);
    }
}

/// Debug builds check heaps up to this size against a linear scan. Larger scans would dominate test
/// time.
const ORACLE_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;
    use std::collections::BTreeMap;

    /// Rule: TIME-1
    #[test]
    fn deadlines_agree_with_a_scan() {
        for seed in 0..20 {
            let mut random = Random::new(seed);
            let mut index = Deadlines::new();
            let mut scan = BTreeMap::new();
            for _ in 0..2_000 {
                let key = random.below(200);
                if random.below(3) == 0 {
                    index.remove(key);
                    scan.remove(&key);
                } else {
                    let at = random.below(50);
                    let is_expiry = random.below(2) == 0;
                    if is_expiry {
                        index.set_memory(key, at)
                    } else {
                        index.set(key, at)
                    }
                    scan.insert(key, (at, is_expiry));
                }
                let all = scan.iter().map(|(key, (at, _))| (*at, *key));
                assert_eq!(index.earliest(), all.min());
                let expiries = scan.iter().filter(|(_, (_, is_expiry))| *is_expiry);
                let expiries = expiries.map(|(key, (at, _))| (*at, *key));
                assert_eq!(index.earliest_memory(), expiries.min());
                assert_eq!(index.at(key), scan.get(&key).map(|(at, _)| *at));
            }
            for _ in 0..scan.len() {
                let (_, key) = index.earliest().unwrap();
                let (at, _) = scan.remove(&key).unwrap();
                assert_eq!(at, index.earliest().unwrap().0);
                index.remove(key);
            }
            assert_eq!(index.earliest(), None);
        }
    }
}
