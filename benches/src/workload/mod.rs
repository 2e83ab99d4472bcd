//! Benchmark workloads, identical for every implementation.
//!
//! Each workload checks its output when it is created, and [`verify`](Workload::verify) checks
//! afterwards that every run did the full work.

mod bulk_insert;
mod envelope;
mod gossip;
mod new_updates;
mod request_response;
mod subscriber;

pub(crate) use envelope::{EnvelopeKind, EnvelopeWorkload, Operation};
pub use subscriber::WatchedNode;

use std::time::{Duration, Instant};

use crate::Implementation;
use crate::bench_node::{BenchNode, SendCounter, Traffic};
use crate::foca2_adapter::Published;
#[cfg(feature = "peers")]
use crate::kinship_adapter::Kinship;
use crate::ours::Ours;

/// Number of member records in a full datagram if incarnations are below 128, so that each record
/// takes ten bytes.
///
/// A few bytes of the datagram stay free, as is typical. If the datagram were exactly full, `foca`
/// 2.0.0 would stop scanning its queue of pending updates early.
const MEMBERS_SHORT: usize = 137;

/// Number of member records in a full datagram if incarnations are 128 or above, so that each
/// record takes eleven bytes.
const MEMBERS_LONG: usize = 125;

/// An incarnation that encodes to two bytes.
const INCARNATION_LONG: u32 = 200;

/// A single-node workload to benchmark.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Work {
    /// Responds to a `Ping` with an `Ack`, both without updates.
    Ping,
    /// Responds to a `Ping` that is full of updates (137), all of which the node already knows.
    KnownUpdates,
    /// Responds to a `Ping` that is full of new updates (125), while an update about every member
    /// is waiting to be gossiped.
    AppliedUpdates,
    /// Gossips full datagrams to three random peers, while an update about every member is waiting
    /// to be gossiped.
    GossipRound,
    /// Responds to a join request (`Announce`) with a list of members (`Feed`).
    Announce,
    /// Adds all members to a new node without gossiping them.
    Restore,
    /// Adds all members to a new node and queues an update for each.
    Merge,
}

impl Work {
    /// All workloads.
    pub const ALL: [Self; 7] = [
        Self::Ping,
        Self::KnownUpdates,
        Self::AppliedUpdates,
        Self::GossipRound,
        Self::Announce,
        Self::Restore,
        Self::Merge,
    ];

    /// Returns the workload's label in the report's tables.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ping => "`Ping` to `Ack`",
            Self::KnownUpdates => "`Ping` with 137 known updates to `Ack`",
            Self::AppliedUpdates => "`Ping` with 125 new updates to full `Ack`, backlog N",
            Self::GossipRound => "round of gossip, 3 datagrams, backlog N",
            Self::Announce => "`Announce` to `Feed`",
            Self::Restore => "restore N members",
            Self::Merge => "merge N members",
        }
    }

    /// Returns the benchmark group name used with `cargo bench`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ping => "ping",
            Self::KnownUpdates => "known-updates",
            Self::AppliedUpdates => "new-updates",
            Self::GossipRound => "gossip",
            Self::Announce => "announce",
            Self::Restore => "restore",
            Self::Merge => "merge",
        }
    }

    /// Returns the smallest cluster size that this workload supports.
    #[must_use]
    pub const fn members_min(self) -> usize {
        if matches!(self, Self::AppliedUpdates) {
            MEMBERS_LONG
        } else {
            2
        }
    }

    /// Sets up the workload on a node with `members` peers, which must be at least two.
    #[must_use]
    pub fn prepare(self, implementation: Implementation, members: usize) -> Box<dyn Workload> {
        match implementation {
            Implementation::Ours | Implementation::Foca2 => {
                self.prepare_node::<Ours>(implementation, members)
            }
            Implementation::Published => self.prepare_node::<Published>(implementation, members),
            #[cfg(feature = "peers")]
            Implementation::Kinship => self.prepare_node::<Kinship>(implementation, members),
        }
    }

    /// Returns whether the implementation supports this workload.
    #[must_use]
    pub fn is_supported_by(self, implementation: Implementation) -> bool {
        // `kinship-core` has no datagram that requests members, and does not gossip added members.
        Implementation::FOCA.contains(&implementation)
            || !matches!(self, Self::Announce | Self::Merge)
    }

    fn prepare_node<P: BenchNode + 'static>(
        self,
        implementation: Implementation,
        members: usize,
    ) -> Box<dyn Workload> {
        match self {
            Self::Ping => Box::new(request_response::ping::<P>(implementation, members)),
            Self::KnownUpdates => Box::new(request_response::known_updates::<P>(
                implementation,
                members,
            )),
            Self::AppliedUpdates => Box::new(new_updates::AppliedUpdates::<P>::new(
                implementation,
                members,
            )),
            Self::GossipRound => Box::new(gossip::GossipRound::<P>::new(implementation, members)),
            Self::Announce => Box::new(request_response::announce::<P>(implementation, members)),
            Self::Restore => Box::new(bulk_insert::Bulk::<P>::restore(implementation, members)),
            Self::Merge => Box::new(bulk_insert::Bulk::<P>::merge(implementation, members)),
        }
    }
}

/// A prepared, repeatable benchmark operation.
pub trait Workload {
    /// Returns how many runs remain before [`replenish`](Self::replenish) must be called.
    fn runs_left(&self) -> u64;

    /// Verifies the completed runs and prepares more.
    fn replenish(&mut self);

    /// Performs `runs` runs, which must not exceed [`runs_left`](Self::runs_left).
    fn run(&mut self, runs: u64);

    /// Checks that every run since the most recent preparation did the full work.
    ///
    /// # Panics
    ///
    /// Panics if a run did not.
    fn verify(&self);
}

/// Returns the time taken by `runs` runs, excluding any replenishing in between.
pub fn time(workload: &mut dyn Workload, mut runs: u64) -> Duration {
    let mut elapsed = Duration::ZERO;
    while runs > 0 {
        if workload.runs_left() == 0 {
            workload.replenish();
        }
        let now = runs.min(workload.runs_left());
        let start = Instant::now();
        workload.run(now);
        elapsed += start.elapsed();
        runs -= now;
    }
    elapsed
}

/// A check that every measured run sends as much traffic as the trial runs during setup did.
struct TrafficCheck {
    /// Traffic sent before the first measured run.
    before: Traffic,
    /// Expected traffic per run.
    each: Traffic,
    runs: u64,
}

impl TrafficCheck {
    /// Derives the expected traffic per run from `tries` trial runs, whose traffic is the
    /// difference between `sent` and `before`.
    fn new(before: Traffic, sent: &SendCounter, tries: u64) -> Self {
        let total = sent.total();
        Self {
            before: total,
            each: Traffic {
                datagrams: (total.datagrams - before.datagrams) / tries,
                bytes: (total.bytes - before.bytes) / tries,
            },
            runs: 0,
        }
    }

    fn verify(&self, sent: &SendCounter) {
        let expected = Traffic {
            datagrams: self.before.datagrams + self.runs * self.each.datagrams,
            bytes: self.before.bytes + self.runs * self.each.bytes,
        };
        assert_eq!(sent.total(), expected);
    }
}
