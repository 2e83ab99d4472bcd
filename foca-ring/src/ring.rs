//! Assignment of keys to nodes.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem;

use crate::RingNode;
use crate::cost::{cost, draw, hash};

/// An assignment of keys to nodes by weighted rendezvous hashing. Rings with the same nodes give a
/// key the same owners.
///
/// Each node carries a value of type `T`, such as its address. Two rings are equal if their
/// [`RingNode`]s are equal. That includes the generation, so restarting a node changes the ring.
#[derive(Clone, Debug)]
pub struct Ring<T> {
    /// The nodes of the ring, sorted by name.
    members: Vec<Member<T>>,
    zones: usize,
}

#[derive(Clone, Debug)]
struct Member<T> {
    /// The hash of the node's name.
    hash: u64,
    node: RingNode,
    value: T,
}

impl<T> Ring<T> {
    /// Creates a ring from nodes and their values.
    ///
    /// Among nodes with the same name, an active node beats a departed one, then the higher
    /// generation wins, then the last in `members`.
    pub fn new(members: impl IntoIterator<Item = (RingNode, T)>) -> Self {
        let member = |(node, value): (RingNode, T)| Member {
            hash: hash(node.name.as_bytes()),
            node,
            value,
        };
        let mut members: Vec<Member<T>> = members.into_iter().map(member).collect();
        members.sort_by(|Member { node: a, .. }, Member { node: b, .. }| {
            let by_name = a.name.cmp(&b.name);
            by_name.then_with(|| (!a.is_gone, a.process).cmp(&(!b.is_gone, b.process)))
        });
        members.dedup_by(|next, kept| {
            let is_same = next.node.name == kept.node.name;
            if is_same {
                mem::swap(next, kept);
            }
            is_same
        });
        let zones: BTreeSet<&str> = members
            .iter()
            .map(|member| member.node.zone.as_str())
            .collect();
        let zones = zones.len();
        Self { members, zones }
    }

    /// Returns up to `count` owners of a key, primary first, in different zones where possible.
    ///
    /// There are fewer if the ring has fewer nodes, or if an owner is [gone](RingNode::gone). The
    /// running time is proportional to `count` and to the number of nodes.
    pub fn owners(&self, key: impl AsRef<[u8]>, count: usize) -> Vec<&T> {
        let owners = self.present(key.as_ref(), count);
        owners.map(|owner| &owner.value).collect()
    }

    /// Returns the owners of a key that lack the data stored under it, because they did not own the
    /// key in the ring `before` or have restarted since.
    ///
    /// A node that has the data should send it to them.
    pub fn moved(&self, before: &Self, key: impl AsRef<[u8]>, count: usize) -> Vec<&T> {
        let key = key.as_ref();
        let had: Vec<_> = before.present(key, count).map(process).collect();
        let owners = self.present(key, count);
        let lacking = owners.filter(|owner| !had.contains(&process(owner)));
        lacking.map(|owner| &owner.value).collect()
    }

    fn present(&self, key: &[u8], count: usize) -> impl Iterator<Item = &Member<T>> {
        let owners = self.assigned(hash(key), count).into_iter();
        owners.filter(|owner| !owner.node.is_gone)
    }

    /// Returns the owners of a key, including departed nodes.
    fn assigned(&self, key: u64, count: usize) -> Vec<&Member<T>> {
        let mut owners: Vec<&Member<T>> = Vec::new();
        for taken in 0..count.min(self.members.len()) {
            let next = self.cheapest(key, |member| {
                let zone = &member.node.zone;
                let name = &member.node.name;
                if taken < self.zones {
                    owners.iter().all(|owner| owner.node.zone != *zone)
                } else {
                    owners.iter().all(|owner| owner.node.name != *name)
                }
            });
            owners.extend(next);
        }
        owners
    }

    /// Returns the eligible node with the lowest rendezvous hashing cost for a key.
    fn cheapest(&self, key: u64, is_eligible: impl Fn(&Member<T>) -> bool) -> Option<&Member<T>> {
        let mut least: Option<(f64, &Member<T>)> = None;
        for member in &self.members {
            let drawn = draw(member.hash, key);
            let weight = member.node.weight;
            let is_less = |cost: f64| least.is_none_or(|(least, _)| cost < least);
            // The draw is a lower bound on the cost, so most nodes need no logarithm.
            if is_less(drawn / weight) && is_eligible(member) {
                let cost = cost(drawn) / weight;
                if is_less(cost) {
                    least = Some((cost, member));
                }
            }
        }
        least.map(|(_, member)| member)
    }
}

/// Returns the name and generation that identify one run of a node.
fn process<T>(owner: &Member<T>) -> (&str, u64) {
    (&owner.node.name, owner.node.process)
}

/// Compares the nodes and ignores their values.
impl<T> PartialEq for Ring<T> {
    fn eq(&self, other: &Self) -> bool {
        let nodes = self.members.iter().map(|member| &member.node);
        nodes.eq(other.members.iter().map(|member| &member.node))
    }
}
