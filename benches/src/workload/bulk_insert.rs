//! A new node learns of all members at once.

use super::{MEMBERS_SHORT, Workload};
use crate::Make;
use crate::identity::{Id, others};
use crate::bench_node::{Duty, Peer};

/// Approximate number of members added by all nodes of one preparation.
const MEMBERS_PER_BATCH: usize = 4_000;

/// Adds all members at once. Each is reported to the application.
pub(super) struct Bulk<P> {
    make: Make,
    add_members: fn(&mut P, &[Id], u32),
    others: Vec<Id>,
    peers: Vec<P>,
    /// Nodes that know all members already.
    full: usize,
}

impl<P: Peer> Bulk<P> {
    /// Without passing them on.
    pub(super) fn restore(make: Make, members: usize) -> Self {
        Self::new(make, members, P::restore)
    }

    /// With pending updates about all of them.
    pub(super) fn merge(make: Make, members: usize) -> Self {
        Self::new(make, members, P::merge)
    }

    fn new(make: Make, members: usize, add_members: fn(&mut P, &[Id], u32)) -> Self {
        let nodes = (MEMBERS_PER_BATCH / members).max(1);
        let node = |_| P::new(make, members, Duty::Answer, MEMBERS_SHORT);
        Self {
            make,
            add_members,
            others: others(members),
            peers: (0..nodes).map(node).collect(),
            full: 0,
        }
    }
}

impl<P: Peer> Workload for Bulk<P> {
    fn runs_left(&self) -> u64 {
        (self.peers.len() - self.full) as u64
    }

    fn replenish(&mut self) {
        self.verify();
        *self = Self::new(self.make, self.others.len(), self.add_members);
    }

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            (self.add_members)(&mut self.peers[self.full], &self.others, 0);
            self.full += 1;
        }
    }

    fn verify(&self) {
        for (index, peer) in self.peers.iter().enumerate() {
            let members = if index < self.full {
                self.others.len()
            } else {
                0
            };
            assert_eq!(peer.members(), members);
            assert!(peer.changes() >= members as u64);
        }
    }
}
