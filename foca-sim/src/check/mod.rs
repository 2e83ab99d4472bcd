//! Checks the rules of the protocol under random faults (swarm testing).
//!
//! A [`Plan`] is the cluster and the faults of a seed. [`check`] runs it and returns each broken [`Rule`]. [`shrink`]
//! looks for a shorter plan that breaks the same rule. `docs/SIMULATOR.md` lists the rules, `time_limits.rs` says how
//! long they wait. [`runtime`] runs such plans against the layers above the protocol.

mod act;
mod broadcasts;
mod checker;
mod checkers;
mod fault;
mod feature;
mod hostile;
mod identity;
mod insider;
mod ledger;
#[cfg(test)]
mod mutants;
mod mutation;
mod plan;
mod processes;
mod reached;
mod run;
pub mod runtime;
mod settings;
mod shrink;
mod stage;
mod subject;
mod time_limits;
mod views;
mod wire;

pub use broadcasts::{Numbered, Unordered};
pub use checker::{Rule, Violation};
pub use checkers::EventAccount;
pub use fault::{Fault, Group, Life, Narrow, Planned};
pub use feature::Feature;
pub use identity::Id;
pub use ledger::{Ledger, Process};
pub use mutation::{CheckedFoca, Mutate, Mutation, unmutated};
pub use plan::{CROWD_TIMES, NODES_MAX, NODES_MIN, Plan, Selection};
pub use reached::Reached;
pub use run::{Outcome, check, check_mutated, run};
pub use shrink::{Shrunk, shrink};
pub use time_limits::{departs_within, heals_within, settles_within};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thirty_seeds_break_no_rule() {
        for seed in 1_000..1_030 {
            let outcome = check(&Plan::new(seed, 12, &Selection::default()));
            assert_eq!(outcome.violations, [], "seed {seed}");
            assert!(outcome.healed_after.is_some(), "seed {seed}");
        }
    }
}
