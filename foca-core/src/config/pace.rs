//! Current values of the settings that scale with the cluster size.

use core::time::Duration;

use crate::Config;
use crate::config::log10::log10_millionths;
use crate::config::size_scaling::scale;

/// Scaled settings are recomputed when the cluster size changes by more than `1 / DRIFT_PARTS`, so
/// that 100,000 joins cost only a few hundred recomputations.
const DRIFT_PARTS: usize = 64;

/// Current values of the settings that scale with the cluster size.
///
/// The size they are based on is exact below 64 members, and within 1/64 above that.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Pace {
    /// Number of active members, including this node, that the values were computed for.
    pub members: usize,
    /// Suspicion timeout: how long a suspected member has to refute. See
    /// [`Settings::suspicion`](crate::Settings).
    #[doc(alias = "suspicion timeout")]
    pub suspicion: Duration,
    /// How many times a membership update is sent before it is dropped.
    #[doc(alias = "retransmit multiplier")]
    pub transmissions: u8,
    /// Gossip interval while all pending updates fit in one datagram. `None` without
    /// `periodic_gossip`.
    pub gossip: Option<Duration>,
    /// Interval between anti-entropy rounds. `None` without `reconciliation`.
    #[doc(alias = "anti-entropy")]
    pub reconciliation: Option<Duration>,
}

impl Pace {
    /// Computes the scaled settings for a cluster of `members`, including this node.
    pub(crate) fn new(config: &Config, members: usize) -> Self {
        let gossip = config.periodic_gossip.map(|task| task.every);
        // Computed once, because small clusters get here on every membership change.
        let decades = log10_millionths(members);
        Self {
            members,
            suspicion: config.suspicion.at_decades(decades),
            transmissions: config.transmissions.at(members),
            gossip: gossip.map(|every| scale_interval(every, config.gossip_base_members, decades)),
            reconciliation: config.reconciliation.map(|pause| pause.at_decades(decades)),
        }
    }

    /// Recomputes the scaled settings if the cluster size has drifted far enough.
    pub(crate) fn update(&mut self, config: &Config, members: usize) {
        if members.abs_diff(self.members) > members.min(self.members) / DRIFT_PARTS {
            *self = Self::new(config, members);
        }
    }
}

/// Returns the gossip interval, which shrinks as the cluster grows, but not below a microsecond.
///
/// An update needs O(log n) gossip rounds to reach all members, so shortening the interval in
/// proportion keeps dissemination time roughly constant. The result is
/// `every · log10(base) / max(log10(base), decades)`, where `base` is the largest cluster size that
/// gossips at the interval `every`, and `decades` is log10 of the actual size, in millionths.
fn scale_interval(every: Duration, base: usize, decades: u32) -> Duration {
    let base_decades = log10_millionths(base);
    let decades = decades.max(base_decades).max(1);
    scale(every, base_decades, decades).max(Duration::from_micros(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rule: SCALE-4
    #[test]
    fn gossip_interval_shrinks_with_the_log_of_members() {
        let every = Duration::from_millis(200);
        let at = |members| scale_interval(every, 100, log10_millionths(members));
        assert_eq!([0, 1, 2, 50, 100].map(at), [every; 5]);
        assert_eq!(at(10_000), every / 2);
        assert_eq!(at(1_000_000), every / 3);
        for members in 1..1_000_000_usize {
            let before = at(members);
            let after = at(members + 1);
            assert!(before >= after, "{members}");
            let step = (before - after).as_secs_f64();
            assert!(step <= 0.1 / members as f64 + 1e-6, "{members}: {step}");
        }
        assert_eq!(scale_interval(every, usize::MAX, 6_000_000), every);
        assert_eq!(scale_interval(Duration::MAX, 2, 0), Duration::MAX);
    }

    /// Rule: SCALE-2
    #[test]
    fn pace_follows_the_size_within_a_sixty_fourth() {
        let config = Config::lan();
        let mut pace = Pace::new(&config, 1);
        let sizes = (1..5_000).chain((1..5_000).rev());
        for members in sizes {
            pace.update(&config, members);
            let drift = pace.members.abs_diff(members);
            assert!(drift <= members / DRIFT_PARTS, "{members}");
            assert!(members >= DRIFT_PARTS || drift == 0, "{members}");
            assert_eq!(pace, Pace::new(&config, pace.members));
        }
    }
}
