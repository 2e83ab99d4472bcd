//! The peers that this node asks to go to the back of the line of succession.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use foca_core::Instant;

use crate::Addressable;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::ranking::{Position, Records};

/// How long a node that was probably on the minority side of a partition waits for returning peers
/// to demote it. If none does, it assumes that they had failed and demotes them.
const DEMOTION_DEFERRAL: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Demotions {
    /// The active peers that this node is demoting, and the election rank that each must give up.
    ranks: BTreeMap<MemberKey, u64>,
    /// Peers to demote at the given time, unless this node is demoted first.
    deferred: VecDeque<(Instant, Position)>,
}

impl Demotions {
    pub(crate) fn insert(&mut self, position: Position) {
        let rank = self.ranks.entry(position.addr).or_default();
        *rank = position.rank.max(*rank);
    }

    pub(crate) fn defer(&mut self, now: Instant, position: Position) {
        self.deferred.push_back((now + DEMOTION_DEFERRAL, position));
    }

    pub(crate) fn cancel_deferred(&mut self) {
        self.deferred.clear();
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

    /// Starts the deferred demotions that are due. Returns whether there were any.
    pub(crate) fn handle_timeout<I: Addressable>(
        &mut self,
        now: Instant,
        records: &Records<I>,
    ) -> bool {
        let mut has_changed = false;
        while let Some((at, position)) = self.deferred.front().copied()
            && at <= now
        {
            self.deferred.pop_front();
            let peer = records.peers.get(&position.addr);
            if peer.is_some_and(|peer| peer.rank == position.rank)
                && position < records.own_position
                && !records.is_demoted(records.own_position)
            {
                self.insert(position);
                has_changed = true;
            }
        }
        has_changed
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.deferred.front().map(|(at, _)| *at)
    }

    /// Iterates over the ranks that must be given up, and their holders.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, MemberKey)> {
        self.ranks.iter().map(|(addr, rank)| (*rank, *addr))
    }
}
