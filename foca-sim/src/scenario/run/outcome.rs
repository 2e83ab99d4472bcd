//! The result of a run.

use std::time::Duration;

use serde::Serialize;

use crate::NodeStats;
use crate::scenario::measure::{Detection, Newcomer, Tallies};

/// The measurements of one scenario run. The same scenario, system and seed always give the same
/// outcome.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Outcome {
    /// The seed of this run.
    pub seed: u64,
    /// Measured duration in seconds, excluding the warm-up.
    pub seconds: f64,
    /// Counts of false positives and identity changes.
    pub tallies: Tallies,
    /// Detection times of each crash or graceful leave.
    pub detections: Vec<Detection>,
    /// Convergence time: seconds until every member listed exactly the running members, or `None`
    /// if that never happened. It is measured from the final start or end of a fault, or from the
    /// start of the run if there are no faults.
    pub heal_seconds: Option<f64>,
    /// Like `heal_seconds`, but comparing only addresses and ignoring generations.
    pub listed_seconds: Option<f64>,
    /// Whether all views were converged at the end of the run.
    pub complete_at_end: bool,
    /// Mean datagrams sent per running member per second.
    pub messages_per_node_second: f64,
    /// Mean bytes sent per running member per second, excluding UDP and IP headers.
    pub bytes_per_node_second: f64,
    /// The state of the cluster over time.
    pub samples: Vec<Sample>,
    /// A hash of all datagrams, in hexadecimal.
    pub trace: String,
    /// Datagrams sent, including the warm-up.
    pub datagrams_sent: u64,
}

/// An [`Outcome`] with additional per-member statistics.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Counted {
    /// The cluster-wide measurements.
    pub outcome: Outcome,
    /// Traffic counters of the members running at the end, in index order. They count from process
    /// start, including the warm-up.
    pub members: Vec<NodeStats>,
    /// Join latency of the most recently started process.
    pub newcomer: Newcomer,
    /// Every occurrence of a fault, in order. Only for the `foca-sim` binary.
    #[doc(hidden)]
    pub faults: Vec<FaultSpan>,
    /// Like [`Outcome::heal_seconds`], but until views converged for the last time. `None` if they
    /// differ at the end. Only for the `foca-sim` binary.
    #[doc(hidden)]
    pub last_heal_seconds: Option<f64>,
}

/// One occurrence of a fault. Times are relative to the end of the warm-up.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[doc(hidden)]
pub struct FaultSpan {
    /// The fault's index in the scenario.
    pub fault: usize,
    /// Number of running members that it selected, or of members that it started.
    pub members: usize,
    /// When it started.
    pub start: Duration,
    /// When it was due to end, even if the run ended first. `None` if it has no duration.
    pub end: Option<Duration>,
}

/// A snapshot of the cluster, with its traffic since the previous sample.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Sample {
    /// Seconds since the end of the warm-up.
    pub at_seconds: f64,
    /// Fraction of ordered pairs of running members in which the first lists the current generation
    /// of the second, from 0 to 1.
    pub completeness: f64,
    /// Number of view entries for a stopped member or an outdated generation.
    pub wrong_entries: u64,
    /// Number of running members.
    pub running: u64,
    /// Number of false Down declarations so far.
    pub declarations_false: u64,
    /// Number of members that are currently wrongly listed as down.
    pub wrongly_down: u64,
    /// Datagrams sent per running member per second.
    pub messages_per_node_second: f64,
    /// Bytes sent per running member per second, excluding UDP and IP headers.
    pub bytes_per_node_second: f64,
}

/// The progress of a run.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// Completed fraction of the run, from 0 to 1.
    pub done: f64,
    /// The current cluster state. During the warm-up its rates are zero and its time is negative.
    pub sample: Sample,
}
