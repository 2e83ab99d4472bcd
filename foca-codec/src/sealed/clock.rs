//! The clock that all members with a secret share.

use core::time::Duration;

use foca_core::Instant;

/// Minutes since 1970, or any other number that some member began with: all follow the one that is ahead.
///
/// They are compared in a circle (RFC 1982), so nobody can move them to an end after which they stand still.
#[derive(Clone, Copy, Debug)]
pub(super) struct Minute {
    value: u32,
    since: Instant,
}

impl Minute {
    pub(super) const fn new(now: Instant, value: u32) -> Self {
        Self { value, since: now }
    }

    /// The present minute.
    pub(super) fn at(&mut self, now: Instant) -> u32 {
        let passed = now.duration_since(self.since).as_secs() / 60;
        if passed > 0 {
            self.value = self.value.wrapping_add(passed as u32);
            self.since = self.since + Duration::from_secs(passed * 60);
        }
        self.value
    }

    /// Takes over the minute of another member if it is later. It begins now: with the phase of our own clock the
    /// members would push each other ahead. Returns by how much the other one is behind.
    pub(super) fn follow(&mut self, now: Instant, other: u32) -> u32 {
        let behind = self.at(now).wrapping_sub(other);
        if behind <= u32::MAX / 2 {
            return behind;
        }
        *self = Self::new(now, other);
        0
    }
}
