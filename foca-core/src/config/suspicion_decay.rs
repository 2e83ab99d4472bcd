//! The suspicion timeout, which shrinks as more members confirm the suspicion.

use core::time::Duration;

use crate::config::log10::log10_millionths;
use crate::config::size_scaling::scale;

/// Upper limit of `Decay::confirmations`. The wire format distinguishes 63 members that suspect the
/// same peer, and the first of them raises the suspicion instead of confirming it.
const CONFIRMATIONS_MAX: u8 = 62;

/// Parameters that shorten the suspicion timeout as more members confirm the suspicion (Lifeguard,
/// section IV-B).
///
/// With C confirmations the timeout is `max(Min, Max − (Max − Min) · log(C + 1) / log(K + 1))`. Min
/// is `Config::suspicion`, Max is `factor` times that, and K is `confirmations`. The first K
/// confirmations are gossiped. If fewer than K members could confirm, the timeout is Min.
///
/// Ignored on `Wire::Foca2`, which does not identify the accuser.
#[doc(alias = "suspicion timeout")]
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(deny_unknown_fields)
)]
pub struct Decay {
    /// Longest suspicion timeout, as a multiple of the shortest. At least 1; 6 in the Lifeguard
    /// paper and in memberlist.
    pub factor: u8,
    /// Number of other members that must confirm a suspicion for its timeout to reach the minimum.
    /// 1 to 62; 3 in the Lifeguard paper. memberlist uses its suspicion multiplier minus two, which
    /// is 2 by default.
    pub confirmations: u8,
}

impl Decay {
    /// The parameters of the Lifeguard paper.
    pub const PAPER: Self = Self {
        factor: 6,
        confirmations: 3,
    };

    pub(crate) fn is_valid(self) -> bool {
        self.factor >= 1 && (1..=CONFIRMATIONS_MAX).contains(&self.confirmations)
    }

    /// Returns the timeout of a suspicion that `confirmed` members have confirmed, out of
    /// `possible_confirmers` that could.
    pub(crate) fn time(
        self,
        shortest: Duration,
        confirmed: u32,
        possible_confirmers: usize,
    ) -> Duration {
        let confirmations = u32::from(self.confirmations);
        if confirmed >= confirmations || possible_confirmers < confirmations as usize {
            return shortest;
        }
        let log = |count: u32| log10_millionths(count as usize + 1);
        let more = shortest.saturating_mul(u32::from(self.factor) - 1);
        let reduction = scale(more, log(confirmed), log(confirmations).max(1));
        shortest.saturating_add(more.saturating_sub(reduction))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHORTEST: Duration = Duration::from_secs(10);

    /// Evaluates the Lifeguard timeout formula in floating point.
    fn published(decay: Decay, confirmed: u32) -> f64 {
        let min = 10.0;
        let max = 10.0 * f64::from(decay.factor);
        let share = f64::from(confirmed + 1).ln() / (f64::from(decay.confirmations) + 1.0).ln();
        (max - (max - min) * share).max(min)
    }

    /// Rule: SUS-9
    #[test]
    fn suspicion_shrinks_with_the_log_of_confirmations() {
        for factor in 1..=8 {
            for confirmations in 1..=8 {
                let decay = Decay {
                    factor,
                    confirmations,
                };
                for confirmed in 0..=10 {
                    let ours = decay.time(SHORTEST, confirmed, 100).as_secs_f64();
                    let theirs = published(decay, confirmed);
                    assert!((ours - theirs).abs() < 1e-3, "{decay:?}: {ours} {theirs}");
                }
            }
        }
    }

    /// Rule: SUS-9
    #[test]
    fn suspicion_is_shortest_if_too_few_can_confirm() {
        let time = |possible_confirmers| Decay::PAPER.time(SHORTEST, 0, possible_confirmers);
        assert_eq!([time(0), time(2)], [SHORTEST; 2]);
        assert_eq!(time(3), SHORTEST * 6);
        let longest = Decay::PAPER.time(Duration::MAX, 0, 3);
        assert_eq!(longest, Duration::MAX);
    }

    #[test]
    fn confirmations_are_bounded_by_the_wire_format() {
        let valid = |factor, confirmations| {
            let decay = Decay {
                factor,
                confirmations,
            };
            decay.is_valid()
        };
        assert!(valid(1, 1) && valid(255, 62));
        assert!(!valid(0, 1) && !valid(1, 0) && !valid(1, 63));
        assert!(Decay::PAPER.is_valid());
    }
}
