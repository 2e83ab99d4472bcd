//! Settings that scale with the number of members.

use core::time::Duration;

use crate::config::log10::{MILLION, log10_millionths};

/// A setting that grows with the logarithm of the cluster size, like the number of gossip rounds
/// needed to reach all members.
///
/// Converting from a plain value gives a setting that does not scale.
///
/// ```
/// use core::time::Duration;
/// use foca_core::Scaled;
///
/// let second = Duration::from_secs(1);
/// let suspicion = Scaled { least: 4 * second, per_decade: 4 * second };
/// assert_eq!([1, 10, 1_000].map(|members| suspicion.at(members)), [4, 4, 12].map(|n| n * second));
/// assert_eq!(Scaled::from(second).at(1_000), second);
/// ```
#[derive(Clone, Copy, Debug, Default, Eq, Hash, PartialEq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
pub struct Scaled<T> {
    /// Minimum value, at any cluster size.
    pub least: T,
    /// Amount by which the setting grows with each tenfold increase in cluster size. Zero for a
    /// fixed value.
    pub per_decade: T,
}

impl Scaled<Duration> {
    /// Returns `max(least, per_decade · log10(members))`, saturating at `Duration::MAX`.
    #[must_use]
    pub fn at(self, members: usize) -> Duration {
        self.at_decades(log10_millionths(members))
    }

    /// Like [`at`](Self::at), but takes log10 of the cluster size in millionths.
    pub(crate) fn at_decades(self, decades: u32) -> Duration {
        scale(self.per_decade, decades, MILLION).max(self.least)
    }
}

impl Scaled<u8> {
    /// Returns `max(least, per_decade · log10(members + 1))`, rounded up and clamped to `1..=255`.
    #[must_use]
    pub fn at(self, members: usize) -> u8 {
        let decades_millionths = u64::from(log10_millionths(members.saturating_add(1)));
        let grown = u64::from(self.per_decade) * decades_millionths;
        let grown = u8::try_from(grown.div_ceil(MILLION.into())).unwrap_or(u8::MAX);
        grown.max(self.least).max(1)
    }
}

impl<T: Default> From<T> for Scaled<T> {
    /// Creates a setting that does not scale with the cluster size.
    fn from(fixed: T) -> Self {
        Self {
            least: fixed,
            per_decade: T::default(),
        }
    }
}

/// Returns `duration · numerator / denominator`, saturating at `Duration::MAX`.
#[cfg_attr(target_pointer_width = "32", inline(never))]
pub(crate) fn scale(duration: Duration, numerator: u32, denominator: u32) -> Duration {
    if numerator == denominator {
        return duration;
    }
    match duration.checked_mul(numerator) {
        Some(product) => product / denominator,
        // Precision is irrelevant for durations of more than a century.
        None => (duration / denominator).saturating_mul(numerator),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const TIME: Scaled<Duration> = Scaled {
        least: Duration::from_secs(4),
        per_decade: Duration::from_secs(4),
    };
    const TIMES: Scaled<u8> = Scaled {
        least: 4,
        per_decade: 4,
    };

    /// Rule: SCALE-1
    #[test]
    fn scaled_settings_agree_with_floating_point() {
        for members in (1..3_000).chain((3_000..2_000_000).step_by(313)) {
            let expected = (4.0 * (members as f64).log10()).max(4.0);
            let ours = TIME.at(members).as_secs_f64();
            assert!((ours - expected).abs() < 1e-5, "{members}: {ours}");
            let expected = (4.0 * (members as f64 + 1.0).log10()).max(4.0).ceil();
            assert_eq!(f64::from(TIMES.at(members)), expected, "{members}");
        }
    }

    /// There is no jump at powers of ten: each step follows the slope of the logarithm.
    ///
    /// Rule: SCALE-1
    #[test]
    fn scaled_settings_grow_in_small_steps() {
        for members in 1..1_000_000_usize {
            let before = TIME.at(members);
            let after = TIME.at(members + 1);
            let slope = (1.0 / members as f64).ln_1p() / core::f64::consts::LN_10;
            let step = after.saturating_sub(before).as_secs_f64();
            assert!(before <= after, "{members}");
            assert!(step <= 4.0 * slope + 1e-5, "{members}: {step}");
            let before = TIMES.at(members);
            let after = TIMES.at(members + 1);
            assert!(before <= after && after <= before + 1, "{members}");
        }
    }

    /// Rule: SCALE-1
    #[test]
    fn scaled_settings_saturate() {
        let largest = usize::MAX;
        assert_eq!(Scaled::from(Duration::MAX).at(largest), Duration::MAX);
        let steep = Scaled {
            least: SECOND,
            per_decade: Duration::MAX,
        };
        assert_eq!([0, 1].map(|n| steep.at(n)), [SECOND; 2]);
        assert_eq!(steep.at(largest), Duration::MAX);
        let steep = Scaled {
            least: 0,
            per_decade: 255,
        };
        assert_eq!([0, 9, largest].map(|n| steep.at(n)), [1, 255, 255]);
    }

    #[test]
    fn scaled_time_neither_overflows_nor_exceeds_the_whole() {
        assert_eq!(scale(SECOND, 80, 100), Duration::from_millis(800));
        let least = Duration::from_micros(1);
        assert_eq!(scale(least, 100, 100), least);
        assert_eq!(scale(Duration::MAX, 100, 100), Duration::MAX);
    }

    #[test]
    fn scaled_plain_value_is_the_same_at_every_size() {
        for members in [0, 1, 10, 1_000_000] {
            assert_eq!(Scaled::from(SECOND).at(members), SECOND);
            assert_eq!(Scaled::from(7).at(members), 7);
        }
    }
}
