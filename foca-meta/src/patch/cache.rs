//! A map that forgets its older entries.

use alloc::collections::BTreeMap;
use core::mem::take;

/// Estimated memory per entry, besides its bytes.
const ENTRY_BYTES: usize = 128;

/// A map of limited size in two generations, the older of which is dropped at once.
pub(super) struct Cache<K, V> {
    young: BTreeMap<K, V>,
    old: BTreeMap<K, V>,
    young_bytes: usize,
    bytes_max: usize,
    /// The number of entries dropped early, for lack of space.
    pub(super) evicted: u64,
}

impl<K: Ord, V> Cache<K, V> {
    pub(super) const fn new(bytes_max: usize) -> Self {
        Self {
            young: BTreeMap::new(),
            old: BTreeMap::new(),
            young_bytes: 0,
            bytes_max,
            evicted: 0,
        }
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.young.get_mut(key).or_else(|| self.old.get_mut(key))
    }

    /// Inserts a value that holds `len` bytes.
    pub(super) fn insert(&mut self, key: K, value: V, len: usize) {
        if self.young_bytes + len + ENTRY_BYTES > self.bytes_max / 2 {
            self.evicted += self.old.len() as u64;
            self.age();
        }
        self.young_bytes += len + ENTRY_BYTES;
        self.young.insert(key, value);
    }

    /// Drops the entries that were inserted before the previous call.
    pub(super) fn age(&mut self) {
        self.old = take(&mut self.young);
        self.young_bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: META-11
    #[test]
    fn size_and_age_are_limited() {
        let mut cache = Cache::new(10 * 1_000);
        (0..100).for_each(|key| cache.insert(key, (), 1_000 - ENTRY_BYTES));
        assert!((0..100).filter(|key| cache.get(key).is_some()).eq(90..100));
        assert_eq!(cache.evicted, 90);
        cache.age();
        assert!(cache.get(&99).is_some());
        cache.age();
        assert!(cache.young.is_empty() && cache.old.is_empty());
    }
}
