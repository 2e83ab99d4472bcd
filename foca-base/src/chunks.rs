//! A growable array stored in fixed-size chunks.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};

use crate::growth::give_back;

/// Elements per chunk. Smaller chunks waste less space; larger ones keep the chunk list short.
const CHUNK_LEN: usize = 512;

/// A full last chunk grows by `1 / GROWTH_DIVISOR` of the whole array's length, to limit unused
/// capacity.
const GROWTH_DIVISOR: usize = 8;

/// Minimum growth step, in elements.
const STEP_MIN: usize = 4;

/// A chunked growable array. A push moves at most the last chunk, and nothing once the array is
/// large.
///
/// A `Vec` reallocates all of its elements as it grows, which fragments the heap of a process with
/// many large tables.
pub struct Chunks<T> {
    /// All chunks but the last are full.
    chunks: Vec<Vec<T>>,
}

impl<T> Chunks<T> {
    pub const fn new() -> Self {
        Self { chunks: Vec::new() }
    }

    pub fn len(&self) -> usize {
        match self.chunks.last() {
            Some(last) => (self.chunks.len() - 1) * CHUNK_LEN + last.len(),
            None => 0,
        }
    }

    #[inline]
    pub fn get(&self, index: usize) -> Option<&T> {
        self.chunks.get(index / CHUNK_LEN)?.get(index % CHUNK_LEN)
    }

    #[inline]
    pub fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        self.chunks
            .get_mut(index / CHUNK_LEN)?
            .get_mut(index % CHUNK_LEN)
    }

    fn at(&self, index: usize) -> &T {
        &self.chunks[index / CHUNK_LEN][index % CHUNK_LEN]
    }

    fn at_mut(&mut self, index: usize) -> &mut T {
        &mut self.chunks[index / CHUNK_LEN][index % CHUNK_LEN]
    }

    pub fn push(&mut self, element: T) {
        let len = self.len();
        if self.chunks.len() * CHUNK_LEN == len {
            self.chunks.reserve_exact(1);
            self.chunks.push(Vec::new());
        }
        let Some(last) = self.chunks.last_mut() else {
            return;
        };
        if last.len() == last.capacity() {
            let step = (len / GROWTH_DIVISOR).max(STEP_MIN);
            last.reserve_exact(step.min(CHUNK_LEN - last.len()));
        }
        last.push(element);
    }

    /// Drops all elements, and frees most of the memory.
    pub fn clear(&mut self) {
        self.chunks.truncate(1);
        self.chunks.shrink_to_fit();
        if let Some(first) = self.chunks.first_mut() {
            first.clear();
            give_back(first);
        }
    }

    /// Returns the number of elements that fit without growing.
    #[cfg(test)]
    pub fn capacity(&self) -> usize {
        self.chunks.iter().map(Vec::capacity).sum()
    }
}

impl<T: Clone> Chunks<T> {
    /// Appends clones of `element` until the length is at least `len`.
    pub fn fill_to(&mut self, len: usize, element: &T) {
        while self.len() < len {
            self.push(element.clone());
        }
    }
}

impl<T> Index<usize> for Chunks<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, index: usize) -> &T {
        self.at(index)
    }
}

impl<T> IndexMut<usize> for Chunks<T> {
    #[inline(always)]
    fn index_mut(&mut self, index: usize) -> &mut T {
        self.at_mut(index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_keep_the_index_of_each_element() {
        let mut chunks = Chunks::new();
        for n in 0..3 * CHUNK_LEN + 7 {
            assert_eq!((chunks.len(), chunks.get(n)), (n, None));
            chunks.push(n);
        }
        for n in 0..3 * CHUNK_LEN + 7 {
            assert_eq!((chunks.get(n), chunks[n]), (Some(&n), n));
            chunks[n] += 1;
            assert_eq!(chunks.get_mut(n), Some(&mut (n + 1)));
        }
        chunks.fill_to(4 * CHUNK_LEN, &5);
        assert_eq!(
            (chunks.len(), chunks[4 * CHUNK_LEN - 1]),
            (4 * CHUNK_LEN, 5)
        );
        chunks.fill_to(1, &6);
        assert_eq!(chunks.len(), 4 * CHUNK_LEN);
    }

    #[test]
    fn chunks_grow_by_an_eighth_without_moving_elements() {
        let mut chunks = Chunks::new();
        let mut addresses = Vec::new();
        for n in 0..20 * CHUNK_LEN {
            chunks.push(n);
            assert!(chunks.capacity() <= (n + n / 8).max(n + 4), "{n}");
            if n >= GROWTH_DIVISOR * CHUNK_LEN {
                addresses.push(&raw const chunks[n]);
            }
        }
        for (address, n) in addresses.into_iter().zip(GROWTH_DIVISOR * CHUNK_LEN..) {
            assert_eq!(address, &raw const chunks[n], "{n}");
        }
    }

    #[test]
    fn chunks_free_their_memory_when_cleared() {
        let mut chunks = Chunks::new();
        chunks.fill_to(5 * CHUNK_LEN, &1_u8);
        chunks.clear();
        assert_eq!((chunks.len(), chunks.get(0)), (0, None));
        assert!(chunks.capacity() < CHUNK_LEN);
        chunks.push(3);
        assert_eq!(chunks.get(0), Some(&3));
    }
}
