//! Mutation tests for the invariant checkers: each test injects a bug that violates one rule, and
//! that rule's checker must detect the bug.
//!
//! A test tries RNG seeds until the rule is violated, then verifies that the same seed passes
//! without the bug.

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

/// Maximum number of RNG seeds that a test tries in order to expose an injected bug.
const SEEDS: u64 = 40;

/// Maximum cluster size, large enough for indirect probes and partitions.
const NODES: u16 = NODES_MIN + 5;

fn plan(seed: u64) -> Plan {
    Plan::new(seed, NODES, &Selection::default())
}

/// Asserts that some seed violates `rule` with the mutation and passes without it.
fn assert_caught(rule: Rule, mutate: &Mutate) {
    assert_caught_with_control(rule, mutate, &unmutated);
}

/// Like `assert_caught`, for a bug that only shows under an injected condition, such as lost acks.
/// The mutation `control` injects that condition without the bug, and must pass.
fn assert_caught_with_control(rule: Rule, mutate: &Mutate, control: &Mutate) {
    let mut others = BTreeSet::new();
    for seed in 0..SEEDS {
        let outcome = check_mutated(&plan(seed), mutate);
        others.extend(outcome.violations.iter().map(|violation| violation.rule));
        if outcome
            .violations
            .iter()
            .any(|violation| violation.rule == rule)
        {
            let control = check_mutated(&plan(seed), control);
            assert_eq!(
                control.violations,
                [],
                "seed {seed} fails without the mutation"
            );
            return;
        }
    }
    panic!("none of {SEEDS} seeds violated {rule}; violated: {others:?}");
}
