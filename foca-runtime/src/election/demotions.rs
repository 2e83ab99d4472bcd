//! The peers that this node asks to go to the back of the line of succession.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use foca_core::Instant;

use crate::Addressable;
use crate::election::down_peers::DownPeer;
use crate::election::member_key::MemberKey;
use crate::election::ranking::{Position, Records};
use crate::election::record::DEMOTIONS_MAX;

/// Number of members, from the front of the line of succession, that demote a peer returning from a
/// partition. Kept small because each demotion is gossiped to the whole cluster.
const WITNESSES: usize = 3;

/// How long a node that was probably on the minority side of a partition waits for returning peers
/// to demote it. If none does, it assumes that they had failed and demotes them.
const MINORITY_WAIT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Demotions {
    /// The active peers that this node is demoting, and the election rank that each must give up.
    ranks: BTreeMap<MemberKey, u64>,
    /// Peers to demote at the given time, unless this node is demoted first.
    deferred: VecDeque<(Instant, Position)>,
}

impl Demotions {
    pub(crate) fn insert(&mut self, addr: MemberKey, rank: u64) {
        self.ranks.insert(addr, rank);
    }

    pub(crate) fn contains(&self, addr: MemberKey) -> bool {
        self.ranks.contains_key(&addr)
    }

    /// Ends the demotion of a peer once it has a greater rank, or has departed (`None`).
    pub(crate) fn on_rank(&mut self, addr: MemberKey, rank: Option<u64>) {
        if rank.is_none() || self.ranks.get(&addr).copied() < rank {
            self.ranks.remove(&addr);
        }
    }

    /// Handles a peer that is active again after being declared down, in an election without a
    /// quorum.
    ///
    /// The peer may never learn that it was down, because refuting an earlier suspicion also
    /// revives it. The members that stayed connected therefore demote it explicitly.
    pub(crate) fn on_return<I: Addressable>(
        &mut self,
        now: Instant,
        addr: MemberKey,
        peer: &DownPeer,
        records: &Records<I>,
    ) {
        let Some(rank) = peer.rank.filter(|_| !peer.was_isolated) else {
            return;
        };
        let seniors = records.iter().filter(|(position, _)| {
            *position < records.own_position
                && position.addr != addr
                && !self.contains(position.addr)
        });
        if peer.was_in_minority() {
            let due = now + MINORITY_WAIT;
            self.deferred.push_back((due, Position::new(rank, addr)));
        } else if seniors.count() < WITNESSES {
            self.insert(addr, rank);
        }
    }

    /// Starts the deferred demotions that are due. Returns whether there were any.
    pub(crate) fn handle_timeout<I>(&mut self, now: Instant, records: &Records<I>) -> bool {
        let mut has_changed = false;
        while let Some((at, position)) = self.deferred.front().copied()
            && at <= now
        {
            self.deferred.pop_front();
            let peer = records.peers.get(&position.addr);
            if peer.is_some_and(|peer| peer.rank == position.rank)
                && position < records.own_position
            {
                self.insert(position.addr, position.rank);
                has_changed = true;
            }
        }
        has_changed
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.deferred.front().map(|(at, _)| *at)
    }

    /// Returns the demotions for this node's election record, lowest rank first, up to a limit.
    pub(crate) fn list<I>(&self, records: &Records<I>) -> Vec<(MemberKey, u64)> {
        let mut demotions = Vec::from_iter(self.ranks.clone());
        // A peer without a record would never obey, and so never free its place in the list.
        demotions.retain(|(addr, _)| records.peers.contains_key(addr));
        demotions.sort_unstable_by_key(|(addr, rank)| (*rank, *addr));
        demotions.truncate(DEMOTIONS_MAX);
        demotions
    }
}
