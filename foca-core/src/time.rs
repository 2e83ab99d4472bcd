//! Caller-supplied monotonic time.

use core::fmt;
use core::ops::Add;
use core::time::Duration;

use foca_base::micros;

/// A point in time, in microseconds since an epoch of the caller's choice, such as process start.
///
/// The core never reads a clock. Arithmetic saturates at zero and at [`Instant::MAX`] instead of
/// panicking.
#[derive(Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Instant(u64);

impl Instant {
    /// The epoch.
    pub const ZERO: Self = Self(0);
    /// The latest representable instant, about 584,000 years after the epoch.
    pub const MAX: Self = Self(u64::MAX);

    /// Creates an instant `micros` microseconds after the epoch.
    #[must_use]
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Returns the microseconds since the epoch.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later than `self`.
    // Inlined 64-bit arithmetic bloats the code on 32-bit targets.
    #[must_use]
    #[cfg_attr(target_pointer_width = "32", inline(never))]
    pub const fn duration_since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }

    /// Returns the first instant after `now` in the series `self`, `self + step`,
    /// `self + 2 * step`, and so on.
    pub(crate) fn next_tick(self, step: Duration, now: Self) -> Self {
        let step_us = micros(step).max(1);
        let Some(late_us) = now.0.checked_sub(self.0) else {
            return self;
        };
        let steps = (late_us / step_us).saturating_add(1);
        Self(self.0.saturating_add(steps.saturating_mul(step_us)))
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    #[cfg_attr(target_pointer_width = "32", inline(never))]
    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(micros(duration)))
    }
}

impl fmt::Display for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}s", self.0 / 1_000_000, self.0 % 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString as _;

    #[test]
    fn instant_arithmetic_saturates() {
        assert_eq!(Instant::MAX + Duration::MAX, Instant::MAX);
        assert_eq!(Instant::ZERO.duration_since(Instant::MAX), Duration::ZERO);
        let later = Instant::from_micros(5) + Duration::from_millis(2);
        assert_eq!(later.as_micros(), 2_005);
        assert_eq!(
            later.duration_since(Instant::from_micros(5)),
            Duration::from_millis(2)
        );
    }

    /// Rule: TASK-1
    #[test]
    fn instant_steps_lead_to_the_first_after_now() {
        let every = Duration::from_millis(3);
        let next = |from_us, now_us| {
            let from = Instant::from_micros(from_us);
            let next = from.next_tick(every, Instant::from_micros(now_us));
            next.as_micros()
        };
        assert_eq!([next(10, 0), next(10, 9)], [10, 10]);
        assert_eq!([next(10, 10), next(10, 3_009)], [3_010, 3_010]);
        assert_eq!(next(10, 3_010), 6_010);
        assert_eq!(next(10, u64::MAX), u64::MAX);
        let never = Instant::ZERO.next_tick(Duration::ZERO, Instant::MAX);
        assert_eq!(never, Instant::MAX);
    }

    #[test]
    fn instant_prints_as_seconds() {
        assert_eq!(Instant::from_micros(1_000_042).to_string(), "1.000042s");
    }
}
