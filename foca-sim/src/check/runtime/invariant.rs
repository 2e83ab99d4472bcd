//! The invariants of the runtime.

use std::fmt;

use foca_core::Instant;

macro_rules! invariants {
    ($($(#[$doc:meta])* $variant:ident => $name:literal;)+) => {
        /// A guarantee of the runtime.
        #[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
        #[non_exhaustive]
        pub enum Invariant { $($(#[$doc])* $variant,)+ }

        impl fmt::Display for Invariant {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(match self { $(Self::$variant => $name,)+ })
            }
        }
    };
}

invariants! {
    /// A store never accepts two processes under one token.
    Fencing => "fencing";
    /// Ten seconds after views agree, exactly one candidate leads, all name it, and its writes are accepted.
    Leader => "leader";
    /// Without network faults or pauses, two members never lead at once.
    Overlap => "overlap";
    /// A leader that was declared down does not get the lead back, and an isolated follower does not unseat it.
    Demotion => "demotion";
    /// A change of leader is not reported as a failure or a restart.
    Handover => "handover";
    /// The first job after a start has a leader.
    FirstJob => "first-job";
    /// With a quorum, the minority side of a partition loses its leader.
    Quorum => "quorum";
    /// Newcomers do not become ready as a cluster of their own.
    Island => "island";
    /// A member that becomes ready has the tags of all established members.
    ReadyTags => "ready-tags";
    /// A stalled member is not live, and a partitioned one is.
    Liveness => "liveness";
    /// A seed is reachable at an address that it does not advertise.
    SeedAlias => "seed-alias";
    /// Tags arrive over a path that drops large datagrams.
    SmallMtu => "small-mtu";
    /// A member whose sends fail locally still detects a crash.
    SendErrors => "send-errors";
    /// An event that was accepted before a graceful leave reaches all members.
    Flush => "flush";
    /// On a lossless network, no graceful leave is reported as a failure.
    Leave => "leave";
    /// A query is read at most once.
    QueryOnce => "query-once";
    /// Replaying the changes of the roster, with any filter, yields the filtered roster.
    RosterReplay => "roster-replay";
    /// A failed member stays listed with its name and tags until that name returns or is forgotten.
    Retention => "retention";
    /// A forgotten member disappears on every running one once the network heals.
    Forget => "forget";
    /// A restart moves no key in the ring.
    Ring => "ring";
    /// A process receives an event at most once.
    EventOnce => "event-once";
    /// After the faults, all members list exactly the running ones, with their current tags.
    Views => "views";
    /// Equal seeds give equal runs.
    Replay => "replay";
    /// Nothing panics or spins.
    Panic => "panic";
}

/// An invariant that was violated.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Violation {
    /// The invariant.
    pub invariant: Invariant,
    /// When it was noticed.
    pub at: Instant,
    /// What was observed.
    pub seen: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}: {}", self.invariant, self.at, self.seen)
    }
}
