//! Bursty packet loss (Gilbert-Elliott model).

use std::collections::HashMap;
use std::time::Duration;

use foca_core::Instant;

use crate::address_table::Slot;
use crate::random::Dice;

/// Parameters of bursty packet loss, following the continuous-time Gilbert-Elliott model.
///
/// The path between two machines alternates between a good and a bad state, with exponentially
/// distributed durations. Each direction of each pair has its own state, which depends on the seed
/// and not on the traffic. In the good state only
/// [`Link::loss_per_million`](crate::Link::loss_per_million) applies.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[doc(alias("BurstLoss", "GilbertElliott"))]
pub struct Bursts {
    /// Mean duration of the good state, between two bursts.
    pub good_mean: Duration,
    /// Mean duration of the bad state, that is, of a burst.
    pub bad_mean: Duration,
    /// Loss rate during a burst, in parts per million.
    pub loss_per_million: u32,
}

impl Default for Bursts {
    /// Returns parameters that lose all datagrams for one second per minute, on average.
    fn default() -> Self {
        Self {
            good_mean: Duration::from_secs(59),
            bad_mean: Duration::from_secs(1),
            loss_per_million: 1_000_000,
        }
    }
}

/// Tracks whether each directed path between two machines is currently in a loss burst.
pub(crate) struct PathStates {
    seed: u64,
    paths: HashMap<(Slot, Slot), PathState>,
}

struct PathState {
    bad: bool,
    until: Instant,
    dice: Dice,
    bursts: Bursts,
}

impl PathStates {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            paths: HashMap::new(),
        }
    }

    /// Returns whether the path is in a loss burst. `now` must not decrease between calls.
    pub(crate) fn is_bad(&mut self, now: Instant, from: Slot, to: Slot, bursts: Bursts) -> bool {
        let pair = u64::from(from.number()) << 32 | u64::from(to.number());
        let seed = self.seed;
        let start = || PathState::start(now, Dice::new(seed).aside(pair.wrapping_add(1)), bursts);
        let path = self.paths.entry((from, to)).or_insert_with(start);
        if path.bursts != bursts {
            *path = PathState::start(now, path.dice, bursts);
        }
        path.advance(now);
        path.bad
    }
}

impl PathState {
    /// Creates a path that starts in a loss burst with a probability equal to the long-run fraction
    /// of time spent in bursts.
    fn start(now: Instant, mut dice: Dice, bursts: Bursts) -> Self {
        let [good_us, bad_us] = [bursts.good_mean, bursts.bad_mean]
            .map(|mean| u64::try_from(mean.as_micros()).unwrap_or(u64::MAX));
        let bad = dice.below(good_us.saturating_add(bad_us)) >= good_us && bad_us > 0;
        let mut path = Self {
            bad,
            until: now,
            dice,
            bursts,
        };
        path.until = now + path.draw_duration();
        path
    }

    fn advance(&mut self, now: Instant) {
        let mut transitions = 0;
        while self.until <= now {
            transitions += 1;
            if transitions > TRANSITIONS_MAX {
                // After this many transitions the state is independent of the earlier one, so
                // drawing it afresh is equivalent.
                *self = Self::start(now, self.dice, self.bursts);
                return;
            }
            self.bad = !self.bad;
            self.until = self.until + self.draw_duration();
        }
    }

    fn draw_duration(&mut self) -> Duration {
        let mean = if self.bad {
            self.bursts.bad_mean
        } else {
            self.bursts.good_mean
        };
        self.dice.exponential(mean)
    }
}

/// Maximum number of transitions into or out of a loss burst that are simulated when a network path
/// is used after being idle. If more transitions are due, the path's state is drawn at random
/// instead.
const TRANSITIONS_MAX: u32 = 64;
