//! Randomized fault-injection testing of `foca-runtime`: elections, readiness, graceful leave,
//! events, queries and the roster.
//!
//! Each process is a real driver with a name, tags and a small application. A run has three phases:
//! the faults of the [`plan`], recovery, and a few *drills*. A drill injects one scripted fault
//! into the recovered cluster, to test an [`Invariant`] that needs a known starting state.
//! [`liveness`] checks progress while faults and load last.

mod cluster;
mod faults;
mod fenced_store;
mod invariant;
pub mod liveness;
mod load;
mod process;
mod roster;
mod run;
mod scripted_faults;
mod staleness;
mod workload;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use foca_core::{Config, Instant};
use foca_sim_network::random::Dice;

pub use self::invariant::{Invariant, Violation};
use self::run::Run;
use super::shrink::minimize;
use super::{Feature, Plan, Selection};

/// Default maximum cluster size without [`Feature::Crowds`].
pub const NODES_MAX: u16 = 9;

/// Maximum delay of a reordered datagram, in probe periods.
const DELAY_PERIODS_MAX: u32 = 60;

/// The test features that may be enabled in runs with a reliable network: membership churn and
/// clock skew.
const RELIABLE: [Feature; 6] = [
    Feature::Crashes,
    Feature::Restarts,
    Feature::Leaves,
    Feature::Moves,
    Feature::Jumps,
    Feature::Crowds,
];

/// The test features that make a run unreliable: network faults and pauses. A runtime check uses
/// only these features and those in `RELIABLE`; the rest are for protocol checks.
const UNRELIABLE: [Feature; 11] = [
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

/// The result of one runtime check.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Outcome {
    /// The first violation of each invariant.
    pub violations: Vec<Violation>,
    /// A hash of all datagrams sent and delivered.
    pub trace_hash: u64,
    /// A timestamped log of process starts and exits, leader changes, drills and membership
    /// changes.
    pub log: Vec<(Instant, String)>,
    /// A hash of the [`log`](Self::log).
    pub log_hash: u64,
    /// Total number of datagrams sent.
    pub datagrams: u64,
    /// The length of the run in virtual time.
    pub virtual_time: Duration,
    /// How long the minority side of a partition kept its leader. `None` unless the run tested such
    /// a partition with an election that requires a quorum.
    pub minority_led_for: Option<Duration>,
}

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
    plan
}

/// Runs a plan. Every eighth seed runs twice, to check that runs are reproducible.
#[must_use]
pub fn check(plan: &Plan) -> Outcome {
    check_with(plan, |run| run.execute())
}

fn check_with(plan: &Plan, execute: fn(&mut Run<'_>)) -> Outcome {
    let mut outcome = run(plan, execute);
    if plan.seed % 8 == 1 && run(plan, execute) != outcome {
        outcome.violations.push(Violation {
            invariant: Invariant::Replay,
            at: Instant::ZERO,
            seen: "a second run of the plan differs".to_owned(),
        });
    }
    outcome
}

/// Searches for a smaller plan that still violates `invariant`, like [`shrink`](super::shrink()).
/// Returns `None` if the original plan does not violate it.
#[must_use]
pub fn shrink(
    seed: u64,
    nodes_max: u16,
    selection: &Selection,
    invariant: Invariant,
) -> Option<(Selection, Violation)> {
    let plan_of = |selection: &Selection| plan(seed, nodes_max, selection);
    shrink_with(&plan_of, check, selection, invariant)
}

/// Like [`shrink`], but for the plans that `plan_of` generates and `check` runs.
#[must_use]
pub fn shrink_with(
    plan_of: &dyn Fn(&Selection) -> Plan,
    check: fn(&Plan) -> Outcome,
    selection: &Selection,
    invariant: Invariant,
) -> Option<(Selection, Violation)> {
    let (selection, violation, _) = minimize(selection, plan_of, &mut |_, plan| {
        let mut violations = check(plan).violations.into_iter();
        violations.find(|violation| violation.invariant == invariant)
    })?;
    Some((selection, violation))
}

fn run(plan: &Plan, execute: fn(&mut Run<'_>)) -> Outcome {
    let mut run = Run::new(plan);
    if let Err(payload) = catch_unwind(AssertUnwindSafe(|| execute(&mut run))) {
        let message = payload
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| payload.downcast_ref::<&str>().copied());
        let message = message.unwrap_or("a panic without a message").to_owned();
        run.cluster.violate(Invariant::Panic, message);
    }
    run.into_outcome()
}
