//! What a link does to a datagram between two machines.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::burst_loss::Bursts;
use crate::random::Dice;

/// How the network treats each datagram.
///
/// More fields may follow: fill up with `..Link::default()`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Link {
    /// How long a datagram travels: uniformly distributed, in whole microseconds.
    ///
    /// At least one microsecond, the resolution of time, so that no exchange of datagrams can stop the clock. With a
    /// wide range datagrams overtake each other.
    pub latency: RangeInclusive<Duration>,
    /// Mean of the jitter, an exponentially distributed time on top of the latency: a long tail, as over busy routers.
    pub jitter_mean: Duration,
    /// Datagrams lost, in a million, independently of each other; from 1,000,000 on all are.
    pub loss_per_million: u32,
    /// Bursts of loss on top.
    pub bursts: Option<Bursts>,
    /// Datagrams that arrive twice, in a million of those not lost, each copy with its own latency; from 1,000,000 on
    /// all do.
    pub duplicate_per_million: u32,
    /// Copies that are delayed by `reordered_by`, in a million, so that later ones overtake them.
    pub reordered_per_million: u32,
    /// The delay of those copies.
    pub reordered_by: Duration,
    /// Routers on the way. A datagram passes if the [`Access::ttl`](crate::Access::ttl) of its sender is greater.
    pub hops: u8,
}

impl Default for Link {
    /// A quiet local network: 0.5 to 2 ms, nothing lost, nothing duplicated, no router between.
    fn default() -> Self {
        Self {
            latency: Duration::from_micros(500)..=Duration::from_millis(2),
            jitter_mean: Duration::ZERO,
            loss_per_million: 0,
            bursts: None,
            duplicate_per_million: 0,
            reordered_per_million: 0,
            reordered_by: Duration::ZERO,
            hops: 0,
        }
    }
}

/// The fate of one datagram.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Fate {
    Lost,
    Once(Duration),
    Twice(Duration, Duration),
}

impl Link {
    /// Each property draws from a stream of its own, so a change of one setting leaves the others unchanged under the
    /// same seed.
    pub(crate) fn draw(&self, dice: Dice) -> Fate {
        let mut fate = dice;
        if fate.happens(self.loss_per_million) {
            return Fate::Lost;
        }
        let first = self.draw_latency(dice.aside(FIRST_COPY));
        if fate.happens(self.duplicate_per_million) {
            Fate::Twice(first, self.draw_latency(dice.aside(SECOND_COPY)))
        } else {
            Fate::Once(first)
        }
    }

    /// Panics with a message for the caller of the public function if the link is invalid.
    pub(crate) fn expect_valid(&self) {
        assert!(
            !self.latency.is_empty(),
            "the range of latencies is empty: {:?}",
            self.latency
        );
    }

    fn draw_latency(&self, mut dice: Dice) -> Duration {
        let [min_us, max_us] = [self.latency.start(), self.latency.end()].map(as_micros);
        let span_us = max_us.saturating_sub(min_us).saturating_add(1);
        let plain = Duration::from_micros((min_us + dice.below(span_us)).max(1));
        let held_up = match dice.happens(self.reordered_per_million) {
            true => self.reordered_by,
            false => Duration::ZERO,
        };
        let jitter = match self.jitter_mean {
            Duration::ZERO => Duration::ZERO,
            mean => dice.exponential(mean),
        };
        plain.saturating_add(held_up).saturating_add(jitter)
    }
}

fn as_micros(duration: &Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

const FIRST_COPY: u64 = 1;
const SECOND_COPY: u64 = 2;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    const MICROSECOND: Duration = Duration::from_micros(1);

    #[test]
    fn latency_stays_in_its_inclusive_range() {
        let link = Link {
            latency: 3 * MICROSECOND..=6 * MICROSECOND,
            ..Link::default()
        };
        let mut random = Random::new(1);
        let mut counts = [0; 10];
        for _ in 0..1_000 {
            counts[link.draw_latency(random.dice()).as_micros() as usize] += 1;
        }
        assert!(
            counts
                .iter()
                .enumerate()
                .all(|(us, count)| (3..=6).contains(&us) == (*count > 0))
        );
    }

    #[test]
    fn extreme_latencies_neither_stall_nor_overflow() {
        let mut random = Random::new(1);
        let fastest = Link {
            latency: Duration::ZERO..=Duration::ZERO,
            ..Link::default()
        };
        assert_eq!(fastest.draw(random.dice()), Fate::Once(MICROSECOND));
        let slowest = Link {
            latency: Duration::ZERO..=Duration::MAX,
            ..Link::default()
        };
        assert!(matches!(slowest.draw(random.dice()), Fate::Once(_)));
    }

    #[test]
    fn loss_and_duplicates_keep_latencies() {
        let plain = Link::default();
        let rough = Link {
            loss_per_million: 300_000,
            duplicate_per_million: 300_000,
            ..plain.clone()
        };
        let (mut random_plain, mut random_rough) = (Random::new(9), Random::new(9));
        for _ in 0..100 {
            let Fate::Once(expected) = plain.draw(random_plain.dice()) else {
                panic!("a plain link loses and duplicates nothing");
            };
            match rough.draw(random_rough.dice()) {
                Fate::Lost => {}
                Fate::Once(latency) | Fate::Twice(latency, _) => assert_eq!(latency, expected),
            }
        }
    }
}
