//! Exponential backoff for republishing an unchanged value.
//!
//! A peer that computes digests wrongly reports a conflict with every version, so superseding each
//! at once would never end.

use core::time::Duration;

use foca_core::Instant;

/// The delay stops growing after this many doublings, at about ten minutes with `lan`.
const DOUBLINGS_MAX: u32 = 10;

#[derive(Default)]
pub(super) struct Backoff {
    /// Whether a conflict waits to be superseded.
    pub(super) has_conflict: bool,
    /// The earliest time at which that may happen.
    pub(super) until: Instant,
    doublings: u32,
}

impl Backoff {
    pub(super) const fn due(&self) -> Instant {
        if self.has_conflict {
            self.until
        } else {
            Instant::MAX
        }
    }

    /// Records that the conflict is being superseded, and delays the next one.
    pub(super) fn on_republish(&mut self, now: Instant, first_delay: Duration) {
        self.has_conflict = false;
        self.until = now + first_delay.saturating_mul(1 << self.doublings);
        self.doublings = DOUBLINGS_MAX.min(self.doublings + 1);
    }
}
