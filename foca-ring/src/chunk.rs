//! Chunks: groups of nodes that the clones of a ring share until one of them changes a node.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::RingNode;
use crate::rendezvous::hash;

/// A node with its value.
#[derive(Clone, Debug)]
pub(crate) struct Member<T> {
    /// The hash of the node's name.
    hash: u64,
    pub(crate) node: RingNode,
    pub(crate) value: T,
}

impl<T> Member<T> {
    pub(crate) fn new(node: RingNode, value: T) -> Self {
        Self {
            hash: hash(node.name.as_bytes()),
            node,
            value,
        }
    }
}

/// The values from which a node's cost for a key is computed in rendezvous hashing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CostInput {
    pub(crate) hash: u64,
    pub(crate) weight: f64,
}

/// A run of nodes that are adjacent in name order.
#[derive(Clone, Debug)]
pub(crate) struct Chunk<T> {
    members: Vec<Member<T>>,
    /// The name hash and weight of each node in `members`, copied into a dense array so that key
    /// lookups avoid most cache misses.
    cost_inputs: Vec<CostInput>,
    /// The index in `members` of one node from each zone.
    zone_samples: Vec<usize>,
}

impl<T> Chunk<T> {
    /// Creates a chunk from nodes that are sorted by name.
    pub(crate) fn new(members: Vec<Member<T>>) -> Self {
        let mut chunk = Self {
            members,
            cost_inputs: Vec::new(),
            zone_samples: Vec::new(),
        };
        chunk.reindex();
        chunk
    }

    pub(crate) fn members(&self) -> &[Member<T>] {
        &self.members
    }

    pub(crate) fn cost_inputs(&self) -> impl Iterator<Item = (&CostInput, &Member<T>)> {
        self.cost_inputs.iter().zip(&self.members)
    }

    /// Iterates over the distinct zones of the nodes.
    pub(crate) fn zones(&self) -> impl Iterator<Item = &str> {
        self.zone_samples
            .iter()
            .map(|index| self.members[*index].node.zone.as_str())
    }

    /// Returns the index of the node with this name, or else the index at which to insert it.
    pub(crate) fn search(&self, name: &str) -> Result<usize, usize> {
        self.members
            .binary_search_by(|member| member.node.name.as_str().cmp(name))
    }

    /// Changes the nodes, which must stay sorted by name.
    pub(crate) fn edit<R>(&mut self, change: impl FnOnce(&mut Vec<Member<T>>) -> R) -> R {
        let result = change(&mut self.members);
        self.reindex();
        result
    }

    fn reindex(&mut self) {
        let cost_input = |member: &Member<T>| CostInput {
            hash: member.hash,
            weight: member.node.weight,
        };
        self.cost_inputs = self.members.iter().map(cost_input).collect();
        let mut seen = BTreeSet::new();
        self.zone_samples = (0..self.members.len())
            .filter(|index| seen.insert(&self.members[*index].node.zone))
            .collect();
    }
}
