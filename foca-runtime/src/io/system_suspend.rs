//! Measurement of the time that the machine has spent suspended.

use std::time::Duration;

/// Returns the total time that this machine has been suspended since boot. Always zero except on
/// Linux.
///
/// An [`Io`](crate::io::Io) on real sockets should return it from
/// [`suspended`](crate::io::Io::suspended).
#[must_use]
pub fn suspended() -> Duration {
    #[cfg(target_os = "linux")]
    {
        use nix::time::{ClockId, clock_gettime};
        // Read in this order, so that preemption between the calls does not look like a suspend.
        let clocks = [ClockId::CLOCK_BOOTTIME, ClockId::CLOCK_MONOTONIC].map(clock_gettime);
        let [all, awake] = clocks.map(|time| time.map_or(Duration::ZERO, Duration::from));
        all.saturating_sub(awake)
    }
    #[cfg(not(target_os = "linux"))]
    Duration::ZERO
}
