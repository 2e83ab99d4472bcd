//! The order of candidates, as a snapshot that can be evaluated without the lock of the node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use crate::election::record::Record;
use crate::{MemberView, Peer, View};

/// Position in the line of succession: the rank, then the address. The lowest leads.
pub(crate) type Position = (u64, SocketAddr);

/// An active peer that has published a record.
#[derive(Clone)]
pub(crate) struct Participant<I> {
    pub(crate) id: I,
    pub(crate) record: Record,
    pub(crate) rank: u64,
    /// The peer when it published its token. Its tags then say which elections the token belongs to.
    token_holder: MemberView<I>,
}

impl<I: Peer> Participant<I> {
    pub(crate) fn new(member: &MemberView<I>, record: Record, previous: Option<Self>) -> Self {
        let token_holder = match previous {
            Some(previous) if previous.record.token == record.token => previous.token_holder,
            _ => member.clone(),
        };
        Self {
            id: member.id.clone(),
            rank: record.rank.max(member.id.generation()),
            record,
            token_holder,
        }
    }
}

/// The records of this node and of its active peers.
#[derive(Clone)]
pub(crate) struct Records<I> {
    pub(crate) own: Record,
    pub(crate) own_position: Position,
    pub(crate) peers: BTreeMap<SocketAddr, Participant<I>>,
}

impl<I: Peer> Records<I> {
    pub(crate) fn position(&self, member: &MemberView<I>) -> Position {
        if member.is_me {
            return self.own_position;
        }
        let addr = member.id.peer_addr();
        let published = self.peers.get(&addr).map_or(0, |peer| peer.rank);
        (published.max(member.id.generation()), addr)
    }

    /// All participants, this node included.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Position, &Record)> {
        self.peers
            .iter()
            .map(|(addr, peer)| ((peer.rank, *addr), &peer.record))
            .chain([(self.own_position, &self.own)])
    }

    /// Whether a participant has been told to give up this position.
    ///
    /// The two halves of an evenly split cluster demote each other. Then only the senior member yields, because the
    /// junior one is the later leader.
    pub(crate) fn is_demoted(&self, position: Position) -> bool {
        let (rank, addr) = position;
        let record = match addr == self.own_position.1 {
            true => Some(&self.own),
            false => self.peers.get(&addr).map(|peer| &peer.record),
        };
        // A member without a record would never obey.
        let Some(record) = record else {
            return false;
        };
        self.iter().any(|(witness, testimony)| {
            let is_overruled = witness < position && record.demotes(witness.1, witness.0);
            testimony.demotes(addr, rank) && !is_overruled
        })
    }
}

/// Everything that decides an election, at one moment.
pub(crate) struct Standings<I: Peer> {
    pub(crate) view: View<I>,
    pub(crate) records: Arc<Records<I>>,
    /// Entries of the view that were replaced or removed within the handover delay.
    pub(crate) recent: Vec<(Position, MemberView<I>)>,
    /// [`Tally::legacy_successor`] of the last evaluation.
    pub(crate) legacy_successor: Option<u64>,
    /// Peers whose record may still be on its way.
    pub(crate) newcomers: BTreeSet<SocketAddr>,
    /// Active peers that do not count towards a quorum.
    pub(crate) unreachable: BTreeSet<SocketAddr>,
}

/// The result of applying a candidate filter to [`Standings`].
pub(crate) struct Tally<I> {
    pub(crate) leader: Option<MemberView<I>>,
    /// The greatest token that an active peer has published as a candidate.
    pub(crate) token_floor: u64,
    /// The generation of the next candidate behind this node that has no record. It compares generations, as released
    /// versions do, and defers to this node for as long as ours is lower.
    pub(crate) legacy_successor: Option<u64>,
}

impl<I: Peer> Standings<I> {
    pub(crate) fn tally(
        &self,
        is_candidate: &dyn Fn(&MemberView<I>) -> bool,
        quorum: usize,
    ) -> Tally<I> {
        let records = &*self.records;
        let mut candidates: Vec<_> = self
            .view
            .iter()
            .filter(|member| is_candidate(member))
            .map(|member| (records.position(member), member))
            .collect();
        candidates.sort_unstable_by_key(|(position, _)| *position);
        let first = candidates
            .iter()
            .find(|(position, _)| !records.is_demoted(*position));
        let reachable = candidates
            .iter()
            .filter(|((_, addr), _)| !self.unreachable.contains(addr));
        let leader = first
            .filter(|_| reachable.count() >= quorum)
            .filter(|(position, _)| self.is_handover_done(*position, is_candidate));
        let own_generation = self.view.me().map_or(0, |me| me.id.generation());
        let is_running = candidates.iter().any(|(_, member)| member.is_me);
        let legacy_successor = candidates
            .iter()
            .filter(|(_, member)| is_running && !member.is_me)
            .map(|(position, _)| position)
            .filter(|(_, addr)| !records.peers.contains_key(addr) && !self.newcomers.contains(addr))
            .map(|(generation, _)| *generation)
            .find(|generation| *generation >= own_generation);
        let tokens = records
            .peers
            .values()
            .filter(|peer| peer.record.token > 0 && is_candidate(&peer.token_holder))
            .map(|peer| peer.record.token);
        Tally {
            leader: leader.map(|(_, member)| (*member).clone()),
            token_floor: tokens.max().unwrap_or_default(),
            legacy_successor,
        }
    }

    /// Whether the member at `first` has been a candidate, and ahead of all others, for the handover delay.
    fn is_handover_done(
        &self,
        first: Position,
        is_candidate: &dyn Fn(&MemberView<I>) -> bool,
    ) -> bool {
        self.recent
            .iter()
            .all(|(position, was)| match position.1 == first.1 {
                true => is_candidate(was),
                false => *position > first || !is_candidate(was),
            })
    }
}
