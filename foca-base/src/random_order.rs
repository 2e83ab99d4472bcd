//! Random-order iteration over indices in constant space.

use crate::random::Random;

/// An iterator that yields each index in `0..len` once, from a random start with a random stride
/// coprime to `len`.
pub struct Draw {
    index: usize,
    stride: usize,
    len: usize,
    left: usize,
}

impl Draw {
    pub fn new(len: usize, random: &mut Random) -> Self {
        if len == 0 {
            return Self {
                index: 0,
                stride: 0,
                len,
                left: 0,
            };
        }
        let index = random.below(len as u32) as usize;
        let mut stride = 1 + random.below(len.saturating_sub(1).max(1) as u32) as usize;
        while greatest_common_divisor(stride, len) != 1 {
            stride = stride % len + 1;
        }
        Self {
            index,
            stride,
            len,
            left: len,
        }
    }
}

impl Iterator for Draw {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        self.left = self.left.checked_sub(1)?;
        let index = self.index;
        // `index + stride` could overflow a 32-bit `usize`.
        let wrap_at = self.len - self.stride;
        self.index = if index < wrap_at {
            index + self.stride
        } else {
            index - wrap_at
        };
        Some(index)
    }
}

const fn greatest_common_divisor(mut a: usize, mut b: usize) -> usize {
    while b != 0 {
        (a, b) = (b, a % b);
    }
    a
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn drawing_a_few_does_not_visit_the_rest() {
        let mut random = Random::new(8);
        for len in [1_000, 100_000, 4_000_000_000] {
            for _ in 0..200 {
                let mut draw = Draw::new(len, &mut random);
                let few: BTreeSet<_> = draw.by_ref().take(10).collect();
                assert_eq!((few.len(), draw.left), (10, len - 10));
                assert!(few.iter().all(|index| *index < len));
            }
        }
    }
}
