//! Backoff for peer discovery and rejoining.

use core::time::Duration;

use foca_base::random::Random;

use crate::Config;
use crate::config::settings::Periodic;

/// Step between the tombstones that are tried in turn. A prime visits every position of a shorter
/// list, and separates the members that departed together, which are likely to return together.
const SWEEP_STRIDE: u32 = 1_000_000_007;

/// Current intervals of peer discovery and rejoin attempts.
pub(crate) struct Discovery {
    /// Current interval between requests for more members (`Announce`). `None` means the configured
    /// interval.
    pause: Option<Duration>,
    /// Whether this node is still waiting for its first member list (`Feed`) since joining.
    is_new: bool,
    /// Delay before the next rejoin attempt while no peer is active.
    rejoin_backoff: Duration,
    /// Position in the cycle of [`next_sample_len`](Self::next_sample_len).
    reconnect_turn: u8,
    /// The position that [`next_in_turn`](Self::next_in_turn) returned last, and the length of the
    /// list at that time.
    sweep_position: u32,
    sweep_len: u32,
}

impl Discovery {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            pause: None,
            is_new: true,
            rejoin_backoff: config.lonely_retry_min,
            reconnect_turn: 0,
            sweep_position: 0,
            sweep_len: 0,
        }
    }

    /// Resets the rejoin backoff once no peer is active any more.
    pub(crate) fn on_alone(&mut self, config: &Config) {
        self.is_new = true;
        self.rejoin_backoff = config.lonely_retry_min;
    }

    /// Caps the rejoin backoff after a configuration change.
    pub(crate) fn clamp_backoff(&mut self, config: &Config) {
        self.rejoin_backoff = self.rejoin_backoff.min(config.lonely_retry_max);
    }

    /// Returns the delay before the next rejoin attempt, and doubles it for the one after.
    pub(crate) fn next_rejoin_backoff(&mut self, config: &Config) -> Duration {
        let pause = self.rejoin_backoff;
        self.rejoin_backoff = pause.saturating_mul(2).min(config.lonely_retry_max);
        pause
    }

    /// Returns how many of the `departed` members to sample for the next reconnect attempt, which
    /// goes to the one among them that departed last. `None` means the next member in turn.
    ///
    /// After a partition the latest failures are usually the ones that can return. But members may
    /// have crashed since, so the attempts rotate between the latest, a recent one and each.
    pub(crate) fn next_sample_len(&mut self, departed: u32, random: &mut Random) -> Option<u32> {
        self.reconnect_turn = (self.reconnect_turn + 1) % 3;
        match self.reconnect_turn {
            1 => Some(departed),
            2 if departed > 1 => Some(departed >> (1 + random.below(departed.ilog2()))),
            _ => None,
        }
    }

    /// Cycles through the positions in a list of `departed` members. It starts at random whenever
    /// their number has changed, so that peers try different ones.
    pub(crate) fn next_in_turn(&mut self, departed: u32, random: &mut Random) -> usize {
        if core::mem::replace(&mut self.sweep_len, departed) != departed {
            self.sweep_position = random.below(departed);
        }
        let next = self.sweep_position + SWEEP_STRIDE;
        self.sweep_position = next.checked_rem(departed).unwrap_or(0);
        self.sweep_position as usize
    }

    /// Returns how long to wait for a member list (`Feed`) before asking another member for one.
    pub(crate) fn retry_interval(&self, task: Periodic) -> Duration {
        let pause = self.pause.unwrap_or(task.every).saturating_mul(2);
        pause.min(task.every)
    }

    /// Adapts the interval between requests for more members to how useful the latest response
    /// (`Feed`) was. It had `listed` members, of which `learned` were new, and `known` members are
    /// active. Returns the new interval if it is shorter than the configured one.
    pub(crate) fn on_feed(
        &mut self,
        config: &Config,
        task: Periodic,
        listed: usize,
        learned: usize,
        known: usize,
    ) -> Option<Duration> {
        let least = config.probe_period / 5;
        let known = known.max(1);
        let before = if core::mem::take(&mut self.is_new) {
            least
        } else {
            self.pause.unwrap_or(task.every)
        };
        // A `Feed` is a random sample, so one without new members does not prove convergence. The
        // smaller the sample, the less the interval grows.
        let count = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
        let part = (before / count(known)).saturating_mul(count(listed.min(known)));
        let longer = before.saturating_add(part);
        let wanted = task.every / count(learned).saturating_add(1);
        let pause = wanted.min(longer).max(least);
        self.pause = (pause < task.every).then_some(pause);
        self.pause
    }
}
