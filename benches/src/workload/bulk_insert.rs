//! Workloads in which a new node adds all members at once.

use super::{MEMBERS_SHORT, Workload};
use crate::Implementation;
use crate::bench_node::{BenchNode, Mode};
use crate::identity::{Id, others};

/// Approximate total number of members that one batch of benchmark runs adds. It determines how
/// many fresh nodes are prepared per batch.
const MEMBERS_PER_BATCH: usize = 4_000;

/// A workload in which each run adds all members to a fresh node, which emits an event for each
/// member.
pub(super) struct Bulk<P> {
    implementation: Implementation,
    add_members: fn(&mut P, &[Id], u32),
    others: Vec<Id>,
    nodes: Vec<P>,
    /// Number of prepared nodes that benchmark runs have already used.
    used: usize,
}

impl<P: BenchNode> Bulk<P> {
    /// Creates a workload that adds members without gossiping them.
    pub(super) fn restore(implementation: Implementation, members: usize) -> Self {
        Self::new(implementation, members, P::restore)
    }

    /// Creates a workload that adds members and queues an update for each.
    pub(super) fn merge(implementation: Implementation, members: usize) -> Self {
        Self::new(implementation, members, P::merge)
    }

    fn new(
        implementation: Implementation,
        members: usize,
        add_members: fn(&mut P, &[Id], u32),
    ) -> Self {
        let count = (MEMBERS_PER_BATCH / members).max(1);
        let node = |_| P::new(implementation, members, Mode::Respond, MEMBERS_SHORT);
        Self {
            implementation,
            add_members,
            others: others(members),
            nodes: (0..count).map(node).collect(),
            used: 0,
        }
    }
}

impl<P: BenchNode> Workload for Bulk<P> {
    fn runs_left(&self) -> u64 {
        (self.nodes.len() - self.used) as u64
    }

    fn replenish(&mut self) {
        self.verify();
        *self = Self::new(self.implementation, self.others.len(), self.add_members);
    }

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            (self.add_members)(&mut self.nodes[self.used], &self.others, 0);
            self.used += 1;
        }
    }

    fn verify(&self) {
        for (index, node) in self.nodes.iter().enumerate() {
            let members = if index < self.used {
                self.others.len()
            } else {
                0
            };
            assert_eq!(node.members(), members);
            assert!(node.changes() >= members as u64);
        }
    }
}
