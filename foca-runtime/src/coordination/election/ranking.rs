//! Ranking of election candidates, on a snapshot that needs no lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foca_core::{Instant, State};

use crate::coordination::election::Context;
use crate::coordination::election::electorate::Electorate;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::quorum::Quorum;
use crate::coordination::election::record::Record;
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
    pub(crate) is_suspect: bool,
    /// Whether a forget event has named the peer during its current suspicion.
    pub(crate) is_forgotten: bool,
    /// The arrival of the peer's first record, or `None` once it has yielded, which it may have
    /// done for this node at any time since this node started.
    known_since: Option<Instant>,
}

impl<I: Addressable> Participant<I> {
    pub(crate) fn new(
        now: Instant,
        member: &MemberView<I>,
        record: Record,
        previous: Option<&Self>,
    ) -> Self {
        let same = previous.filter(|peer| peer.id == member.id);
        let known_since = same.map_or(Some(now), |peer| peer.known_since);
        Self {
            id: member.id.clone(),
            rank: record.rank.max(member.id.generation()),
            known_since: known_since.filter(|_| !record.has_yielded),
            record,
            is_suspect: member.state == State::Suspect,
            is_forgotten: false,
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

    /// Returns whether a peer behind this node may have led before it knew of this node.
    ///
    /// Such a record soon follows the peer's first one. A later one is for another election, which
    /// the peer leads a handover delay after its start or step-down. The margin allows for latency.
    pub(crate) fn has_incumbent_behind(&self, context: &Context<'_, I>) -> bool {
        let incumbent_window = context.handover_delay / 4 * 3;
        self.peers.iter().any(|(addr, peer)| {
            let since = peer.known_since.unwrap_or(context.stability.started_at);
            Position::new(peer.rank, *addr) > self.own_position
                && peer.record.may_lead()
                && context.now.duration_since(since) < incumbent_window
        })
    }

    /// Iterates over the members that demote the one at `position`, that is, ask it to go to the
    /// back of the line of succession.
    ///
    /// After an even split of the cluster, members of the two halves demote each other. Of two such
    /// members, only the one that is further ahead in the line counts as demoted, because the other
    /// led more recently.
    pub(crate) fn witnesses(&self, position: Position) -> impl Iterator<Item = MemberKey> {
        let Position { rank, addr } = position;
        let record = if addr == self.own_position.addr {
            Some(&self.own)
        } else {
            self.peers.get(&addr).map(|peer| &peer.record)
        };
        self.iter().filter_map(move |(witness, witness_record)| {
            // A member without a record does not process demotions.
            let is_overruled = record?.demotes(witness.addr, witness.rank) && witness < position;
            (witness_record.demotes(addr, rank) && !is_overruled).then_some(witness.addr)
        })
    }

    /// Captures the standing of a view entry that is about to be replaced or removed.
    pub(crate) fn supersede(
        &self,
        member: &MemberView<I>,
        unsent_bytes: u32,
        was_newcomer: bool,
    ) -> Superseded<I> {
        let position = self.position(member);
        let peer = self.peers.get(&position.addr);
        Superseded {
            position,
            member: member.clone(),
            witnesses: self.witnesses(position).collect(),
            record: peer.map(|peer| peer.record.clone()),
            unsent_bytes,
            was_newcomer,
        }
    }

    /// Returns whether any member demotes the one at `position`, in any election.
    pub(crate) fn is_demoted(&self, position: Position) -> bool {
        self.witnesses(position).next().is_some()
    }

    /// Returns whether an election skips the candidate at `position`: another of its candidates
    /// demotes it, or it is a suspect that cannot be a leader, and a quorum can do without it.
    pub(crate) fn is_passed_over(
        &self,
        position: Position,
        needs_quorum: bool,
        is_candidate: impl Fn(MemberKey) -> bool,
    ) -> bool {
        let is_replaced = |peer: &Participant<I>| {
            self.iter().any(|(other, record)| {
                record.has_yielded && record.token > peer.record.token && is_candidate(other.addr)
            })
        };
        let is_dispensable = |peer: &Participant<I>| {
            peer.is_suspect && (!peer.record.may_lead() || is_replaced(peer))
        };
        needs_quorum && self.peers.get(&position.addr).is_some_and(is_dispensable)
            || self.witnesses(position).any(is_candidate)
    }
}

/// A view entry that was replaced or removed so recently that its member may still consider itself
/// leader.
#[derive(Clone)]
pub(crate) struct Superseded<I> {
    pub(crate) position: Position,
    pub(crate) member: MemberView<I>,
    /// The members that demoted it. It cannot have led the elections in which they are candidates.
    pub(crate) witnesses: Vec<MemberKey>,
    /// The record of a peer, which may have led by demoting a senior one.
    pub(crate) record: Option<Record>,
    /// The bytes of this node's change that peers have yet to fetch.
    pub(crate) unsent_bytes: u32,
    /// Whether the peer's record may have been in flight.
    was_newcomer: bool,
}

/// A snapshot of all inputs to an election.
pub(crate) struct Standings<I: Addressable> {
    pub(crate) view: View<I>,
    pub(crate) quorum: Quorum,
    /// The failed candidates that still count against a majority.
    pub(crate) failed: BTreeMap<MemberKey, I>,
    /// Whether this node can tell who leads. Otherwise a read only counts the voters.
    pub(crate) is_settled: bool,
    pub(crate) records: Arc<Records<I>>,
    pub(crate) recent: Vec<Superseded<I>>,
    /// The entry that peers have of this node, which lags behind the view while the rate limit
    /// delays a change.
    pub(crate) announced: Option<MemberView<I>>,
    /// Peers whose election record may still be in flight.
    pub(crate) newcomers: BTreeSet<MemberKey>,
    /// The newcomers that this node demotes. They cannot lead yet, with or without a record.
    pub(crate) demoted_newcomers: BTreeSet<MemberKey>,
    /// Active peers that did not respond to a ping, and so do not count towards a quorum.
    pub(crate) unreachable: BTreeSet<MemberKey>,
    /// Whether this node's metadata says that it holds an `Election`.
    pub(crate) is_advertised: bool,
    /// Whether members may use `Wire::Foca2`, which cannot carry a record.
    pub(crate) accepts_foca2: bool,
}

/// The result of applying a candidate filter to [`Standings`].
pub(crate) struct Tally<I> {
    pub(crate) leader: Option<MemberView<I>>,
    /// The peer that would lead by this node's count, but waits for a majority by its own.
    pub(crate) waiting_peer: Option<MemberView<I>>,
    /// The number of active candidates.
    pub(crate) candidates: usize,
    /// The active candidates, if the quorum is a majority.
    pub(crate) voters: Vec<MemberView<I>>,
    pub(crate) is_settled: bool,
    /// The number of newcomers that may yet match it, because their tags have not arrived.
    pub(crate) undecided: usize,
    /// The greatest fencing token that another candidate has published.
    pub(crate) token_floor: u64,
    /// The generation of the next candidate behind this node that publishes no election record.
    /// Such a peer may be migrating from `Wire::Foca2`. It then orders candidates by generation
    /// alone, and defers to this node as long as this node's generation is lower.
    pub(crate) unrecorded_successor: Option<u64>,
    /// Whether this node and each participant is a candidate.
    pub(crate) candidacies: BTreeMap<MemberKey, (I, bool)>,
    /// The candidates that were passed over in favour of this node, if it is first in line.
    pub(crate) overtaken: Option<Vec<Position>>,
    /// Whether peers take this node for a candidate, although it no longer is one.
    pub(crate) has_stale_tags: bool,
}

/// A member that the filter accepts, with its place in the line of succession.
type Candidate<'a, I> = (Position, &'a MemberView<I>);

impl<I: Addressable> Standings<I> {
    /// Applies a candidate filter, and decides who leads.
    pub(crate) fn tally(&self, is_candidate: &dyn Fn(&MemberView<I>) -> bool) -> Tally<I> {
        let candidates = self.line_of_succession(is_candidate);
        let accepted: BTreeSet<_> = candidates
            .iter()
            .map(|(position, _)| position.addr)
            .collect();
        let is_accepted = |addr| accepted.contains(&addr);
        let is_own_accepted = is_accepted(self.records.own_position.addr);

        // The first candidate that is not passed over leads, if it has a quorum and its handover
        // is done. Until then, there is no leader (LEAD-1).
        let electorate = self.electorate(&candidates);
        let needs_quorum = self.quorum.size(electorate.voters) > 1;
        let is_met = electorate.is_quorum(|addr| !self.unreachable.contains(addr));
        let passed_over = self.passed_over(&candidates, &accepted, needs_quorum);
        let first = candidates.get(passed_over.len());
        let mut leader = first.filter(|(position, _)| {
            self.is_settled && is_met && self.is_handover_done(*position, is_candidate, is_accepted)
        });

        // A peer that waits keeps its place, so its flag never makes another member lead (MAJ-8).
        let waiting_peer = leader.take_if(|(position, _)| {
            let peer = self.records.peers.get(&position.addr);
            peer.is_some_and(|peer| peer.record.is_waiting)
        });

        // Candidates without an election record cannot read ranks (LEAD-9).
        let unrecorded_successor = if is_own_accepted {
            self.unrecorded_successor(&candidates)
        } else {
            None
        };

        let is_own_first = first.is_some_and(|(_, member)| member.is_me);
        let voters = candidates
            .iter()
            .filter(|_| self.quorum == Quorum::Majority);
        Tally {
            voters: voters.map(|(_, member)| (*member).clone()).collect(),
            is_settled: self.is_settled,
            overtaken: is_own_first.then_some(passed_over),
            has_stale_tags: !is_own_accepted && self.announced.as_ref().is_some_and(is_candidate),
            candidacies: self.candidacies(&accepted),
            candidates: candidates.len(),
            undecided: self.undecided(&accepted),
            leader: leader.map(|(_, member)| (*member).clone()),
            waiting_peer: waiting_peer.map(|(_, member)| (*member).clone()),
            token_floor: self.token_floor(&accepted),
            unrecorded_successor,
        }
    }

    /// Returns the active candidates, with the lowest position first.
    fn line_of_succession(
        &self,
        is_candidate: &dyn Fn(&MemberView<I>) -> bool,
    ) -> Vec<Candidate<'_, I>> {
        let mut candidates: Vec<_> = self
            .view
            .iter()
            .filter(|member| is_candidate(member) && self.holds_election(member))
            .map(|member| (self.records.position(member), member))
            .collect();
        candidates.sort_unstable_by_key(|(position, _)| *position);
        candidates
    }

    /// Returns whether an active member holds an `Election`, as far as its peers can tell.
    fn holds_election(&self, member: &MemberView<I>) -> bool {
        if member.is_me {
            return self.is_advertised || self.may_use_foca2(member);
        }
        let addr = MemberKey::new(&member.id);
        match self.records.peers.get(&addr) {
            Some(peer) => !peer.record.is_withdrawn,
            None => self.newcomers.contains(&addr) || self.may_use_foca2(member),
        }
    }

    /// Like [`holds_election`](Self::holds_election), for an entry that was superseded.
    fn held_election(&self, was: &Superseded<I>) -> bool {
        match &was.record {
            Some(record) => !record.is_withdrawn,
            None => was.member.is_me || was.was_newcomer || self.may_use_foca2(&was.member),
        }
    }

    fn may_use_foca2(&self, member: &MemberView<I>) -> bool {
        self.accepts_foca2 && member.value().is_none()
    }

    /// Returns the candidates at the front of the line that the election skips (LEAD-3, LEAD-4).
    fn passed_over(
        &self,
        candidates: &[Candidate<'_, I>],
        accepted: &BTreeSet<MemberKey>,
        needs_quorum: bool,
    ) -> Vec<Position> {
        let records = &*self.records;
        let is_accepted = |addr| accepted.contains(&addr);
        // Only a candidate's demotions count, and that goes for this node's too.
        let may_demote = is_accepted(records.own_position.addr);
        candidates
            .iter()
            .map(|(position, _)| *position)
            .take_while(|position| {
                records.is_passed_over(*position, needs_quorum, is_accepted)
                    || may_demote && self.demoted_newcomers.contains(&position.addr)
            })
            .collect()
    }

    /// Returns the candidates, and the failed ones that still count against a majority.
    fn electorate(&self, candidates: &[Candidate<'_, I>]) -> Electorate<I> {
        let active = candidates
            .iter()
            .filter(|(position, _)| !self.failed.contains_key(&position.addr))
            .map(|(_, member)| (&member.id, true));
        let failed = self.failed.values().map(|id| (id, false));
        Electorate::new(self.quorum, active.chain(failed))
    }

    /// Returns the number of newcomers without metadata that the filter did not accept.
    fn undecided(&self, accepted: &BTreeSet<MemberKey>) -> usize {
        let untagged = self.view.iter().filter(|member| member.value().is_none());
        untagged
            .map(|member| MemberKey::new(&member.id))
            .filter(|addr| self.newcomers.contains(addr) && !accepted.contains(addr))
            .count()
    }

    /// Returns the generation of the next candidate behind this node that publishes no record.
    fn unrecorded_successor(&self, candidates: &[Candidate<'_, I>]) -> Option<u64> {
        let own_generation = self.view.me().map_or(0, |me| me.id.generation());
        // Without a record, a member's rank is its generation.
        candidates
            .iter()
            .filter(|(position, member)| !member.is_me && self.lacks_record(&position.addr))
            .map(|(position, _)| position.rank)
            .find(|generation| *generation >= own_generation)
    }

    /// Returns the filter's verdicts on this node and each participant. The campaign keeps them,
    /// because the filter must not run under the node lock.
    fn candidacies(&self, accepted: &BTreeSet<MemberKey>) -> BTreeMap<MemberKey, (I, bool)> {
        let records = &*self.records;
        let peers = records.peers.iter().map(|(addr, peer)| (*addr, &peer.id));
        let own = self.view.me().map(|me| (records.own_position.addr, &me.id));
        peers
            .chain(own)
            .filter_map(|(addr, id)| {
                let id = self.view.get(id.addr())?.id.clone();
                Some((addr, (id, accepted.contains(&addr))))
            })
            .collect()
    }

    /// Returns the greatest fencing token that an accepted peer has published, or 0.
    fn token_floor(&self, accepted: &BTreeSet<MemberKey>) -> u64 {
        let peers = accepted
            .iter()
            .filter_map(|addr| self.records.peers.get(addr));
        peers.map(|peer| peer.record.token).max().unwrap_or(0)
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
        is_witness: impl Fn(MemberKey) -> bool,
    ) -> bool {
        let is_own = first == self.records.own_position;
        let is_announced = !is_own || self.announced.as_ref().is_none_or(is_candidate);
        let demotes_first = |record: &Record| record.demotes(first.addr, first.rank);
        let was_candidate =
            |was: &Superseded<I>| is_candidate(&was.member) && self.held_election(was);
        let allows_first = |was: &Superseded<I>| {
            if was.position.addr == first.addr {
                return was_candidate(was);
            }
            let was_ahead = was.position < first || was.record.as_ref().is_some_and(demotes_first);
            !was_ahead || !was_candidate(was) || was.witnesses.iter().copied().any(&is_witness)
        };
        is_announced && self.recent.iter().all(allows_first)
    }
}
