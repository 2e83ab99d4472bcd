//! Bursts of loss.

use std::collections::HashMap;
use std::time::Duration;

use foca_core::Instant;

use crate::address_table::Slot;
use crate::random::Dice;

/// Bursts of loss between two machines: the Gilbert-Elliott model in continuous time.
///
/// The path from one machine to another alternates between good and bad, for exponentially distributed times. Each
/// ordered pair of machines has its own times, which depend on the seed and not on the traffic. A good path loses only
/// what [`Link::loss_per_million`](crate::Link::loss_per_million) says.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Bursts {
    /// Mean length of a good time.
    pub good_mean: Duration,
    /// Mean length of a bad time.
    pub bad_mean: Duration,
    /// Datagrams lost in a bad time, in a million.
    pub loss_per_million: u32,
}

impl Default for Bursts {
    /// A second in which everything is lost, once a minute.
    fn default() -> Self {
        Self {
            good_mean: Duration::from_secs(59),
            bad_mean: Duration::from_secs(1),
            loss_per_million: 1_000_000,
        }
    }
}

/// The state of the paths between machines.
pub(crate) struct Ways {
    seed: u64,
    ways: HashMap<(Slot, Slot), Way>,
}

struct Way {
    bad: bool,
    until: Instant,
    dice: Dice,
    bursts: Bursts,
}

impl Ways {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            ways: HashMap::new(),
        }
    }

    /// Whether the path is bad. Time must not run backwards from call to call.
    pub(crate) fn is_bad(&mut self, now: Instant, from: Slot, to: Slot, bursts: Bursts) -> bool {
        let pair = u64::from(from.number()) << 32 | u64::from(to.number());
        let seed = self.seed;
        let start = || Way::start(now, Dice::new(seed).aside(pair.wrapping_add(1)), bursts);
        let way = self.ways.entry((from, to)).or_insert_with(start);
        if way.bursts != bursts {
            *way = Way::start(now, way.dice, bursts);
        }
        way.advance(now);
        way.bad
    }
}

impl Way {
    /// A random moment: good and bad are as likely as they are long on average.
    fn start(now: Instant, mut dice: Dice, bursts: Bursts) -> Self {
        let [good_us, bad_us] = [bursts.good_mean, bursts.bad_mean]
            .map(|mean| u64::try_from(mean.as_micros()).unwrap_or(u64::MAX));
        let bad = dice.below(good_us.saturating_add(bad_us)) >= good_us && bad_us > 0;
        let mut way = Self {
            bad,
            until: now,
            dice,
            bursts,
        };
        way.until = now + way.turn();
        way
    }

    fn advance(&mut self, now: Instant) {
        let mut turns = 0;
        while self.until <= now {
            turns += 1;
            if turns > TURNS_FOLLOWED_MAX {
                // After so many turns the earlier state does not matter.
                *self = Self::start(now, self.dice, self.bursts);
                return;
            }
            self.bad = !self.bad;
            let turn = self.turn();
            self.until = self.until + turn;
        }
    }

    fn turn(&mut self) -> Duration {
        let mean = match self.bad {
            true => self.bursts.bad_mean,
            false => self.bursts.good_mean,
        };
        self.dice.exponential(mean)
    }
}

/// Turns that are drawn one by one for a path without traffic.
const TURNS_FOLLOWED_MAX: u32 = 64;
