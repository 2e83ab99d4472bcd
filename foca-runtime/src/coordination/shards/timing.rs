//! The durations of shards.

use std::time::Duration;

use foca_core::{Config, Instant};

/// Time after which a wait is reported, and a leave no longer waits for a guard.
pub const SHARD_RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// The shortest claim delay. A busy process can delay a claim that long on any network.
const CLAIM_DELAY_MIN: Duration = Duration::from_secs(1);

/// For each this many voters, renewals are 3/2 probe periods further apart. A member thus sends
/// about ten pings per period at most.
const VOTERS_PER_STEP: usize = 25;

/// The durations that follow the configuration and the number of voters (SHARD-5).
#[derive(Clone, Copy, Default)]
pub(super) struct Timing {
    /// The time in which a claim is assumed to reach all peers.
    pub(super) claim_delay: Duration,
    /// The length of a lease: a tolerated pause, one renewal interval, and time for retries.
    pub(super) lease: Duration,
    /// The age at which a response is renewed.
    pub(super) renewal_interval: Duration,
    /// Time after which further voters are pinged in place of a silent one.
    pub(super) retry_interval: Duration,
}

impl Timing {
    pub(super) fn update(&mut self, config: &Config, voters: usize) {
        let (period, tolerance) = (config.probe_period, config.pause_tolerance);
        let steps = voters.div_ceil(VOTERS_PER_STEP).max(1) as u32;

        // Gossip spreads at the pace of the probe period, which `wan` makes the longer one.
        self.claim_delay = CLAIM_DELAY_MIN.max(period).max(config.handover_delay / 2);

        // With short probe periods, the tolerated pause is most of the lease anyway.
        self.renewal_interval = (period * 3 / 2 * steps).max(tolerance / 6);
        self.retry_interval = period.max(tolerance / 8);

        // It never shrinks, because peers could not tell when a shorter lease begins to apply.
        let lease = tolerance + self.renewal_interval + period * 5 / 2;
        self.lease = self.lease.max(lease);
    }
}

/// Returns the time `by` before `at`, or else the earliest time.
pub(super) fn earlier(at: Instant, by: Duration) -> Instant {
    Instant::ZERO + at.duration_since(Instant::ZERO + by)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) const fn at(seconds: u64) -> Instant {
        Instant::from_micros(seconds * 1_000_000)
    }

    /// Returns a lease of 7 s and a claim delay of 1 s.
    pub(in super::super) fn lan() -> Timing {
        let mut timing = Timing::default();
        timing.update(&Config::lan(), 3);
        timing
    }

    /// Rule: SHARD-5
    #[test]
    fn lease_has_the_lengths_in_the_manual_and_never_shrinks() {
        let tolerant = Config::lan().with(|it| it.pause_tolerance = Duration::from_secs(30));
        for (config, voters, millis) in [
            (Config::lan(), 25, [7_000, 1_000]),
            (Config::lan(), 100, [11_500, 1_000]),
            (tolerant.unwrap(), 3, [37_500, 1_000]),
            (Config::fast(), 3, [3_750, 1_000]),
            (Config::local(), 3, [1_600, 1_000]),
            (Config::wan(), 3, [20_000, 5_000]),
        ] {
            let mut timing = Timing::default();
            timing.update(&config, voters);
            timing.update(&config, 1);
            assert_eq!(
                [timing.lease, timing.claim_delay].map(|it| it.as_millis()),
                millis
            );
        }
    }
}
