//! Runtime invariants and their violations.

use std::fmt;

use foca_core::Instant;

macro_rules! invariants {
    ($($(#[$doc:meta])* $variant:ident => $name:literal;)+) => {
        /// A guarantee of `foca-runtime` that `foca-sim check --runtime` verifies.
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
    /// No two processes lead as the same holder. The token of a process never falls, rises when its
    /// holder changes, and exceeds every token that it has reported as rejected.
    Fencing => "fencing";
    /// Ten seconds after views converge there is exactly one leader, all members agree on it, and a
    /// store that checks fencing tokens accepts its writes.
    Leader => "leader";
    /// Without network faults or pauses, two members never lead at once.
    Overlap => "overlap";
    /// A leader that was declared down does not regain leadership.
    Demotion => "demotion";
    /// A member that steps down goes behind every other candidate. The successor of a drained
    /// leader does not wait for the rate limit.
    Succession => "succession";
    /// A change of leader does not cause a running member to be reported as failed or restarted.
    Handover => "handover";
    /// After a restart of all processes, there is a leader when the applications first ask for one.
    FirstJob => "first-job";
    /// If the election requires a quorum, the minority side of a partition loses its leader.
    Quorum => "quorum";
    /// If joining members can reach each other but are briefly cut off from the cluster, they do
    /// not become ready as a separate cluster.
    Island => "island";
    /// Without network faults or pauses, a member that becomes ready has the metadata tags of all
    /// members that started ten seconds before it. If joining members together fetch over 400 kB
    /// from one of them, its tags arrive within three seconds instead.
    ReadyTags => "ready-tags";
    /// A member whose process is stalled fails its liveness check, whereas a member that is only
    /// partitioned passes the check.
    Liveness => "liveness";
    /// A member that is paused for less than the pause tolerance is not declared down.
    Pause => "pause";
    /// A member can join through an address that the seed does not advertise.
    SeedAlias => "seed-alias";
    /// Metadata tags arrive even over a network path that drops large datagrams.
    SmallMtu => "small-mtu";
    /// A member whose sends fail locally still detects a crash.
    SendErrors => "send-errors";
    /// If a member accepts an application event for sending and then leaves gracefully, the event
    /// still reaches all members.
    Flush => "flush";
    /// On a lossless network, no graceful leave is reported as a failure.
    Leave => "leave";
    /// A query is delivered to the application at most once.
    QueryOnce => "query-once";
    /// Applying the reported changes of the roster (the list of active and departed members) in
    /// order reproduces the roster. This also holds with any member filter.
    RosterReplay => "roster-replay";
    /// A failed member stays listed with its name and metadata tags until a member with that name
    /// joins or the application forgets the failed one.
    Retention => "retention";
    /// A departed member that the application has forgotten disappears from every member list once
    /// the network heals.
    Forget => "forget";
    /// Restarting a member does not reassign any key in the hash ring.
    Ring => "ring";
    /// A process receives each application event at most once.
    EventOnce => "event-once";
    /// After the faults end, every member lists exactly the running members, with their current
    /// tags.
    Views => "views";
    /// Runs with the same seed are identical.
    Replay => "replay";
    /// Nothing panics or busy-loops.
    Panic => "panic";
    /// A majority of healthy, fully connected members list each other, however long the other
    /// members' faults last.
    Core => "core";
    /// While those faults last, exactly one candidate leads without interruption, or at least one
    /// with a quorum of 1.
    Progress => "progress";
    /// Healthy members see each other's tag changes in time, even above the rate limit.
    Staleness => "staleness";
    /// A leader that keeps a quorum of over half is not interrupted by what happens to other members,
    /// or by its own metadata changes.
    Tenure => "tenure";
    /// A returning candidate does not replace the leader, and the oldest leads after a cold start.
    Seniority => "seniority";
    /// Without network faults or pauses, a member that has returned at another address is not
    /// reported as failed.
    Moved => "moved";
    /// While one member is faulty, the healthy ones send each other at most eight times as many
    /// datagrams as when the cluster is idle.
    Cost => "cost";
    /// On a healthy network, an accepted event reaches each running member, however many events
    /// preceded it. A member that started after earlier events may miss a late one whose sender is
    /// older by their clocks.
    EventDelivery => "event-delivery";
    /// A process that has evicted events receives none that the cluster had evicted before its
    /// start, if the sender is older by their clocks. This also holds if a relay's clock freezes.
    /// No process receives an event from before its start through a member that was stalled when
    /// the event was sent.
    EventReplay => "event-replay";
}

/// A violation of a runtime [`Invariant`].
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Violation {
    /// The violated invariant.
    pub invariant: Invariant,
    /// The virtual time at which the violation was detected.
    pub at: Instant,
    /// A description of the observed state.
    pub seen: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}: {}", self.invariant, self.at, self.seen)
    }
}
