//! The division of a group's shards among its open members (SHARD-2).

use std::collections::{BTreeMap, BTreeSet};

use foca_ring::Ring;

use crate::view::ring::ring_node;
use crate::{Addressable, MemberView};

/// This node's share of the shards.
#[derive(Default)]
pub(super) struct Division {
    /// The count and the members that `own` was computed for, each with whether it is this node.
    inputs: Option<(u32, Ring<bool>)>,
    own: BTreeSet<u32>,
}

impl Division {
    /// Divides `count` shards among `members`.
    pub(super) fn update<'a, I: Addressable + 'a>(
        &mut self,
        count: u32,
        members: impl Iterator<Item = &'a MemberView<I>>,
    ) {
        let ring = Ring::new(members.map(|member| (ring_node(member), member.is_me)));
        let inputs = (count, ring);
        if self.inputs.as_ref() == Some(&inputs) {
            return;
        }

        let owners = inputs.1.divide((0..count).map(|number| number.to_string()));
        let own = (0..).zip(owners).filter(|(_, owner)| *owner == Some(&true));
        self.own = own.map(|(number, _)| number).collect();
        self.inputs = Some(inputs);
    }

    pub(super) const fn own(&self) -> &BTreeSet<u32> {
        &self.own
    }
}

/// Returns the most common count, or the greatest of several. If the senior member's count ruled,
/// the last old replica of a deploy would get every shard.
pub(super) fn ruling_count(counts: impl Iterator<Item = u32>) -> Option<u32> {
    let mut votes = BTreeMap::<u32, usize>::new();
    for count in counts {
        *votes.entry(count).or_default() += 1;
    }
    let ruling = votes
        .into_iter()
        .max_by_key(|&(count, votes)| (votes, count));
    ruling.map(|(count, _)| count)
}
