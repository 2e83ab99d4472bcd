//! Ranking of election candidates, on a snapshot that needs no lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::election::member_key::MemberKey;
use crate::election::record::Record;
use crate::{Addressable, MemberView, View};

/// A member's place in the line of succession: its election rank, then its address. The candidate
/// with the lowest one leads.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Position {
    pub(crate) rank: u64,
    pub(crate) addr: MemberKey,
}

impl Position {
    pub(crate) const fn new(rank: u64, addr: MemberKey) -> Self {
        Self { rank, addr }
    }
}

/// An active peer that has published an election record.
#[derive(Clone)]
pub(crate) struct Participant<I> {
    pub(crate) id: I,
    pub(crate) record: Record,
    pub(crate) rank: u64,
    /// The peer's view entry at the time that it published its fencing token. The peer's tags at
    /// that time determine which elections the token belongs to.
    token_holder: MemberView<I>,
    /// Whether any record that this node has seen from the peer said that it had yielded. Leading
    /// in another election clears that in the record, but does not undo the handover.
    has_yielded: bool,
}

impl<I: Addressable> Participant<I> {
    pub(crate) fn new(member: &MemberView<I>, record: Record, previous: Option<Self>) -> Self {
        let had_yielded = |previous: &Self| previous.id == member.id && previous.has_yielded;
        let has_yielded = record.has_yielded || previous.as_ref().is_some_and(had_yielded);
        let token_holder = match previous {
            Some(previous) if previous.record.token == record.token => previous.token_holder,
            _ => member.clone(),
        };
        Self {
            id: member.id.clone(),
            rank: record.rank.max(member.id.generation()),
            record,
            token_holder,
            has_yielded,
        }
    }
}

/// The election records of this node and its active peers.
#[derive(Clone)]
pub(crate) struct Records<I> {
    pub(crate) own: Record,
    pub(crate) own_position: Position,
    pub(crate) peers: BTreeMap<MemberKey, Participant<I>>,
}

impl<I: Addressable> Records<I> {
    pub(crate) fn position(&self, member: &MemberView<I>) -> Position {
        if member.is_me {
            return self.own_position;
        }
        let addr = MemberKey::new(&member.id);
        let published = self.peers.get(&addr).map_or(0, |peer| peer.rank);
        Position::new(published.max(member.id.generation()), addr)
    }

    /// Iterates over the members that publish an election record, including this node.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Position, &Record)> {
        self.peers
            .iter()
            .map(|(addr, peer)| (Position::new(peer.rank, *addr), &peer.record))
            .chain([(self.own_position, &self.own)])
    }

    /// Returns whether a peer behind `position` has led and not yielded, and so may be a leader.
    pub(crate) fn has_incumbent_behind(&self, position: Position) -> bool {
        self.peers.iter().any(|(addr, peer)| {
            Position::new(peer.rank, *addr) > position && peer.record.token > 0 && !peer.has_yielded
        })
    }

    /// Returns whether some peer has demoted the member at `position`, that is, asked it to go to
    /// the back of the line of succession.
    ///
    /// After an even split of the cluster, members of the two halves demote each other. Of two such
    /// members, only the one that is further ahead in the line counts as demoted, because the other
    /// led more recently.
    pub(crate) fn is_demoted(&self, position: Position) -> bool {
        let Position { rank, addr } = position;
        let record = match addr == self.own_position.addr {
            true => Some(&self.own),
            false => self.peers.get(&addr).map(|peer| &peer.record),
        };
        // A member without a record does not process demotions.
        let Some(record) = record else {
            return false;
        };
        self.iter().any(|(witness, witness_record)| {
            let is_overruled = witness < position && record.demotes(witness.addr, witness.rank);
            witness_record.demotes(addr, rank) && !is_overruled
        })
    }
}

/// The quorum that this node needs, as of the latest evaluation in which it was first in line.
///
/// The driver cannot run the candidate filter, so this lets it act while the application sleeps.
pub(crate) struct Turn {
    /// The other candidates that publish an election record, and therefore respond to pings.
    pub(crate) peers: Vec<MemberKey>,
    /// How many of `peers` must be reachable.
    pub(crate) needed: usize,
    pub(crate) has_led: bool,
}

impl Turn {
    /// Returns whether enough of the peers are active and `counts` accepts them.
    pub(crate) fn is_met<I>(
        &self,
        records: &Records<I>,
        counts: impl Fn(&MemberKey) -> bool,
    ) -> bool {
        let active = self
            .peers
            .iter()
            .filter(|addr| records.peers.contains_key(addr));
        active.filter(|addr| counts(addr)).count() >= self.needed
    }
}

/// A snapshot of all inputs to an election.
pub(crate) struct Standings<I: Addressable> {
    pub(crate) view: View<I>,
    pub(crate) records: Arc<Records<I>>,
    /// View entries that were replaced or removed so recently that their members may still consider
    /// themselves leader, with their places in the line of succession. Includes the entry that
    /// peers have of this node, which lags behind the view while the rate limit delays a change.
    pub(crate) recent: Vec<(Position, MemberView<I>)>,
    /// The [`Tally::legacy_successor`] (the generation of the next candidate that runs version
    /// 0.1.0) from the previous evaluation of an election.
    pub(crate) legacy_successor: Option<u64>,
    /// Peers whose election record may still be in flight.
    pub(crate) newcomers: BTreeSet<MemberKey>,
    /// The newcomers that this node demotes. They cannot lead yet, with or without a record.
    pub(crate) demoted_newcomers: BTreeSet<MemberKey>,
    /// Active peers that did not respond to a ping, and so do not count towards a quorum.
    pub(crate) unreachable: BTreeSet<MemberKey>,
}

/// The result of applying a candidate filter to [`Standings`].
pub(crate) struct Tally<I> {
    pub(crate) leader: Option<MemberView<I>>,
    /// Whether the leader is a peer whose metadata has no election record.
    pub(crate) is_leader_absent: bool,
    /// The number of active members that match the filter.
    pub(crate) candidates: usize,
    /// The greatest fencing token that an active peer has published as a candidate.
    pub(crate) token_floor: u64,
    /// The generation of the next candidate behind this node that publishes no election record.
    /// Such a peer runs version 0.1.0 and orders candidates by generation alone, so it defers to
    /// this node as long as this node's generation is lower.
    pub(crate) legacy_successor: Option<u64>,
    /// Set if this node is first in line, and needs a quorum.
    pub(crate) turn: Option<Turn>,
}

impl<I: Addressable> Standings<I> {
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
        let first = candidates.iter().find(|(position, _)| {
            !records.is_demoted(*position) && !self.demoted_newcomers.contains(&position.addr)
        });
        let reachable = candidates
            .iter()
            .filter(|(position, _)| !self.unreachable.contains(&position.addr));
        let leader = first
            .filter(|_| reachable.count() >= quorum)
            .filter(|(position, _)| self.is_handover_done(*position, is_candidate));
        let own_generation = self.view.me().map_or(0, |me| me.id.generation());
        let is_running = candidates.iter().any(|(_, member)| member.is_me);
        let legacy_successor = candidates
            .iter()
            .filter(|(_, member)| is_running && !member.is_me)
            .map(|(position, _)| position)
            .filter(|position| self.lacks_record(&position.addr))
            .map(|position| position.rank)
            .find(|generation| *generation >= own_generation);
        let tokens = records
            .peers
            .values()
            .filter(|peer| peer.record.token > 0 && is_candidate(&peer.token_holder))
            .map(|peer| peer.record.token);
        let needs_quorum = quorum > 1 && first.is_some_and(|(_, member)| member.is_me);
        let turn = needs_quorum.then(|| {
            let addrs = candidates.iter().map(|(position, _)| position.addr);
            let peers = Vec::from_iter(addrs.filter(|addr| records.peers.contains_key(addr)));
            Turn {
                needed: quorum.saturating_sub(candidates.len() - peers.len()),
                peers,
                has_led: leader.is_some(),
            }
        });
        let is_leader_absent = leader.is_some_and(|(Position { addr, .. }, member)| {
            !member.is_me && member.value().is_some() && self.lacks_record(addr)
        });
        Tally {
            turn,
            is_leader_absent,
            candidates: candidates.len(),
            leader: leader.map(|(_, member)| (*member).clone()),
            token_floor: tokens.max().unwrap_or_default(),
            legacy_successor,
        }
    }

    /// Returns whether a peer has had time to publish an election record, and has not.
    fn lacks_record(&self, addr: &MemberKey) -> bool {
        !self.records.peers.contains_key(addr) && !self.newcomers.contains(addr)
    }

    /// Returns whether the member at `first` has been the first candidate for all of
    /// the handover delay, so that the previous leader has had time to stop.
    fn is_handover_done(
        &self,
        first: Position,
        is_candidate: &dyn Fn(&MemberView<I>) -> bool,
    ) -> bool {
        self.recent
            .iter()
            .all(|(position, was)| match position.addr == first.addr {
                true => is_candidate(was),
                false => *position > first || !is_candidate(was),
            })
    }
}
