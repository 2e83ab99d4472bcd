//! The time for which the machine was suspended.

use std::time::Duration;

/// How long this machine has been suspended since it started. Only Linux tells; elsewhere it is zero.
///
/// An [`Io`](crate::Io) on real sockets returns it from [`suspended`](crate::Io::suspended).
#[must_use]
pub fn suspended() -> Duration {
    #[cfg(target_os = "linux")]
    {
        use nix::time::{ClockId, clock_gettime};
        // In this order, so that a pause in between does not look like a suspension.
        let clocks = [ClockId::CLOCK_BOOTTIME, ClockId::CLOCK_MONOTONIC].map(clock_gettime);
        let [all, awake] = clocks.map(|time| time.map_or(Duration::ZERO, Duration::from));
        all.saturating_sub(awake)
    }
    #[cfg(not(target_os = "linux"))]
    Duration::ZERO
}
