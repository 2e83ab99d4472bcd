//! Decimal logarithms without floating point, for settings that scale with the cluster size.

/// Fixed-point scale of [`log10_millionths`].
pub(crate) const MILLION: u32 = 1_000_000;

/// Returns `log10(value)` in millionths, rounded down. Returns 0 for 0 and 1.
pub(crate) const fn log10_millionths(value: usize) -> u32 {
    /// `log10(2)` in units of 2^-32.
    const LOG10_2: u64 = 1_292_913_986;
    /// Fractional bits computed for `log2`.
    const DIGITS: u32 = 24;
    if value < 2 {
        return 0;
    }
    // The series below would round powers of ten down, and they are common cluster sizes.
    let power = value.ilog10();
    if 10_usize.pow(power) == value {
        return power * MILLION;
    }
    let whole = value.ilog2();
    // Each squaring of the mantissa gives one binary digit of log2. The mantissa is in units of
    // 2^-31, below 2.
    let mut mantissa = match whole {
        0..=31 => (value as u64) << (31 - whole),
        _ => value as u64 >> (whole - 31),
    };
    let mut log2 = whole as u64;
    let mut digit = 0;
    while digit < DIGITS {
        mantissa = (mantissa * mantissa) >> 31;
        let carry = mantissa >> 32;
        mantissa >>= carry;
        log2 = (log2 << 1) | carry;
        digit += 1;
    }
    // The full product would overflow 64 bits, so multiply the halves separately.
    let log10 = log2 * LOG10_2;
    let million = MILLION as u64;
    let high = log10 >> 32;
    let low = log10 & u32::MAX as u64;
    ((high * million + ((low * million) >> 32)) >> DIGITS) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: SCALE-1
    #[test]
    fn log10_agrees_with_floating_point() {
        for value in (1..20_000)
            .chain((20_000..4_000_000).step_by(997))
            .chain([usize::MAX])
        {
            let exact = (value as f64).log10() * 1e6;
            let ours = f64::from(log10_millionths(value));
            assert!((exact - ours).abs() <= 1.1, "{value}: {exact} {ours}");
        }
        assert_eq!(
            [0, 1, 10, 100, 1_000_000].map(log10_millionths),
            [0, 0, MILLION, 2 * MILLION, 6 * MILLION]
        );
    }

    #[test]
    fn log10_is_monotonic() {
        let mut last = 0;
        for value in 0..1_000_000 {
            let log = log10_millionths(value);
            assert!(log >= last, "{value}: {log} after {last}");
            last = log;
        }
    }
}
