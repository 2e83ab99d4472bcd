//! Generation of the plans for runtime checks.

use std::time::Duration;

use foca_core::Config;
use foca_sim_network::random::Dice;

use crate::Link;
use crate::check::{Feature, Plan, Selection};

/// The runtime's default join timeout.
pub(super) const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Default maximum cluster size without [`Feature::Crowds`].
pub const NODES_MAX: u16 = 9;

/// Maximum delay of a reordered datagram, in probe periods.
const DELAY_PERIODS_MAX: u32 = 60;

/// The test features that may be enabled in runs with a reliable network: membership churn,
/// clock skew and distance.
const RELIABLE: [Feature; 7] = [
    Feature::Crashes,
    Feature::Restarts,
    Feature::Leaves,
    Feature::Moves,
    Feature::Jumps,
    Feature::Regions,
    Feature::Crowds,
];

/// The test features that make a run unreliable: network faults and pauses. A runtime check uses
/// only these features and those in `RELIABLE`; the rest are for protocol checks.
pub(super) const UNRELIABLE: [Feature; 11] = [
    Feature::Loss,
    Feature::Bursts,
    Feature::Duplicates,
    Feature::Reordering,
    Feature::Pauses,
    Feature::Blocks,
    Feature::Slowness,
    Feature::Cuts,
    Feature::Partitions,
    Feature::Isolation,
    Feature::Narrowness,
];

/// Generates the plan for `seed`, using the `lan` preset. Every fourth seed has neither network
/// faults nor pauses.
#[must_use]
pub fn plan(seed: u64, nodes_max: u16, selection: &Selection) -> Plan {
    plan_with(Config::lan(), seed, nodes_max, selection)
}

/// Like [`plan`], but uses `config`.
#[must_use]
pub fn plan_with(config: Config, seed: u64, nodes_max: u16, selection: &Selection) -> Plan {
    let delay_max = config.probe_period * DELAY_PERIODS_MAX;
    let is_reliable = seed.is_multiple_of(4);
    let unsupported = Feature::ALL
        .iter()
        .map(|(feature, _)| *feature)
        .filter(|feature| !RELIABLE.contains(feature))
        .filter(|feature| is_reliable || !UNRELIABLE.contains(feature));
    let mut selection = selection.clone();
    selection.without.extend(unsupported);
    let mut plan = Plan::with_config(seed, nodes_max, &selection, |_, _, _| config);
    if plan.has(Feature::Reordering) {
        plan.link.reordered_by = delay_max * (1 + Dice::new(seed).below(100) as u32) / 100;
    }
    // Half of the runs are at the limit, where faults are most likely.
    let round_trip = round_trip_max(&plan.config);
    let percent = Dice::new(seed).aside(1).below(200).min(100) as u32;
    plan.between_regions =
        (round_trip * percent / 200).saturating_sub(*Link::default().latency.end());
    plan
}

/// Returns the round-trip limit for elections that `docs/OPERATING.md` gives a preset.
pub(super) fn round_trip_max(config: &Config) -> Duration {
    Duration::from_millis(if config.probe_period.as_secs() == 0 {
        40
    } else {
        250
    })
}
