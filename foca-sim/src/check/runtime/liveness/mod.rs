//! The liveness mode: progress while faults and load last.
//!
//! After the random faults of the [`plan`], a majority of the members is healthy and fully
//! connected, and the others get permanent faults. Then those end too, and drills disturb the
//! established leader. The metadata load never stops.

mod drills;
mod outage;
mod permanent_faults;
mod progress;

use std::time::Duration;

use foca_core::Config;
use foca_sim_network::random::Dice;

use super::cluster::least_tolerance;
use super::history;
use super::load::Load;
use super::outcome::Outcome;
use super::plan::plan_with;
use super::run::{self, Run};
use super::staleness::Staleness;
use super::world::{World, draw};
use crate::check::{Feature, Plan, Selection};

/// The presets to draw from. `simple` is missing because it does not heal partitions.
const PRESETS: &[fn() -> Config] = &[Config::lan, Config::lan, Config::local, Config::wan];

/// The pause tolerances to draw from, in seconds.
const PAUSE_TOLERANCES: &[u64] = &[0, 0, 3, 3, 3, 10, 40, 120];

/// Features that most plans have, because the later phases depend on them.
const LIKELY: [Feature; 4] = [
    Feature::Broadcasts,
    Feature::Crashes,
    Feature::Cuts,
    Feature::Jumps,
];

/// Generates the plan for `seed`, with `preset` or a random one. Every fourth seed has neither
/// network faults nor pauses before its drills.
#[must_use]
pub fn plan(seed: u64, nodes_max: u16, selection: &Selection, preset: Option<Config>) -> Plan {
    let mut rng = Dice::new(seed).aside(u64::MAX - 1);
    let config = preset.unwrap_or_else(draw(&mut rng, PRESETS));
    let mut selection = selection.clone();
    // A large cluster under load costs as much as twenty small ones.
    if rng.below(3) > 0 {
        selection.without.insert(Feature::Crowds);
    }
    let mut plan = plan_with(config, seed, nodes_max, &selection);
    for feature in LIKELY {
        let is_supported = feature != Feature::Cuts || !seed.is_multiple_of(4);
        if rng.below(3) > 0 && is_supported && !selection.without.contains(&feature) {
            plan.features.insert(feature);
        }
    }
    plan
}

/// Runs a plan. Every eighth seed runs twice, to check that runs are reproducible.
#[must_use]
pub fn check(plan: &Plan) -> Outcome {
    run::check(plan, |plan| World::draw(plan, false), execute)
}

fn execute(run: &mut Run<'_>) {
    let plan = run.cluster.plan;
    // Each phase has its own RNG, so that shrinking the random faults does not change the rest.
    let rng = |phase: u64| Dice::new(plan.seed).aside(u64::MAX - 2 - phase);
    configure(run, &mut rng(0));
    history::live(run);
    run.inject_faults();
    run.workload.changes_roles = false;
    let healthy = permanent_faults::start(run, &mut rng(1));
    if !progress::expect_despite_faults(run, healthy) {
        return;
    }
    permanent_faults::end(run);
    // Drills start from a network without delayed datagrams.
    run.advance_to(run.calm_at() + plan.link.reordered_by);
    // Any restarts still pending are for processes that another fault already restarted.
    run.cluster.restarts_pending.clear();
    drills::run(run, &mut rng(2));
}

fn configure(run: &mut Run<'_>, rng: &mut Dice) {
    let cluster = &mut run.cluster;
    let tolerance = Duration::from_secs(draw(rng, PAUSE_TOLERANCES));
    cluster.pause_tolerance = tolerance.max(least_tolerance(cluster.plan));
    cluster.padding = draw(rng, &[0, 200]);
    cluster.resets_clocks = true;
    if cluster.plan.has(Feature::Broadcasts) {
        // At the low rate limit of the load, a large value would delay the next change for minutes.
        cluster.world.bulk = 0;
        cluster.load = Load::draw(rng, cluster.plan);
        cluster.note(format!("{:?}", cluster.load));
    }
    run.workload.staleness = Some(Staleness::new(cluster));
}
