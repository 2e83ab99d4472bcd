//! The checker trait, protocol rules and their violations.

use std::fmt;

use foca_core::Instant;

use super::cluster::Cluster;
use super::trace::TraceEvent;

macro_rules! rules {
    ($($(#[$doc:meta])* $variant:ident => $name:literal;)+) => {
        /// A protocol invariant that `foca-sim check` verifies.
        #[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
        pub enum Rule { $($(#[$doc])* $variant,)+ }

        impl fmt::Display for Rule {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$variant => $name,)+ })
            }
        }
    };
}

rules! {
    /// After the faults end, no running, reachable member is suspected or declared down.
    Accusation => "accusation";
    /// After the faults end, every member lists exactly the running members.
    Views => "views";
    /// Stale updates never bring a dead member back.
    Resurrection => "resurrection";
    /// A member's incarnation number never decreases while the member keeps the same generation.
    Incarnation => "incarnation";
    /// Events about a member arrive in a valid order and agree with the member table.
    Alternation => "alternation";
    /// Traffic, queues and member tables stay within their configured limits.
    Bounds => "bounds";
    /// A member that received a leave notice does not report the sender as failed.
    Goodbye => "goodbye";
    /// Runs with the same seed are identical.
    Replay => "replay";
    /// Membership views converge again after all processes restart at once.
    Restart => "restart";
    /// No member panics or busy-loops.
    Panic => "panic";
}

/// A violation of a protocol [`Rule`].
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Violation {
    /// The violated rule.
    pub rule: Rule,
    /// The virtual time at which the violation was detected.
    pub at: Instant,
    /// A description of the expected state.
    pub expected: String,
    /// A description of the observed state.
    pub seen: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            rule,
            at,
            expected,
            seen,
        } = self;
        write!(
            f,
            "{rule} at {at}\n  expected: {expected}\n  seen:     {seen}"
        )
    }
}

/// A checker that verifies one protocol invariant while a simulation runs.
pub(crate) trait Checker {
    /// Checks the next event of the trace.
    fn handle_event(&mut self, at: Instant, entry: &TraceEvent) -> Result<(), Violation>;

    /// Checks the current cluster state. Called at a fixed interval of virtual time.
    fn check_state(&mut self, cluster: &Cluster<'_>) -> Result<(), Violation> {
        let _ = cluster;
        Ok(())
    }
}
