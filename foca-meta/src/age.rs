//! The clock that measures the age of events.

use core::time::Duration;

use foca_core::Instant;

/// A time on a clock that keeps running while the host is suspended, which the caller's does not.
#[derive(Clone, Copy)]
pub(crate) struct BootTime(Instant);

impl BootTime {
    pub(crate) fn new(now: Instant, suspended: Duration) -> Self {
        Self(now + suspended)
    }

    pub(crate) const fn since(self, earlier: Self) -> Duration {
        self.0.duration_since(earlier.0)
    }
}

/// The age of an event, as measured at some time.
#[derive(Clone, Copy)]
// Every stored value has room for an age, and padding would add 16 bytes to each.
#[repr(Rust, packed)]
pub(crate) struct Age {
    millis: u32,
    measured_at: BootTime,
}

impl Age {
    pub(crate) const fn new(millis: u32, measured_at: BootTime) -> Self {
        Self {
            millis,
            measured_at,
        }
    }

    /// Returns how long this node has held the event.
    pub(crate) const fn held(self, now: BootTime) -> Duration {
        now.since(self.measured_at)
    }

    /// Returns the event's age at `now`, in milliseconds.
    pub(crate) fn millis_at(self, now: BootTime) -> u32 {
        let elapsed = self.held(now).as_millis();
        self.millis
            .saturating_add(u32::try_from(elapsed).unwrap_or(u32::MAX))
    }
}
