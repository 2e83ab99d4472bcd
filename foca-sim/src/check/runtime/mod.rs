//! Randomized fault-injection testing of `foca-runtime`: elections, readiness, graceful leave,
//! events, queries and the roster.
//!
//! Each process is a real driver with a name, tags and a small application. A run has three phases:
//! the faults of the [`plan()`], recovery, and a few *drills*. A drill injects scripted faults
//! into the recovered cluster, to test an [`Invariant`] that needs a known starting state.
//! [`liveness`] checks progress while faults and load last.

mod cluster;
mod devices;
mod faults;
mod fenced_store;
mod history;
mod host_clock;
mod invariant;
mod jobs;
mod lamport;
pub mod liveness;
mod load;
mod outcome;
mod plan;
mod process;
mod ready_tags;
mod roster;
mod run;
mod scripted_faults;
mod sent_events;
mod staleness;
mod tokens;
mod workload;
mod world;

pub use self::invariant::{Invariant, Violation};
pub use self::outcome::Outcome;
pub use self::plan::{NODES_MAX, plan, plan_with};
use self::world::World;
use super::shrink::minimize;
use super::{Plan, Selection};

/// Runs a plan. Every eighth seed runs twice, to check that runs are reproducible.
#[must_use]
pub fn check(plan: &Plan) -> Outcome {
    run::check(
        plan,
        |plan| World::draw(plan, true).with_devices(plan),
        scripted_faults::execute,
    )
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
