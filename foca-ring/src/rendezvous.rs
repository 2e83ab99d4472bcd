//! The rendezvous hash: the cost of assigning a key to a node.

use core::f64::consts::{FRAC_1_SQRT_2, LN_2};

use siphasher::sip::SipHasher13;

/// Hashes a node name or a key.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    SipHasher13::new().hash(bytes)
}

/// Combines the hashes of a node name and a key into a uniformly distributed number in `[0, 1)`.
#[inline]
pub(crate) fn draw(name: u64, key: u64) -> f64 {
    // The SplitMix64 finalizer.
    let mut mixed = name ^ key;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^= mixed >> 31;
    // An `f64` has 53 bits of precision.
    (mixed >> 11) as f64 / (1_u64 << 53) as f64
}

/// Returns `-ln(1 - drawn)` for a uniform number in `[0, 1)`: a node's unweighted cost for a key in
/// rendezvous hashing. The result is never less than `drawn`.
///
/// Only basic arithmetic is used, because the logarithms of different platforms differ in the last
/// bit and all nodes must compute the same owners.
pub(crate) fn cost(drawn: f64) -> f64 {
    let mut rest = 1.0 - drawn;
    let mut doublings = 0.0;
    while rest < FRAC_1_SQRT_2 {
        rest *= 2.0;
        doublings += 1.0;
    }
    // ln((1 + t) / (1 - t)) = 2 (t + t^3 / 3 + t^5 / 5 + ...). Further terms are below the
    // precision of the sum.
    let t = (1.0 - rest) / (1.0 + rest);
    let series = (0..=10)
        .rev()
        .fold(0.0, |sum, n| sum * (t * t) + 1.0 / f64::from(2 * n + 1));
    doublings * LN_2 + 2.0 * t * series
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cost_is_the_logarithm_and_never_less_than_the_draw() {
        let small = (1..=53).map(|power| 0.5_f64.powi(power));
        let large = (1..=53).map(|power| 1.0 - 0.5_f64.powi(power));
        let random = (0..100_000).map(|name| draw(name, u64::MAX));
        for drawn in small.chain(large).chain(random) {
            let cost = cost(drawn);
            let expected = -(-drawn).ln_1p();
            assert!((cost / expected - 1.0).abs() < 1e-15, "{drawn}: {cost}");
            assert!(cost >= drawn, "{drawn}: {cost}");
        }
        assert_eq!(cost(0.0), 0.0);
    }
}
