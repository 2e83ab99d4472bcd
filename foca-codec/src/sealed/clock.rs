//! The coarse cluster-wide clock that timestamps encrypted datagrams.

use core::time::Duration;

use foca_core::Instant;

/// A clock that counts minutes, usually since 1970. All members adopt the reading that is furthest
/// ahead.
///
/// Readings are compared with serial number arithmetic (RFC 1982), so there is no maximum at which
/// a peer could stop the clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct MinuteClock {
    value: u32,
    since: Instant,
}

impl MinuteClock {
    pub(super) const fn new(now: Instant, value: u32) -> Self {
        Self { value, since: now }
    }

    /// Advances the clock to `now` and returns the current minute.
    pub(super) fn at(&mut self, now: Instant) -> u32 {
        let passed = now.duration_since(self.since).as_secs() / 60;
        if passed > 0 {
            self.value = self.value.wrapping_add(passed as u32);
            self.since = self.since + Duration::from_secs(passed * 60);
        }
        self.value
    }

    /// Adopts a peer's minute if it is ahead. Returns how many minutes the peer is behind, or 0.
    ///
    /// An adopted minute starts at `now`, because members that kept their own phase would keep
    /// pushing each other ahead.
    pub(super) fn observe(&mut self, now: Instant, other: u32) -> u32 {
        let behind = self.at(now).wrapping_sub(other);
        if behind <= u32::MAX / 2 {
            return behind;
        }
        *self = Self::new(now, other);
        0
    }
}
