//! A fast keyed hash for the member table that resists hash flooding.
//!
//! The table needs a keyed hash because an attacker can choose the addresses that it stores.
//!
//! The input words are the coefficients of a polynomial, which is evaluated at a secret point
//! modulo 2^61 - 1. Two different inputs of up to n words collide at no more than n of the 2^60
//! points.
//!
//! The table picks a bucket by the low bits of the hash. For inputs chosen without knowing the
//! point, these bits collide at most 6n times as often as random ones. The point stays secret
//! because hash values never affect what a node sends.

use core::hash::{BuildHasher, Hasher};

use crate::random::Random;

/// A Mersenne prime. 2^61 is congruent to 1 modulo this prime, so reducing a product is a shift and
/// an addition.
const PRIME: u64 = (1 << 61) - 1;
/// Exclusive upper bound of the point at which the polynomial hash is evaluated. With this bound,
/// each running sum is at most half of the previous one plus 2^61, so it never overflows.
const POINTS: u64 = 1 << 60;
/// Input words of at least this value are hashed as two 32-bit halves, so that every coefficient
/// stays below the prime. This bit marks the first half.
const SPLIT: u64 = 1 << 60;
/// Input bytes per coefficient of the polynomial hash. A sentinel bit above those bytes encodes how
/// many there are.
const WORD_BYTES: usize = 7;

/// A [`BuildHasher`] with a secret key.
#[derive(Clone, Copy)]
pub struct Keyed {
    /// The secret key: the point at which the polynomial hash is evaluated.
    point: u64,
    /// An odd multiplier that spreads the result over all 64 bits.
    spread: u64,
}

impl Keyed {
    pub fn new(random: &mut Random) -> Self {
        // At 0 and 1 the value depends too little on the coefficients.
        Self {
            point: 2 + random.long() % (POINTS - 2),
            spread: random.long() | 1,
        }
    }
}

impl BuildHasher for Keyed {
    type Hasher = Polynomial;

    #[inline]
    fn build_hasher(&self) -> Polynomial {
        // The leading coefficient is 1, so that leading zeros in the input change the value.
        Polynomial {
            key: *self,
            sum: self.point,
        }
    }
}

/// A hasher that evaluates a polynomial by Horner's rule. The last coefficient is multiplied too,
/// so that the key affects every input word.
pub struct Polynomial {
    key: Keyed,
    /// The hash of the input so far, only partly reduced modulo the prime. It stays below 2^62 +
    /// 2^61.
    sum: u64,
}

impl Polynomial {
    /// Adds the next coefficient, which must be below the prime.
    #[inline]
    fn word(&mut self, word: u64) {
        let product = u128::from(self.sum + word) * u128::from(self.key.point);
        self.sum = (product as u64 & PRIME) + (product >> 61) as u64;
    }

    #[inline]
    fn long(&mut self, word: u64) {
        if word < SPLIT {
            return self.word(word);
        }
        self.word(SPLIT | word >> 32);
        self.word(word & u64::from(u32::MAX));
    }
}

impl Hasher for Polynomial {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(WORD_BYTES) {
            let mut word = 1;
            for byte in chunk.iter().rev() {
                word = word << 8 | u64::from(*byte);
            }
            self.word(word);
        }
    }

    #[inline]
    fn write_u8(&mut self, word: u8) {
        self.word(word.into());
    }

    #[inline]
    fn write_u16(&mut self, word: u16) {
        self.word(word.into());
    }

    #[inline]
    fn write_u32(&mut self, word: u32) {
        self.word(word.into());
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        self.long(word);
    }

    #[inline]
    fn write_usize(&mut self, word: usize) {
        self.long(word as u64);
    }

    #[inline]
    fn finish(&self) -> u64 {
        // The multiplication fills the high bits, from which the hash table takes its control
        // bytes. An odd multiplier adds no collisions in the low bits.
        self.sum.wrapping_mul(self.key.spread)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use core::hash::Hash;
    use core::net::{IpAddr, Ipv4Addr, SocketAddr};
    use std::collections::BTreeSet;

    fn keyed(seed: u64) -> Keyed {
        Keyed::new(&mut Random::new(seed))
    }

    #[test]
    fn hash_is_the_value_of_the_polynomial() {
        let keyed = keyed(1);
        let prime = u128::from(PRIME);
        let mut random = Random::new(2);
        for words in 0..20 {
            let mut hasher = keyed.build_hasher();
            let mut value = u128::from(keyed.point);
            for _ in 0..words {
                let word = random.long() >> (4 + random.below(60));
                hasher.write_u64(word);
                value = (value + u128::from(word)) % prime * u128::from(keyed.point) % prime;
                assert_eq!(u128::from(hasher.sum) % prime, value);
            }
        }
    }

    #[test]
    fn hash_does_not_overflow_on_the_greatest_words() {
        let key = Keyed {
            point: POINTS - 1,
            spread: 1,
        };
        let mut hasher = key.build_hasher();
        for _ in 0..1_000 {
            hasher.word(PRIME - 1);
            assert!(hasher.sum < 3 * SPLIT * 2);
        }
    }

    #[test]
    fn hash_differs_for_different_inputs() {
        let keyed = keyed(3);
        let texts = [
            "",
            "a",
            "a\0",
            "\0a",
            "\0",
            "\0\0",
            "abcdefg",
            "abcdefg\0",
            "abcdefgh",
        ];
        let mut hashes: Vec<u64> = texts.iter().map(|text| keyed.hash_one(text)).collect();
        for bits in 0..64 {
            hashes.push(keyed.hash_one(1_u64 << bits));
        }
        hashes.push(keyed.hash_one((1_u64, 0_u64)));
        hashes.push(keyed.hash_one((0_u64, 1_u64)));
        let distinct: BTreeSet<_> = hashes.iter().collect();
        assert_eq!(distinct.len(), hashes.len());
        assert_eq!(keyed.hash_one("a"), keyed.hash_one("a"));
    }

    /// Typical addresses of clusters fill the buckets evenly.
    #[test]
    fn hash_spreads_neighbours_over_buckets_and_tags() {
        let addresses = |high: u32, low: u32| {
            let ip = IpAddr::V4(Ipv4Addr::from(0x0A00_0000 | high << 12 | low & 0xFFF));
            SocketAddr::new(ip, 7_000)
        };
        spread((0..4_096).map(|n| addresses(0, n)));
        spread((0..4_096).map(|n| addresses(n, 0)));
        spread((0..4_096_u16).map(|port| SocketAddr::from(([127, 0, 0, 1], port))));
        spread((0..4_096_u64).map(|n| n << 52));
    }

    fn spread<T: Hash>(values: impl Iterator<Item = T>) {
        let keyed = keyed(5);
        let hashes: Vec<u64> = values.map(|value| keyed.hash_one(value)).collect();
        for (name, shift, bits) in [("buckets", 0, 7), ("tags", 57, 7)] {
            let mut counts = [0_i32; 1 << 7];
            for hash in &hashes {
                counts[(hash >> shift) as usize & ((1 << bits) - 1)] += 1;
            }
            // 32 on average, with a standard deviation below 6.
            let least = counts.iter().min();
            let most = counts.iter().max();
            assert!(least >= Some(&4) && most <= Some(&72), "{name} {counts:?}");
        }
    }

    #[test]
    fn hash_depends_on_the_key() {
        assert_ne!(keyed(1).hash_one(7_u32), keyed(2).hash_one(7_u32));
    }
}
