//! Metadata load above the rate limit.

use std::num::NonZeroU32;
use std::ops::Range;
use std::time::Duration;

use foca_runtime::metadata::MetaSettings;
use foca_sim_network::random::Dice;

use crate::check::Plan;

/// An upper limit on what the rate limit charges for a change besides the padding: the other tags,
/// the election record and a fixed overhead.
const CHANGE_BYTES: usize = 375;

/// How many times the limit on changes the limit on responses must be.
const RESPONSES_PER_CHANGE: u32 = 8;

/// The members that change their tags at every tick, and the rate limit of all members.
#[derive(Debug, Default)]
pub(super) struct Load {
    pub(super) writers: Range<u16>,
    /// Extra bytes in the tags of each writer.
    padding: usize,
    pub(super) settings: MetaSettings,
}

impl Load {
    /// Draws a load of one writer with a large value, or of all members with smaller ones.
    pub(super) fn draw(rng: &mut Dice, plan: &Plan) -> Self {
        // A low limit causes the delays of a large cluster with little traffic.
        let per_period = if rng.below(16) == 0 { 16_384 } else { 1_024 };
        let rate = per_period * 1_000 / plan.config.probe_period.as_millis() as u32;
        let mut settings = MetaSettings::default();
        settings.spread_bytes_per_second = NonZeroU32::new(rate).expect("not zero");
        // Keep the ratio of the defaults, or a member that relays for others drops their requests.
        let responses = NonZeroU32::new(rate * RESPONSES_PER_CHANGE).expect("not zero");
        settings.answers_bytes_per_second = settings.answers_bytes_per_second.max(responses);
        let writer = rng.below(plan.nodes.into()) as u16;
        let (writers, percent) = match rng.below(2) {
            0 => (writer..writer + 1, 60),
            _ => (0..plan.nodes, 30),
        };
        let padding = per_period as usize * percent / 100;
        Self {
            writers,
            padding,
            settings,
        }
    }

    pub(super) fn padding(&self, host: u16) -> usize {
        if self.writers.contains(&host) {
            self.padding
        } else {
            0
        }
    }

    /// Returns the longest time for which the rate limit may delay a change among `nodes` members,
    /// if the value has `padding` bytes of padding. `docs/METADATA.md` gives the formula.
    pub(super) fn delay_max(&self, nodes: u16, padding: usize) -> Duration {
        let round = usize::from(nodes) * (padding + CHANGE_BYTES);
        Duration::from_secs(round as u64) / self.settings.spread_bytes_per_second.get()
    }
}

#[cfg(test)]
mod tests {
    use foca_core::Config;

    use super::*;
    use crate::check::Selection;
    use crate::check::runtime::plan::plan_with;

    #[test]
    fn response_limit_keeps_at_least_its_default_ratio() {
        let ratio = |settings: &MetaSettings| {
            settings.answers_bytes_per_second.get() / settings.spread_bytes_per_second.get()
        };
        let plan = plan_with(Config::fast(), 7_300_083, 7, &Selection::default());
        let mut rng = Dice::new(plan.seed);
        let ratios = (0..100).map(|_| ratio(&Load::draw(&mut rng, &plan).settings));
        assert_eq!(ratios.min(), Some(ratio(&MetaSettings::default())));
    }
}
