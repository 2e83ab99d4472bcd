//! Link model: latency, jitter, loss, duplication and reordering.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::burst_loss::Bursts;
use crate::random::Dice;

/// Latency and fault model of the path between two machines.
///
/// Fields may be added in the future, so construct this struct with `..Link::default()`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Link {
    /// Range of the one-way latency, sampled uniformly in whole microseconds.
    ///
    /// The latency is at least one microsecond, the clock's resolution, so that an exchange of
    /// datagrams always advances time. A wide range reorders datagrams.
    pub latency: RangeInclusive<Duration>,
    /// Mean of an exponentially distributed delay added to the latency. Models the long tail caused
    /// by busy routers.
    pub jitter_mean: Duration,
    /// Rate of independent loss, in parts per million. At 1,000,000 or more every datagram is lost.
    pub loss_per_million: u32,
    /// Bursty loss, applied in addition to independent loss.
    pub bursts: Option<Bursts>,
    /// Duplication rate of datagrams that are not lost, in parts per million. Each copy has its own
    /// latency. At 1,000,000 or more every datagram is duplicated.
    pub duplicate_per_million: u32,
    /// Fraction of datagrams (including duplicates) that are delayed by `reordered_by`, in parts
    /// per million. The delay lets later datagrams overtake them.
    pub reordered_per_million: u32,
    /// Extra delay of a reordered datagram.
    pub reordered_by: Duration,
    /// Number of routers on the path. A datagram is delivered only if its sender's
    /// [`Access::ttl`](crate::Access::ttl) is greater than this number.
    pub hops: u8,
}

impl Default for Link {
    /// Returns an ideal LAN: 0.5 to 2 ms of latency, no loss, no duplication and no routers.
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

/// Whether a datagram is lost, delivered once or duplicated, with the latency of each copy.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Delivery {
    Lost,
    Once(Duration),
    Twice(Duration, Duration),
}

impl Link {
    /// Randomly decides whether one datagram is lost or duplicated, and the latency of each copy.
    ///
    /// Latencies come from separate random streams, so for a given seed they stay the same when the
    /// loss or duplication rate changes.
    pub(crate) fn draw(&self, dice: Dice) -> Delivery {
        let mut loss_dice = dice;
        if loss_dice.happens(self.loss_per_million) {
            return Delivery::Lost;
        }
        let first = self.draw_latency(dice.aside(FIRST_COPY_STREAM));
        if loss_dice.happens(self.duplicate_per_million) {
            Delivery::Twice(first, self.draw_latency(dice.aside(SECOND_COPY_STREAM)))
        } else {
            Delivery::Once(first)
        }
    }

    /// Panics if the latency range is empty.
    pub(crate) fn assert_valid(&self) {
        assert!(
            !self.latency.is_empty(),
            "latency range is empty: {:?}",
            self.latency
        );
    }

    fn draw_latency(&self, mut dice: Dice) -> Duration {
        let [min_us, max_us] = [self.latency.start(), self.latency.end()].map(as_micros);
        let span_us = max_us.saturating_sub(min_us).saturating_add(1);
        let plain = Duration::from_micros((min_us + dice.below(span_us)).max(1));
        let reorder_delay = if dice.happens(self.reordered_per_million) {
            self.reordered_by
        } else {
            Duration::ZERO
        };
        let jitter = match self.jitter_mean {
            Duration::ZERO => Duration::ZERO,
            mean => dice.exponential(mean),
        };
        plain.saturating_add(reorder_delay).saturating_add(jitter)
    }
}

fn as_micros(duration: &Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

const FIRST_COPY_STREAM: u64 = 1;
const SECOND_COPY_STREAM: u64 = 2;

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
        assert_eq!(fastest.draw(random.dice()), Delivery::Once(MICROSECOND));
        let slowest = Link {
            latency: Duration::ZERO..=Duration::MAX,
            ..Link::default()
        };
        assert!(matches!(slowest.draw(random.dice()), Delivery::Once(_)));
    }

    #[test]
    fn loss_and_duplicates_keep_latencies() {
        let plain = Link::default();
        let rough = Link {
            loss_per_million: 300_000,
            duplicate_per_million: 300_000,
            ..plain.clone()
        };
        let mut random_plain = Random::new(9);
        let mut random_rough = Random::new(9);
        for _ in 0..100 {
            let Delivery::Once(expected) = plain.draw(random_plain.dice()) else {
                panic!("the default link must deliver exactly once");
            };
            match rough.draw(random_rough.dice()) {
                Delivery::Lost => {}
                Delivery::Once(latency) | Delivery::Twice(latency, _) => {
                    assert_eq!(latency, expected)
                }
            }
        }
    }
}
