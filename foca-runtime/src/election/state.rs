//! The leader election state machine: peer records, demotions and the local rank.

use std::collections::BTreeSet;
use std::sync::Arc;

use foca_core::{Broadcasts, Codec, Instant};
use foca_meta::QueryError;

use crate::election::HANDOVER_DELAY;
use crate::election::demotions::Demotions;
use crate::election::down_peers::DownPeers;
use crate::election::handover::Handover;
use crate::election::member_key::MemberKey;
use crate::election::ranking::{Participant, Position, Records, Standings, Turn};
use crate::election::reachability::ReachabilityCheck;
use crate::election::record::Record;
use crate::election::stability::Stability;
use crate::election::token::Token;
use crate::node::Node;
use crate::view::published::PublishedValue;
use crate::{Addressable, GoneReason, MemberView, View};

/// Anti-entropy interval of an election participant, in probe periods. It is short because a lost
/// election record can leave no leader, and repair takes ten seconds or more by default.
const ANTI_ENTROPY_PERIODS: u32 = 2;

pub(crate) struct ElectionState<I: Addressable> {
    records: Arc<Records<I>>,
    /// This node's election record as most recently written to its metadata.
    published: Option<Record>,
    /// This node as its peers see it.
    announced: Option<MemberView<I>>,
    published_value: PublishedValue<I>,
    identity: I,
    token: Token,
    /// The greatest fencing token of any departed peer.
    departed_token: u64,
    demotions: Demotions,
    down_peers: DownPeers<I>,
    /// Tracks which peers respond to pings. Created once an election requires a quorum.
    reachability: Option<ReachabilityCheck<I>>,
    handover: Handover<I>,
    /// The most recently computed generation of the next candidate that runs version 0.1.0.
    legacy_successor: Option<u64>,
    /// After a step-down, this node also moves behind the members that it learns of until this
    /// time, because its successor may have started without being in its view yet.
    stays_last_until: Instant,
    /// Whether this node has yet to learn who leads. If so, it yields to any existing leader.
    is_newcomer: bool,
    /// Whether election records have changed since the previous [`run`](Self::run).
    is_dirty: bool,
    /// Incremented whenever the result of an election may have changed.
    pub(crate) version: u64,
}

/// Handlers for view changes.
impl<I: Addressable> ElectionState<I> {
    pub(crate) fn new<'a>(
        identity: &I,
        stability: &Stability,
        participants: impl Iterator<Item = (&'a MemberView<I>, Record)>,
    ) -> Self
    where
        I: 'a,
    {
        let peers = participants.map(|(member, record)| {
            let participant = Participant::new(member, record, None);
            (MemberKey::new(&member.id), participant)
        });
        let addr = MemberKey::new(identity);
        let records = Records {
            own: Record::default(),
            own_position: Position::new(identity.generation(), addr),
            peers: peers.collect(),
        };
        Self {
            records: Arc::new(records),
            published: None,
            announced: None,
            published_value: PublishedValue::new(),
            identity: identity.clone(),
            token: Token::new(addr, identity.generation()),
            departed_token: 0,
            demotions: Demotions::default(),
            down_peers: DownPeers::new(),
            reachability: None,
            handover: Handover::new(stability.changed_at),
            legacy_successor: None,
            stays_last_until: Instant::ZERO,
            is_newcomer: true,
            is_dirty: true,
            version: 0,
        }
    }

    /// Returns whether `record` equals the stored election record of this member.
    pub(crate) fn knows(&self, member: &I, record: Option<&Record>) -> bool {
        let known = self.records.peers.get(&MemberKey::new(member));
        *member == self.identity || known.map(|peer| &peer.record) == record
    }

    /// Handles a new active member, or a change to an active member's view entry or election
    /// record.
    pub(crate) fn on_active(
        &mut self,
        now: Instant,
        before: Option<&MemberView<I>>,
        member: &MemberView<I>,
        record: Option<Record>,
    ) {
        self.is_dirty = true;
        if member.is_me {
            return;
        }
        if let Some(before) = before {
            self.remember(now, before);
        }
        let addr = MemberKey::new(&member.id);
        if before.is_none_or(|before| before.id != member.id) {
            self.on_up(now, addr, &member.id);
        }
        if before.is_none_or(|before| before.id != member.id || before.value().is_none()) {
            self.handover.add_newcomer(now, addr);
            if now < self.stays_last_until {
                self.rank_behind(member.id.generation());
            }
        }
        let known = self.remove_record(addr);
        if let Some(record) = record {
            let has_new_token = |known: &Participant<I>| known.record.token != record.token;
            if known.as_ref().is_some_and(has_new_token) && !self.demotions.contains(addr) {
                // The peer may have taken over. If not, the next evaluation starts a new turn.
                self.end_turn();
            }
            let participant = Participant::new(member, record, known);
            Arc::make_mut(&mut self.records)
                .peers
                .insert(addr, participant);
        } else if let Some(known) = known {
            self.departed_token = self.departed_token.max(known.record.token);
        }
        self.demotions
            .on_rank(addr, Some(self.records.position(member).rank));
    }

    /// Handles a peer that has joined, restarted, or returned after being declared down.
    fn on_up(&mut self, now: Instant, addr: MemberKey, id: &I) {
        let down_peer = self.down_peers.on_up(id);
        let Some(reachability) = &mut self.reachability else {
            if let Some(down_peer) = down_peer {
                if down_peer.was_isolated || down_peer.was_in_minority() {
                    // The other side of the partition has had a leader, and is about to demote us.
                    self.handover.restart(now);
                }
                self.demotions
                    .on_return(now, addr, &down_peer, &self.records);
            }
            return;
        };
        reachability.on_up(now, addr, down_peer.is_some());
        // Only one side of a partition has a quorum, so its leader need not guess who was cut off.
        // It keeps every such peer behind itself, whatever the peer's clock.
        if reachability.is_leading(&self.records) {
            let rank = down_peer.and_then(|peer| peer.rank).unwrap_or_default();
            self.demotions
                .insert(addr, rank.max(self.records.own_position.rank));
        }
    }

    /// Handles a member that failed or left. `members` is the number of remaining active members.
    pub(crate) fn on_departed(
        &mut self,
        now: Instant,
        member: &MemberView<I>,
        reason: GoneReason,
        members: usize,
        is_isolated: bool,
    ) {
        self.is_dirty = true;
        self.remember(now, member);
        if member.is_me {
            return;
        }
        let addr = MemberKey::new(&member.id);
        self.demotions.on_rank(addr, None);
        if let Some(reachability) = &mut self.reachability {
            reachability.on_departed(addr);
        }
        let known = self.remove_record(addr);
        let token = known.as_ref().map_or(0, |peer| peer.record.token);
        self.departed_token = self.departed_token.max(token);
        match reason {
            GoneReason::Down => {
                let rank = known.map(|peer| peer.rank);
                self.down_peers
                    .on_down(now, &member.id, rank, members, is_isolated);
            }
            GoneReason::Left | GoneReason::Replaced => self.down_peers.on_left(),
        }
    }

    fn remove_record(&mut self, addr: MemberKey) -> Option<Participant<I>> {
        self.records.peers.get(&addr)?;
        Arc::make_mut(&mut self.records).peers.remove(&addr)
    }

    /// Keeps a superseded view entry until the handover delay has passed.
    fn remember(&mut self, now: Instant, was: &MemberView<I>) {
        let position = self.records.position(was);
        let is_demoted_newcomer =
            self.demotions.contains(position.addr) && self.handover.is_newcomer(position.addr);
        if was.is_me || !(is_demoted_newcomer || self.records.is_demoted(position)) {
            self.handover
                .remember(now, self.records.own_position, position, was);
        }
    }
}

/// The rank and fencing token of the local node.
impl<I: Addressable> ElectionState<I> {
    /// Processes the changes since the previous call and publishes this node's election record.
    ///
    /// Returns a new identity to adopt if some peer cannot read this node's rank from the record
    /// and orders candidates by generation instead. Peers see the new identity as a restart.
    pub(crate) fn run<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &mut Node<I, C, B>,
        stability: &Stability,
    ) -> Option<I> {
        if *node.identity() != self.identity {
            self.adopt(node.identity());
            // On `Wire::Foca2` a member renews its identity after being declared down. That costs
            // its rank, unless we requested the identity.
            if self.identity.generation() != self.records.own.rank {
                self.move_to_back(now, node, 0);
            }
        }
        if let Some(member) = self.published_value.poll(node) {
            self.on_published(now, member);
        }
        self.settle(now, stability);
        self.is_dirty |= self.demotions.handle_timeout(now, &self.records);
        if let Some(reachability) = &mut self.reachability {
            self.is_dirty |= reachability.run(now, node, &self.records);
        }
        if !std::mem::take(&mut self.is_dirty) {
            return None;
        }
        self.version += 1;
        self.down_peers.retain(|addr| node.member(addr).is_some());
        let demotions = self.demotions.list(&self.records);
        if demotions != self.records.own.demotions {
            Arc::make_mut(&mut self.records).own.demotions = demotions;
        }
        let own = self.records.own_position;
        let must_yield = self.is_newcomer && self.records.has_incumbent_behind(own);
        let is_blocking = self
            .reachability
            .as_ref()
            .is_some_and(|check| check.is_blocking(&self.records));
        if must_yield || is_blocking || self.records.is_demoted(own) {
            // A demotion ends only when the rank changes, even if we are last already.
            self.move_to_back(now, node, own.rank);
            self.settle(now, stability);
        }
        let rank = self.records.own_position.rank;
        let is_unseen =
            !self.publish(now, node) || self.legacy_successor.is_some_and(|next| next <= rank);
        (is_unseen && rank > self.identity.generation())
            .then(|| self.identity.outrank(rank - 1))
            .flatten()
    }

    /// Handles a change of this node's published metadata. Peers decide by that whether it is a
    /// candidate, so the handover delay counts from the publication.
    fn on_published(&mut self, now: Instant, member: MemberView<I>) {
        if let Some(before) = self.announced.take().filter(|before| *before != member) {
            self.remember(now, &before);
            self.is_dirty = true;
        }
        self.announced = Some(member);
    }

    /// Writes the local election record to the node's metadata. Returns `false` if that fails.
    fn publish<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &mut Node<I, C, B>,
    ) -> bool {
        let own = &self.records.own;
        if self.published.as_ref() == Some(own) {
            return true;
        }
        let text = own.to_string();
        if node
            .update_local_meta(now, |value| value.election = Some(text))
            .is_err()
        {
            return false;
        }
        // Peers would name the wrong leader for as long as the rate limit delayed these.
        let is_urgent = self
            .published
            .replace(own.clone())
            .is_none_or(|before| (before.rank, &before.demotions) != (own.rank, &own.demotions));
        let interval = node.config().probe_period * ANTI_ENTROPY_PERIODS;
        if let Some(meta) = &mut node.meta {
            meta.limit_anti_entropy_interval(interval);
            if is_urgent {
                meta.publish_now(now, &node.foca);
            }
        }
        true
    }

    pub(crate) fn set_legacy_successor(&mut self, generation: Option<u64>) {
        // Mark dirty only if needed: a run wakes all elections, and two that disagree would loop.
        let rank = self.records.own_position.rank;
        self.is_dirty |=
            rank > self.identity.generation() && generation.is_some_and(|next| next <= rank);
        self.legacy_successor = generation;
    }

    /// Restarts the handover delay after a stall, because the view may be stale.
    pub(crate) const fn on_stall(&mut self, now: Instant) {
        self.handover.restart(now);
    }

    pub(crate) fn require_quorum(&mut self) {
        self.reachability.get_or_insert_with(ReachabilityCheck::new);
    }

    /// Records that this node is first in line in an election with a quorum.
    pub(crate) fn on_turn(&mut self, turn: Turn) {
        if let Some(reachability) = &mut self.reachability {
            reachability.on_turn(turn);
            self.is_dirty |= reachability.is_blocking(&self.records);
        }
    }

    fn end_turn(&mut self) {
        if let Some(reachability) = &mut self.reachability {
            reachability.turn = None;
        }
    }

    /// Handles a completed query, in case it is a reachability ping.
    pub(crate) fn on_response<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &mut Node<I, C, B>,
        query_id: u32,
        error: Option<&QueryError>,
    ) {
        if let Some(reachability) = &mut self.reachability {
            self.is_dirty |= reachability.on_response(now, node, query_id, error);
        }
    }

    /// Expires the handover delays that have elapsed.
    fn settle(&mut self, now: Instant, stability: &Stability) {
        self.version += u64::from(self.handover.expire(now, stability));
        self.is_newcomer &= !self.handover.is_settled();
    }

    /// Moves this node to the back of the line of succession, with a rank above `floor`.
    fn move_to_back<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &Node<I, C, B>,
        floor: u64,
    ) {
        let generations = node.all_members().map(|member| member.id.generation());
        let ranks = self.records.peers.values().map(|peer| peer.rank);
        let known = generations.chain(ranks).chain(self.down_peers.ranks());
        self.rank_behind(known.fold(floor, u64::max));
        let records = Arc::make_mut(&mut self.records);
        records.own.has_yielded = true;
        // Our demotions of peers were decided on the losing side of the partition.
        records.own.demotions.clear();
        self.demotions = Demotions::default();
        self.end_turn();
        self.down_peers.retain(|_| false);
        self.handover.restart(now);
        self.is_newcomer = false;
        self.is_dirty = true;
    }

    /// Raises this node's rank above `rank` if necessary.
    fn rank_behind(&mut self, rank: u64) {
        if rank >= self.records.own_position.rank {
            let records = Arc::make_mut(&mut self.records);
            records.own.rank = rank.saturating_add(1);
            records.own_position.rank = records.own.rank;
        }
    }

    fn adopt(&mut self, identity: &I) {
        self.identity = identity.clone();
        // Peers take this for a new member, so two that step down would keep overtaking each other.
        self.stays_last_until = Instant::ZERO;
        let records = Arc::make_mut(&mut self.records);
        let rank = records.own.rank.max(identity.generation());
        records.own_position = Position::new(rank, MemberKey::new(identity));
        // The holder has changed, so a store would reject the old token.
        self.token.raise_above(self.token.value().max(rank));
        self.is_dirty = true;
    }

    /// Returns this node's fencing token, and publishes it so that later leaders pick greater ones.
    pub(crate) fn claim(&mut self, now: Instant, floor: u64) -> u64 {
        self.token.raise_above(floor.max(self.departed_token));
        self.publish_token();
        if self.records.own.has_yielded {
            Arc::make_mut(&mut self.records).own.has_yielded = false;
            self.is_dirty = true;
        }
        self.token.take(now)
    }

    pub(crate) fn on_rejected(&mut self, now: Instant, stored_token: u64) {
        if self.token.raise_above(stored_token) {
            // The rejection may be the first sign that another member has taken over.
            self.handover.restart(now);
            self.publish_token();
        }
    }

    pub(crate) fn step_down<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &Node<I, C, B>,
    ) {
        self.move_to_back(now, node, 0);
        self.stays_last_until = now + HANDOVER_DELAY;
    }

    /// Raises the fencing token after a store has rejected it. This covers stores that do not
    /// reveal which token they hold.
    pub(crate) fn on_rejected_blindly(&mut self, now: Instant, stability: &Stability) {
        self.token
            .raise_blindly(self.departed_token, stability.clock_millis(now));
        self.publish_token();
    }

    fn publish_token(&mut self) {
        if self.records.own.token != self.token.value() {
            Arc::make_mut(&mut self.records).own.token = self.token.value();
            self.is_dirty = true;
        }
    }

    pub(crate) const fn is_settled(&self) -> bool {
        self.handover.is_settled()
    }

    pub(crate) const fn changes_forgotten(&self) -> u64 {
        self.handover.changes_forgotten
    }

    pub(crate) fn standings(&self, view: View<I>) -> Standings<I> {
        let reachability = self.reachability.as_ref();
        let newcomers = self.handover.newcomers();
        let demoted = newcomers
            .iter()
            .filter(|addr| self.demotions.contains(**addr));
        let mut recent = self.handover.recent();
        let announced = self.announced.iter().cloned();
        recent.extend(announced.map(|member| (self.records.own_position, member)));
        Standings {
            view,
            records: Arc::clone(&self.records),
            unreachable: reachability.map_or_else(BTreeSet::new, ReachabilityCheck::unreachable),
            legacy_successor: self.legacy_successor,
            demoted_newcomers: demoted.copied().collect(),
            newcomers,
            recent,
        }
    }

    /// Returns the time at which the next handover delay ends or a deferred demotion is due.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let deferred = self.demotions.poll_timeout();
        let returned = self
            .reachability
            .as_ref()
            .and_then(ReachabilityCheck::poll_timeout);
        [deferred, returned, self.handover.poll_timeout()]
            .into_iter()
            .flatten()
            .min()
    }
}
