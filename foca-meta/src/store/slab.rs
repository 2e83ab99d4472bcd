//! Densely packed storage whose values are addressed by index.

use alloc::vec::Vec;

use foca_base::chunks::Chunks;

/// A vector in which the index of a value stays valid until that value is removed. Passing any
/// other index panics.
pub(super) struct Slab<T> {
    values: Chunks<Option<T>>,
    /// The indices of removed values, which are reused first.
    vacant: Vec<u32>,
}

impl<T> Slab<T> {
    pub(super) const fn new() -> Self {
        Self {
            values: Chunks::new(),
            vacant: Vec::new(),
        }
    }

    /// Stores a value and returns its index.
    pub(super) fn insert(&mut self, value: T) -> u32 {
        if let Some(index) = self.vacant.pop() {
            self.values[index as usize] = Some(value);
            return index;
        }
        let len = self.values.len();
        self.values.push(Some(value));
        u32::try_from(len).expect("fewer than 2^32 values")
    }

    pub(super) fn get(&self, index: u32) -> &T {
        self.values[index as usize].as_ref().expect("occupied")
    }

    pub(super) fn get_mut(&mut self, index: u32) -> &mut T {
        self.values[index as usize].as_mut().expect("occupied")
    }

    pub(super) fn remove(&mut self, index: u32) -> T {
        self.vacant.push(index);
        self.values[index as usize].take().expect("occupied")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_values_make_room() {
        let mut slab = Slab::new();
        let mut indices: Vec<u32> = (0..1_100).map(|value| slab.insert(value)).collect();
        for (value, index) in (0..).zip(&mut indices) {
            assert_eq!(slab.remove(*index), value);
            *index = slab.insert(-value);
        }
        assert!(
            (0..)
                .zip(indices)
                .all(|(value, index)| *slab.get(index) == -value)
        );
        assert_eq!(slab.values.len(), 1_100);
    }
}
