//! Interning of addresses as dense indices, so that each datagram needs only one hash lookup.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hash, Hasher};

/// The index of an address in the network's per-address tables.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(crate) struct Slot(u32);

impl Slot {
    pub(crate) const fn index(self) -> usize {
        self.0 as usize
    }

    pub(crate) const fn number(self) -> u32 {
        self.0
    }
}

/// Append-only table that assigns consecutive indices (slots) to addresses in order of first use.
pub(crate) struct AddressTable<A> {
    slots: HashMap<A, Slot, BuildHasherDefault<FoldHasher>>,
    addrs: Vec<A>,
}

impl<A: Ord + Clone + Hash> AddressTable<A> {
    pub(crate) fn new() -> Self {
        Self {
            slots: HashMap::default(),
            addrs: Vec::new(),
        }
    }

    /// Returns the table index of `addr`, allocating one on first use.
    pub(crate) fn slot(&mut self, addr: &A) -> Slot {
        if let Some(slot) = self.slots.get(addr) {
            return *slot;
        }
        let number = u32::try_from(self.addrs.len()).expect("fewer than 2^32 addresses");
        self.slots.insert(addr.clone(), Slot(number));
        self.addrs.push(addr.clone());
        Slot(number)
    }

    pub(crate) fn find(&self, addr: &A) -> Option<Slot> {
        self.slots.get(addr).copied()
    }

    pub(crate) fn addr(&self, slot: Slot) -> &A {
        &self.addrs[slot.index()]
    }
}

/// A multiply-and-fold hasher. It need not resist collision attacks because addresses are trusted.
#[derive(Default)]
struct FoldHasher(u64);

impl FoldHasher {
    fn word(&mut self, word: u64) {
        let product = u128::from(self.0.rotate_left(23) ^ word) * MULTIPLIER;
        self.0 = product as u64 ^ (product >> 64) as u64;
    }
}

impl Hasher for FoldHasher {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(size_of::<u64>()) {
            let mut word = [0; size_of::<u64>()];
            word[..chunk.len()].copy_from_slice(chunk);
            self.word(u64::from_le_bytes(word) ^ chunk.len() as u64);
        }
    }

    fn write_u8(&mut self, word: u8) {
        self.word(word.into());
    }

    fn write_u16(&mut self, word: u16) {
        self.word(word.into());
    }

    fn write_u32(&mut self, word: u32) {
        self.word(word.into());
    }

    fn write_u64(&mut self, word: u64) {
        self.word(word);
    }

    fn write_usize(&mut self, word: usize) {
        self.word(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// 2^64 divided by the golden ratio, rounded to an odd number.
const MULTIPLIER: u128 = 0x9E37_79B9_7F4A_7C15;

/// A table with one value per address index. It grows on demand and fills gaps with the default
/// value.
#[derive(Debug)]
pub(crate) struct PerSlot<T>(Vec<T>);

impl<T: Clone + Default> PerSlot<T> {
    pub(crate) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&T> {
        self.0.get(slot.index())
    }

    pub(crate) fn get_mut(&mut self, slot: Slot) -> Option<&mut T> {
        self.0.get_mut(slot.index())
    }

    pub(crate) fn set(&mut self, slot: Slot, value: T) {
        if self.0.len() <= slot.index() {
            self.0.resize(slot.index() + 1, T::default());
        }
        self.0[slot.index()] = value;
    }
}
