//! The interface of checkers, their rules and violations.

use std::fmt;

use foca_core::Instant;

use super::cluster::Stage;
use super::trace::Happening;

macro_rules! rules {
    ($($(#[$doc:meta])* $variant:ident => $name:literal;)+) => {
        /// The rules, one for each checker.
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
    /// No running and reachable member is down once the cluster is calm.
    Accusation => "accusation";
    /// All views become exact.
    Views => "views";
    /// Outdated updates do not resurrect a dead member.
    Resurrection => "resurrection";
    /// The incarnation of a generation only grows.
    Incarnation => "incarnation";
    /// Events about a member come in a valid order.
    Alternation => "alternation";
    /// Bytes, queues and tables stay within their bounds.
    Bounds => "bounds";
    /// A member that received a goodbye does not report a failure.
    Goodbye => "goodbye";
    /// Equal seeds give equal runs.
    Replay => "replay";
    /// After a restart of all processes all views become exact.
    Restart => "restart";
    /// No member panics or spins.
    Panic => "panic";
}

/// A rule that was broken.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Violation {
    /// The rule.
    pub rule: Rule,
    /// When it was noticed.
    pub at: Instant,
    /// The expected state.
    pub expected: String,
    /// The actual state.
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

/// Checks one rule in a run.
pub(crate) trait Checker {
    /// Checks the next event.
    fn hear(&mut self, at: Instant, happening: &Happening) -> Result<(), Violation>;

    /// Checks the state of the cluster, at regular intervals.
    fn look(&mut self, stage: &Stage<'_>) -> Result<(), Violation> {
        let _ = stage;
        Ok(())
    }
}
