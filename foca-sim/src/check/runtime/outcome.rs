//! The result of a runtime check.

use std::time::Duration;

use foca_core::Instant;

use super::invariant::Violation;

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
    /// The dimensions of the simulated deployment and its drills, and whether this run had each.
    pub coverage: Vec<(&'static str, bool)>,
}
