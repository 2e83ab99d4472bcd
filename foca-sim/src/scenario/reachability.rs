//! Reachability between members under the active network faults.

use std::collections::{BTreeMap, BTreeSet};

/// The active one-way cuts, partitions and isolations, keyed by the ID of the fault occurrence that
/// caused each.
#[derive(Clone, Debug, Default)]
pub(super) struct Reachability {
    barriers: BTreeMap<u64, Barrier>,
}

#[derive(Clone, Debug)]
pub(super) enum Barrier {
    /// The partition of each member, by index. Members that joined later are in partition 0.
    Parts(Vec<u32>),
    /// A one-way cut: the first set cannot send to the second.
    Cut(BTreeSet<usize>, BTreeSet<usize>),
}

impl Reachability {
    pub(super) fn insert(&mut self, token: u64, barrier: Barrier) {
        self.barriers.insert(token, barrier);
    }

    pub(super) fn remove(&mut self, token: u64) {
        self.barriers.remove(&token);
    }

    pub(super) fn is_open(&self) -> bool {
        self.barriers.is_empty()
    }

    /// Returns whether datagrams from `from` to `to` are dropped.
    pub(super) fn blocks(&self, from: usize, to: usize) -> bool {
        self.barriers.values().any(|barrier| match barrier {
            Barrier::Parts(parts) => {
                let part = |n: usize| parts.get(n).copied().unwrap_or(0);
                part(from) != part(to)
            }
            Barrier::Cut(senders, receivers) => senders.contains(&from) && receivers.contains(&to),
        })
    }

    /// Returns whether two members can reach each other in both directions.
    pub(super) fn is_connected(&self, one: usize, other: usize) -> bool {
        !self.blocks(one, other) && !self.blocks(other, one)
    }
}
