//! Randomized fault-injection testing of the protocol (swarm testing).
//!
//! A [`Plan`] holds the cluster and faults generated from a seed. [`check`] runs it and reports
//! each violated [`Rule`], and [`shrink`](shrink()) searches for a smaller plan with the same
//! violation. [`runtime`] runs such plans against `foca-runtime`. The rules are listed in
//! this crate's `CHECKS.md`.

mod bad_datagrams;
mod broadcasts;
mod checker;
mod checkers;
mod cluster;
mod convergence;
mod coverage;
mod fault;
mod feature;
mod identity;
mod injector;
mod insider;
#[cfg(test)]
mod mutants;
mod mutation;
mod plan;
mod process_faults;
mod run;
pub mod runtime;
mod settings;
mod shrink;
mod time_limits;
mod trace;
mod traced_node;
mod wire;

pub use broadcasts::{Numbered, Unordered};
pub use checker::{Rule, Violation};
pub use checkers::EventAccount;
pub use coverage::Reached;
pub use fault::{Fault, Group, Life, Narrow, Planned};
pub use feature::Feature;
pub use identity::Id;
pub use mutation::{CheckedFoca, Mutate, Mutation, unmutated};
pub use plan::{CROWD_TIMES, NODES_MAX, NODES_MIN, Plan, Selection};
pub use run::{Outcome, check, check_mutated, run};
pub use shrink::{Shrunk, shrink, shrink_with};
pub use time_limits::{departs_within, heals_within, settles_within};
pub use trace::{Ledger, Process};

#[cfg(test)]
mod tests {
    use foca_core::Config;

    use super::*;

    /// Runs the plan of `check --fast --seed SEED --nodes NODES`.
    fn assert_fast_seed_passes(seed: u64, nodes: u16) {
        let selection = Selection {
            nodes: Some(nodes),
            ..Selection::default()
        };
        let plan = Plan::with_preset(seed, NODES_MAX, &selection, Some(Config::fast()));
        assert_eq!(run(&plan, &unmutated).violations, [], "seed {seed}");
    }

    #[test]
    fn thirty_seeds_of_the_fast_preset_violate_no_rule() {
        for seed in 2_000..2_030 {
            assert_fast_seed_passes(seed, 3 + seed as u16 % 20);
        }
    }

    /// Members that know only the seeds probe them so often that acks use up their rate limit.
    #[test]
    fn cluster_forms_through_rate_limited_seeds() {
        assert_fast_seed_passes(7_500_086, 147);
    }

    /// A member that speaks `Native` lists one that speaks `Foca2` as down, and no other does.
    #[test]
    fn member_learns_that_it_is_down_during_a_migration() {
        assert_fast_seed_passes(7_500_021, 65);
    }

    /// A member queues nine broadcasts at once, and sends each to several members.
    #[test]
    fn local_broadcasts_stay_within_the_rate_limit() {
        assert_fast_seed_passes(68_250_526, 39);
    }

    /// An insider has raised the generation to 458, and the member restarts at 0.
    #[test]
    fn member_renews_past_its_former_generation_on_foca2() {
        let selection = Selection {
            nodes: Some(3),
            ..Selection::default()
        };
        let plan = Plan::new(68_270_599, NODES_MAX, &selection);
        let outcome = run(&plan, &unmutated);
        assert_eq!(outcome.violations, []);
        assert!(outcome.healed_after > Some(heals_within(&plan.config, 3)));
    }

    #[test]
    fn thirty_seeds_violate_no_rule() {
        for seed in 1_000..1_030 {
            let outcome = check(&Plan::new(seed, 12, &Selection::default()));
            assert_eq!(outcome.violations, [], "seed {seed}");
            assert!(outcome.healed_after.is_some(), "seed {seed}");
        }
    }
}
