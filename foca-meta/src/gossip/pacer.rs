//! The rate limit on gossip rounds.

use core::time::Duration;

use foca_base::random::Random;
use foca_core::Instant;

/// Limits gossip to one round per interval on average, while allowing a short burst.
///
/// In a quiet cluster a new item is therefore forwarded at once, so that each hop takes a few
/// network delays. In a busy cluster items wait for the next round and share its datagrams.
pub(crate) struct GossipPacer {
    /// The time at which the gossip rounds so far would have ended, had each taken one full
    /// interval.
    busy_until: Instant,
    /// Whether the next gossip round forwards a new metadata value or event without delay.
    pub(super) is_immediate: bool,
}

impl GossipPacer {
    pub(crate) const fn new() -> Self {
        Self {
            busy_until: Instant::ZERO,
            is_immediate: false,
        }
    }

    /// Returns how long the next gossip round has to wait. To allow a short burst, rounds may run
    /// one interval ahead of the average rate.
    pub(super) fn delay(&self, now: Instant, interval: Duration) -> Duration {
        self.busy_until.duration_since(now).saturating_sub(interval)
    }

    pub(super) fn on_round(&mut self, now: Instant, interval: Duration, random: &mut Random) {
        // All members get the first item at nearly the same time. The jitter keeps their later
        // rounds out of lockstep.
        self.busy_until = (self.busy_until + interval).max(now + random.within(interval));
    }
}
