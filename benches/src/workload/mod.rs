//! The workloads: the same work for a node of each implementation.
//!
//! Every workload checks on creation that it does what its name says, and
//! [`verify`](Workload::verify) checks that all of it was done.

mod new_updates;
mod bulk_insert;
mod envelope;
mod request_response;
mod gossip;
mod subscriber;

pub(crate) use envelope::Enveloping;
pub use subscriber::WatchedNode;

use std::time::{Duration, Instant};

use crate::Make;
#[cfg(feature = "peers")]
use crate::kinship::Kinship;
use crate::ours::Ours;
use crate::bench_node::{Peer, Sent};
use crate::published::Published;

/// Members in a full datagram at incarnations below 128, with ten bytes each. A few bytes are left,
/// as usual; in a datagram that is full to the last byte the published crate would search less of
/// its backlog.
const MEMBERS_SHORT: usize = 137;

/// The same at incarnations from 128 on, with eleven bytes each.
const MEMBERS_LONG: usize = 125;

/// An incarnation that takes two bytes.
const INCARNATION_LONG: u32 = 200;

/// Kinds of work.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Work {
    /// A `Ping` without updates is answered by an `Ack` without updates.
    Ping,
    /// The same with 137 updates in the `Ping`, all of them known.
    KnownUpdates,
    /// The same with 125 updates, all of them new, while updates about every member are pending.
    AppliedUpdates,
    /// As many updates as fit are sent to three random members, while updates about every member
    /// are pending.
    GossipRound,
    /// An `Announce` is answered by a `Feed`.
    Announce,
    /// A new node adds all members without passing them on.
    Restore,
    /// A new node adds all members, with pending updates about them.
    Merge,
}

impl Work {
    /// All of them.
    pub const ALL: [Self; 7] = [
        Self::Ping,
        Self::KnownUpdates,
        Self::AppliedUpdates,
        Self::GossipRound,
        Self::Announce,
        Self::Restore,
        Self::Merge,
    ];

    /// Its name in the first column of a table.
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

    /// The name of its group on the command line of `cargo bench`.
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

    /// The smallest number of members for this work.
    #[must_use]
    pub const fn members_min(self) -> usize {
        if matches!(self, Self::AppliedUpdates) {
            MEMBERS_LONG
        } else {
            2
        }
    }

    /// Prepares a node that knows this many members, at least two.
    #[must_use]
    pub fn prepare(self, make: Make, members: usize) -> Box<dyn Workload> {
        match make {
            Make::Ours | Make::Foca2 => self.prepare_node::<Ours>(make, members),
            Make::Published => self.prepare_node::<Published>(make, members),
            #[cfg(feature = "peers")]
            Make::Kinship => self.prepare_node::<Kinship>(make, members),
        }
    }

    /// Whether the implementation can do this work.
    #[must_use]
    pub fn suits(self, make: Make) -> bool {
        // `kinship-core` has no datagram that asks for members, and does not pass on added lists.
        Make::FOCA.contains(&make) || !matches!(self, Self::Announce | Self::Merge)
    }

    fn prepare_node<P: Peer + 'static>(self, make: Make, members: usize) -> Box<dyn Workload> {
        match self {
            Self::Ping => Box::new(request_response::ping::<P>(make, members)),
            Self::KnownUpdates => Box::new(request_response::known_updates::<P>(make, members)),
            Self::AppliedUpdates => Box::new(new_updates::AppliedUpdates::<P>::new(make, members)),
            Self::GossipRound => Box::new(gossip::GossipRound::<P>::new(make, members)),
            Self::Announce => Box::new(request_response::announce::<P>(make, members)),
            Self::Restore => Box::new(bulk_insert::Bulk::<P>::restore(make, members)),
            Self::Merge => Box::new(bulk_insert::Bulk::<P>::merge(make, members)),
        }
    }
}

/// Work that can be repeated.
pub trait Workload {
    /// Number of runs until [`replenish`](Self::replenish) is needed.
    fn runs_left(&self) -> u64;

    /// Prepares further runs, and verifies the earlier ones.
    fn replenish(&mut self);

    /// Does the work this many times, at most [`runs_left`](Self::runs_left).
    fn run(&mut self, runs: u64);

    /// Checks that every run since the last preparation did all of the work.
    ///
    /// # Panics
    ///
    /// If one did not.
    fn verify(&self);
}

/// The time of this many runs, without the preparations in between.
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

/// Checks that every run sends as much as the first ones did.
struct Steady {
    /// Datagrams and bytes that were sent before the first run.
    before: [u64; 2],
    /// The same for each run.
    each: [u64; 2],
    runs: u64,
}

impl Steady {
    /// Everything sent since `before` came from this many `tries`.
    fn new(before: [u64; 2], sent: &Sent, tries: u64) -> Self {
        let [datagrams, bytes] = sent.total();
        Self {
            before: [datagrams, bytes],
            each: [(datagrams - before[0]) / tries, (bytes - before[1]) / tries],
            runs: 0,
        }
    }

    fn verify(&self, sent: &Sent) {
        let expected = [0, 1].map(|it| self.before[it] + self.runs * self.each[it]);
        assert_eq!(sent.total(), expected);
    }
}
