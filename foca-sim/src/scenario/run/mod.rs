//! Scenario execution.

mod cluster;
mod effect;
mod faults;
mod outcome;
mod queue;
mod runner;
mod seeds;
mod select;
mod traffic;

pub use outcome::{Counted, FaultSpan, Outcome, Progress, Sample};
pub use runner::{System, run, run_agents, run_agents_with_tags, run_counted, run_members};
