//! The fencing token of the local node.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use foca_core::Instant;

use crate::election::member_key::MemberKey;

/// Range of the jitter added when a fencing token is raised, so that the two sides of a partition
/// do not pick the same value.
const SPREAD: u64 = 1 << 18;

/// Maximum margin that [`Token::raise_blindly`] adds to a fencing token. Tokens are timestamps in
/// milliseconds, so this is a day and a half. The margin can double with each step-down, so without
/// a limit an application that steps down after every job would overflow its tokens.
const BACKOFF_MAX: u64 = 1 << 27;

/// A fencing token that the application still uses this long after its first use is assumed to have
/// been accepted by the external store.
const ACCEPTED_AFTER: Duration = Duration::from_secs(1);

/// A monotonically increasing fencing token.
pub(crate) struct Token {
    value: u64,
    /// Seeds the jitter of token increases, so that it differs between nodes and between restarts.
    salt: (MemberKey, u64),
    backoff: u64,
    /// When the current token was first and most recently handed to the application.
    used: Option<(Instant, Instant)>,
}

impl Token {
    /// Creates the initial fencing token, which equals the node's generation for compatibility with
    /// version 0.1.0.
    pub(crate) const fn new(addr: MemberKey, generation: u64) -> Self {
        Self {
            value: generation,
            salt: (addr, generation),
            backoff: 0,
            used: None,
        }
    }

    pub(crate) const fn value(&self) -> u64 {
        self.value
    }

    /// Returns the token for the application, and records the time of use.
    pub(crate) fn take(&mut self, now: Instant) -> u64 {
        self.used = Some((self.used.map_or(now, |(first, _)| first), now));
        self.value
    }

    /// Raises the token above `floor` if necessary. Returns whether it changed.
    pub(crate) fn raise_above(&mut self, floor: u64) -> bool {
        if self.value > floor {
            return false;
        }
        let mut hasher = DefaultHasher::new();
        (self.salt, floor).hash(&mut hasher);
        self.value = floor.saturating_add(1 + hasher.finish() % SPREAD);
        self.used = None;
        true
    }

    /// Raises the fencing token after an external store rejected it without revealing the token
    /// that the store holds.
    ///
    /// The token jumps to the current time in milliseconds, which overtakes every writer with a
    /// correct clock. To overtake writers whose clocks are ahead, a margin is added that doubles
    /// for as long as each new token is rejected on first use.
    pub(crate) fn raise_blindly(&mut self, floor: u64, clock_millis: u64) {
        self.backoff = match self.used {
            Some((first, last)) if last < first + ACCEPTED_AFTER => {
                (self.backoff * 2).clamp(SPREAD, BACKOFF_MAX)
            }
            Some(_) | None => 0,
        };
        let floor = floor.max(self.value).max(clock_millis);
        self.raise_above(floor.saturating_add(self.backoff));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_800_000_000_000;

    fn token(port: u16) -> Token {
        Token::new(
            MemberKey::Socket(([10, 0, 0, 1], port).into()),
            NOW + u64::from(port),
        )
    }

    #[test]
    fn two_sides_that_outbid_each_other_keep_their_magnitude_and_rarely_collide() {
        let mut sides = [token(1), token(2)];
        let (mut stored, mut collisions) = (0, 0);
        for round in 0..10_000 {
            let now = Instant::ZERO + ACCEPTED_AFTER * round;
            for side in &mut sides {
                while side.take(now) < stored {
                    side.raise_blindly(0, NOW);
                }
                collisions += u32::from(side.value() == stored);
                stored = side.value();
            }
        }
        assert!(collisions <= 1, "{collisions}");
        assert!(stored < NOW + NOW / 50, "{stored}");
    }

    #[test]
    fn blind_raises_overtake_a_clock_that_is_a_day_ahead() {
        let mut token = token(1);
        let mut rejections = 0;
        while token.take(Instant::ZERO) < NOW + 86_400_000 {
            // Reading it twice does not make it accepted.
            token.take(Instant::ZERO);
            token.raise_blindly(0, NOW);
            rejections += 1;
        }
        assert!(rejections <= 9, "{rejections}");
    }
}
