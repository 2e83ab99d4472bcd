//! The state of this node in one of its elections.
//!
//! The candidate filter runs only in a read, outside the node lock, and the driver reads only for
//! jobs and majorities. So a campaign keeps the filter's latest results. That lets the node demote
//! peers and step down between reads.

use std::collections::BTreeMap;
use std::mem::{replace, take};
use std::sync::{Arc, Weak};
use std::time::Duration;

use foca_core::Instant;

use crate::coordination::election::Context;
use crate::coordination::election::demotions::Demotions;
use crate::coordination::election::down_peers::DownPeer;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::quorum::Quorum;
use crate::coordination::election::ranking::{Position, Records, Tally};
use crate::coordination::election::reachability::ReachabilityCheck;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::election::turn::Turn;
use crate::coordination::election::voters::{CUT_OFF_CAUTION, Voters, describe};
use crate::join::readiness::list_seeds;
use crate::log_throttle::LogThrottle;
use crate::{Addressable, MemberView};

/// How long a quorum may be at most half of the candidates before that is a fault. A rollout that
/// starts its new members first takes less.
const SMALL_QUORUM_TOLERANCE: Duration = Duration::from_secs(300);

pub(crate) struct Campaign<I> {
    pub(crate) spec: Weak<ElectionSpec<I>>,
    pub(crate) quorum: Quorum,
    /// Empty with a fixed quorum.
    pub(crate) voters: Voters<I>,
    /// Whether a majority is needed, and the seeds may be a cluster that this node cannot join.
    is_shut_out: bool,
    /// The peer that the latest read would have named as the leader, if it did not wait.
    waiting_peer: Option<MemberView<I>>,
    /// Whether the filter accepted each participant. Includes peers that are down, because their
    /// return must not wait for the application.
    candidacies: BTreeMap<MemberKey, (I, bool)>,
    /// The number of active candidates.
    candidates: usize,
    /// Since when two sides of a partition could each have had the quorum.
    small_quorum_since: Option<Instant>,
    /// The number of candidates that cannot be pinged, because they publish no election record.
    unrecorded: usize,
    /// Whether the most recent read found this node leading, and no successor has appeared since.
    pub(crate) is_in_term: bool,
    pub(crate) candidate_since: Option<Instant>,
    turn: Turn,
    /// The start of a handover delay that applies to this election alone.
    paused_at: Option<Instant>,
    pub(crate) demotions: Demotions,
    /// The generation of the next candidate that publishes no record.
    unrecorded_successor: Option<u64>,
    pub(crate) log: LogThrottle,
    /// For the warning that says whom a majority waits for, which no other may hold back.
    wait_log: LogThrottle,
}

impl<I: Addressable> Campaign<I> {
    pub(crate) fn new(spec: &Arc<ElectionSpec<I>>) -> Self {
        Self {
            spec: Arc::downgrade(spec),
            quorum: spec.quorum,
            voters: Voters::new(),
            is_shut_out: false,
            waiting_peer: None,
            candidacies: BTreeMap::new(),
            candidates: 0,
            small_quorum_since: None,
            unrecorded: 0,
            is_in_term: false,
            candidate_since: None,
            turn: Turn::Waiting,
            paused_at: None,
            demotions: Demotions::default(),
            unrecorded_successor: None,
            log: LogThrottle::default(),
            wait_log: LogThrottle::default(),
        }
    }

    /// Stores the parts of a read that count even during a handover. Returns whether the voters
    /// have changed.
    pub(crate) fn on_read(&mut self, now: Instant, tally: &mut Tally<I>) -> bool {
        self.waiting_peer = tally.waiting_peer.take();
        self.voters.on_read(now, take(&mut tally.voters))
    }

    /// Stores the results of the filter. They advance this node's turn only if they are current.
    pub(crate) fn update(
        &mut self,
        context: &Context<'_, I>,
        mut tally: Tally<I>,
        is_current: bool,
    ) {
        self.warn_if_blocked(context.now, &tally);
        let recorded = tally
            .candidacies
            .values()
            .filter(|(_, is_candidate)| *is_candidate);
        self.unrecorded = tally.candidates - recorded.count();
        self.candidates = tally.candidates;
        self.candidacies
            .retain(|_, (id, _)| context.members.contains(id.addr()));
        self.candidacies.append(&mut tally.candidacies);

        let is_candidate = self.accepts(context.members.local()) == Some(true);
        self.candidate_since = is_candidate.then(|| self.candidate_since.unwrap_or(context.now));
        let is_small = is_candidate
            && matches!(self.quorum, Quorum::Fixed(quorum @ 2..) if quorum <= self.candidates / 2);
        self.small_quorum_since = is_small.then(|| self.small_quorum_since.unwrap_or(context.now));
        self.unrecorded_successor = tally.unrecorded_successor;

        let Some(overtaken) = tally.overtaken.filter(|_| is_current) else {
            return;
        };
        self.turn = self.turn.max(if tally.leader.is_some() {
            Turn::Led
        } else {
            Turn::First
        });
        // A suspect that was passed over must not take over when it turns out to be alive.
        if self.needs_quorum() && tally.leader.is_some() {
            overtaken
                .into_iter()
                .for_each(|position| self.demotions.insert(position));
        }
    }

    fn warn_if_blocked(&mut self, now: Instant, tally: &Tally<I>) {
        let quorum = match self.quorum {
            Quorum::Fixed(quorum) => quorum.max(1),
            // Failed voters have a warning of their own.
            Quorum::Majority if self.voters.are_too_few() => return,
            Quorum::Majority => 1,
        };
        // In a rollout, a member's departure can overtake the tags of its replacement.
        if tally.candidates + tally.undecided < quorum && self.log.admit(now) {
            tracing::warn!(
                candidates = tally.candidates,
                quorum,
                "the election has no leader, because too few active members match its filter and \
                 have joined it"
            );
        }
    }

    /// Describes the fault of a quorum that has long been too small to prevent two leaders.
    pub(crate) fn small_quorum(&self, now: Instant) -> Option<String> {
        let (quorum, candidates) = (self.quorum_size(), self.candidates);
        (self.small_quorum_since? + SMALL_QUORUM_TOLERANCE <= now).then(|| {
            format!(
                "the election has {candidates} candidates, so with a quorum of {quorum} both sides \
                 of a partition can have a leader: raise it to {}, or if their number varies, use \
                 `majority` (not with `standby`)",
                candidates / 2 + 1
            )
        })
    }

    /// Forgets the filter's verdict on a peer that has left, and so will not return.
    pub(crate) fn on_left(&mut self, addr: MemberKey) {
        self.candidacies.remove(&addr);
        self.voters.remove(addr);
    }

    /// Describes whom this node waits for, if it or the first in line lacks a majority, or it may
    /// be shut out.
    pub(crate) fn describe_wait(
        &self,
        context: &Context<'_, I>,
        reachability: &ReachabilityCheck<I>,
    ) -> Option<String> {
        if self.is_shut_out {
            return Some(format!(
                "this member has met no peer, and waits for {}, which may have a leader. Start \
                 them, or check DNS, the firewall and the secret. If they are gone, remove them \
                 from the seeds, or from the name that lists them. {CUT_OFF_CAUTION}",
                list_seeds(&context.members.unresponsive_seeds())
            ));
        }
        if let Some(peer) = &self.waiting_peer {
            return Some(format!(
                "{} is first in line, but waits for failed candidates that this member does not \
                 count. To see how to end the wait, read its log, or run `foca-agent info` there",
                describe(peer)
            ));
        }
        let unreachable = reachability.missed_pings();
        self.voters.describe_wait(context, &unreachable)
    }

    /// Warns about a wait that pings cannot end (MAJ-7).
    pub(crate) fn warn_if_waiting(
        &mut self,
        context: &Context<'_, I>,
        reachability: &ReachabilityCheck<I>,
    ) {
        // The driver reads only a majority by itself, so with a number that peer may be outdated.
        let names_waiting_peer = self.quorum == Quorum::Majority && self.waiting_peer.is_some();
        if (self.is_shut_out || self.voters.are_too_few() || names_waiting_peer)
            && self.wait_log.admit(context.now)
            && let Some(wait) = self.describe_wait(context, reachability)
        {
            tracing::warn!("the election has no leader: {wait}");
        }
    }

    /// Updates whether this node may be shut out (MAJ-5). Returns whether that has changed.
    pub(crate) fn update_shut_out(&mut self, context: &Context<'_, I>) -> bool {
        // Seeds that appear once this node leads are replicas that have yet to start.
        let is_shut_out = self.quorum == Quorum::Majority
            && self.turn != Turn::Led
            && context.members.may_be_shut_out();
        let has_changed = replace(&mut self.is_shut_out, is_shut_out) != is_shut_out;
        if has_changed {
            // The delay lets the record of the first peer arrive.
            self.pause(context.now);
        }
        has_changed
    }

    /// Returns whether this node is a candidate, and too many voters have failed for a majority.
    pub(crate) const fn is_waiting(&self) -> bool {
        self.candidate_since.is_some() && self.voters.are_too_few()
    }

    /// Returns whether the filter has run, and has rejected this node.
    pub(crate) fn only_observes(&self) -> bool {
        !self.is_unread() && self.candidate_since.is_none()
    }

    pub(crate) const fn is_shut_out(&self) -> bool {
        self.is_shut_out
    }

    pub(crate) const fn turn(&self) -> Turn {
        self.turn
    }

    /// Ends this node's turn if the peer that has published a new token may have taken over.
    pub(crate) fn on_token(&mut self, addr: MemberKey, records: &Records<I>) {
        self.is_in_term &= !self.is_candidate(addr);
        if self.turn != Turn::Waiting
            && self.is_candidate(addr)
            && !self.demotions.contains(addr)
            && !self.is_first(records, None)
        {
            self.turn = Turn::Waiting;
        }
    }

    /// Makes a leader that has stalled wait for the responses of its quorum.
    pub(crate) fn on_stall(&mut self) {
        if self.needs_quorum() {
            self.turn = self.turn.min(Turn::First);
        }
    }

    /// Handles this node's move to the back of the line.
    pub(crate) fn reset(&mut self) {
        // Our demotions of peers were decided on the losing side of the partition.
        self.demotions = Demotions::default();
        self.turn = Turn::Waiting;
        self.is_in_term = false;
    }

    /// Starts a handover delay for this election alone.
    pub(crate) const fn pause(&mut self, now: Instant) {
        self.paused_at = Some(now);
    }

    /// Ends a pause and applies deferred demotions, if they are due. Returns whether any were.
    pub(crate) fn handle_timeout(
        &mut self,
        now: Instant,
        delay: Duration,
        records: &Records<I>,
    ) -> bool {
        let pause = self.paused_at.take_if(|at| *at + delay <= now);
        self.demotions.handle_timeout(now, records) || pause.is_some()
    }

    pub(crate) fn poll_timeout(&self, delay: Duration) -> Option<Instant> {
        let deadlines = [
            self.paused_at.map(|at| at + delay),
            self.voters.poll_timeout(),
            self.demotions.poll_timeout(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns whether a handover delay of this election alone is running, or has yet to start.
    pub(crate) const fn is_paused(&self) -> bool {
        self.paused_at.is_some() || self.is_shut_out
    }

    /// Returns whether the filter has yet to run.
    pub(crate) fn is_unread(&self) -> bool {
        self.candidacies.is_empty()
    }

    /// Returns whether the next candidate would not see that `rank` is behind it.
    pub(crate) fn must_renew(&self, rank: u64) -> bool {
        self.unrecorded_successor.is_some_and(|next| next <= rank)
    }

    /// Returns the number of candidates that makes a quorum, whichever they are.
    pub(crate) fn quorum_size(&self) -> usize {
        self.quorum.size(self.voters.len())
    }

    /// Returns whether a leader needs more than itself.
    pub(crate) fn needs_quorum(&self) -> bool {
        self.quorum_size() > 1
    }

    /// Returns whether the filter accepted this process, or `None` if it has not seen it.
    pub(crate) fn accepts(&self, id: &I) -> Option<bool> {
        let (known, is_candidate) = self.candidacies.get(&MemberKey::new(id))?;
        (known == id).then_some(*is_candidate)
    }

    /// Returns whether the member at `addr` counts as a candidate. One that the filter has not seen
    /// does, except that it cannot end this node's turn.
    pub(crate) fn is_candidate(&self, addr: MemberKey) -> bool {
        let known = self.candidacies.get(&addr);
        known.map_or(self.turn == Turn::Waiting, |(_, is_candidate)| {
            *is_candidate
        })
    }

    /// Returns whether this node is first in line, not counting the peer at `except`.
    pub(crate) fn is_first(&self, records: &Records<I>, except: Option<MemberKey>) -> bool {
        let is_in_line = |position: Position| {
            let is_candidate = |addr| self.is_candidate(addr);
            is_candidate(position.addr)
                && !records.is_passed_over(position, self.needs_quorum(), is_candidate)
        };
        let own = records.own_position;
        let mut ahead = records
            .iter()
            .map(|(position, _)| position)
            .filter(|position| {
                *position < own
                    && Some(position.addr) != except
                    && !self.demotions.contains(position.addr)
            });
        !ahead.any(is_in_line) && is_in_line(own)
    }

    /// Demotes a new or returning peer, if this node leads (LEAD-5).
    ///
    /// Only one side of a partition has a quorum, so its leader need not guess who was cut off. It
    /// keeps every such peer behind itself, whatever the peer's clock.
    pub(crate) fn on_up_with_quorum(
        &mut self,
        addr: MemberKey,
        rank: Option<u64>,
        records: &Records<I>,
        reachability: &ReachabilityCheck<I>,
    ) {
        if self.turn == Turn::Led && self.prospect(records, reachability, Some(addr)).is_some() {
            let rank = rank.unwrap_or_default().max(records.own_position.rank);
            self.demotions.insert(Position::new(rank, addr));
        }
    }

    /// Demotes a returning peer if this node is first, or pauses if this node was probably the one
    /// that was cut off (LEAD-5). The other side has then had a leader, and is about to demote it.
    pub(crate) fn on_return_without_quorum(
        &mut self,
        now: Instant,
        position: Position,
        peer: &DownPeer,
        records: &Records<I>,
    ) {
        if peer.was_isolated {
            self.pause(now);
        } else if peer.was_in_minority() {
            self.pause(now);
            self.demotions.defer(now, position);
        } else if self.is_first(records, Some(position.addr)) {
            self.demotions.insert(position);
        }
    }

    /// Returns whether this node and the active candidates that `counts` accepts make a quorum.
    /// The filter cannot run here, so the candidates are those of its latest run.
    pub(crate) fn is_quorum_as_last_read(
        &self,
        records: &Records<I>,
        counts: impl Fn(&MemberKey) -> bool,
    ) -> bool {
        let Quorum::Fixed(quorum) = self.quorum else {
            // This node, and a candidate without a record, cannot be pinged.
            let counts = |addr: &_| !records.peers.contains_key(addr) || counts(addr);
            return self.voters.electorate().is_quorum(counts);
        };
        let peers = records
            .peers
            .keys()
            .filter(|addr| self.is_candidate(**addr) && counts(addr));
        1 + self.unrecorded + peers.count() >= quorum
    }

    /// Returns this node's turn, if it is first in line without `except` and reaches its quorum.
    pub(crate) fn prospect(
        &self,
        records: &Records<I>,
        reachability: &ReachabilityCheck<I>,
        except: Option<MemberKey>,
    ) -> Option<Turn> {
        let unreachable = reachability.missed_pings();
        let can_lead = !self.is_unread()
            && self.is_first(records, except)
            && self.is_quorum_as_last_read(records, |addr| !unreachable.contains(addr));
        can_lead.then_some(self.turn)
    }

    /// Returns the demotions to publish. A peer that the filter has not seen is presumed to be a
    /// candidate, unless a leader would risk unseating the leader of another election.
    pub(crate) fn demotions(&self, records: &Records<I>) -> impl Iterator<Item = (u64, MemberKey)> {
        self.demotions.iter().filter(move |(_, addr)| {
            // A peer without a record would never obey, and so never free its place in the list.
            records.peers.get(addr).is_some_and(|peer| {
                let is_presumed = !self.needs_quorum() || !peer.record.may_lead();
                self.accepts(&peer.id).unwrap_or(is_presumed)
            })
        })
    }
}
