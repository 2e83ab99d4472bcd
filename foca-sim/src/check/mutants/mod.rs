//! Members that break one rule each, to show that its checker notices.
//!
//! Each runs under seeds until its rule is broken. The same seeds without the mutation break no rule.

mod coarse_clock;
mod events;
mod flood;
mod ignored_incarnation;
mod incarnation;
mod leave_as_failure;
mod member_limit;
mod no_failure_detection;
mod no_indirect_probe;
mod no_refutation;
mod nondeterminism;
mod restart;
mod resurrection;
mod wire;

use std::collections::BTreeSet;

use super::mutation::Mutate;
use super::{NODES_MIN, Plan, Rule, Selection, check_mutated, unmutated};

/// Largest number of seeds for a mutation.
const SEEDS: u64 = 40;

/// Largest number of members: enough for indirect probes and partitions.
const NODES: u16 = NODES_MIN + 5;

fn plan(seed: u64) -> Plan {
    Plan::new(seed, NODES, &Selection::default())
}

/// Asserts that some seed breaks `rule` because of the mutation: without it the same seed breaks no rule.
fn assert_caught(rule: Rule, mutate: &Mutate) {
    assert_caught_unlike(rule, mutate, &unmutated);
}

/// The same for a mutation of a behaviour that needs a trigger. `control` has the trigger and the correct behaviour.
fn assert_caught_unlike(rule: Rule, mutate: &Mutate, control: &Mutate) {
    let mut others = BTreeSet::new();
    for seed in 0..SEEDS {
        let outcome = check_mutated(&plan(seed), mutate);
        others.extend(outcome.violations.iter().map(|it| it.rule));
        if outcome.violations.iter().any(|it| it.rule == rule) {
            let control = check_mutated(&plan(seed), control);
            assert_eq!(control.violations, [], "without what is wrong, seed {seed}");
            return;
        }
    }
    panic!("{SEEDS} seeds did not break {rule}, but {others:?}");
}
