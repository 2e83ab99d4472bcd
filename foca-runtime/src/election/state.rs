//! The leader election state machine: peer records, demotions and the local rank.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use foca_core::Instant;
use foca_meta::QueryError;

use crate::election::demotions::Demotions;
use crate::election::down_peers::DownPeers;
use crate::election::handover::Handover;
use crate::election::member_key::MemberKey;
use crate::election::ranking::{Participant, Position, Records, Standings, Turn};
use crate::election::reachability::ReachabilityCheck;
use crate::election::record::Record;
use crate::election::stability::Stability;
use crate::election::token::Token;
use crate::election::{Action, Context, MemberTable};
use crate::log_throttle::LogThrottle;
use crate::view::publisher::MemberChange;
use crate::{Addressable, GoneReason, MemberView, View};

pub(crate) struct ElectionState<I: Addressable> {
    records: Arc<Records<I>>,
    /// This node's election record as most recently written to its metadata.
    published: Option<Record>,
    /// This node as its peers see it.
    announced: Option<MemberView<I>>,
    identity: I,
    token: Token,
    /// The greatest fencing token of any departed peer.
    departed_token: u64,
    demotions: Demotions,
    down_peers: DownPeers<I>,
    /// Whether any election of this node requires a quorum.
    pub(crate) has_quorum: bool,
    pub(crate) reachability: ReachabilityCheck<I>,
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
    /// Whether the result of an election may have changed since waiting tasks were last woken.
    has_changed: bool,
    /// Whether a peer cannot read this node's rank from its record, and orders by generation.
    must_renew: bool,
    /// Whether the record may differ from `published`.
    must_publish: bool,
    pub(crate) blocked_log: LogThrottle,
}

/// Handlers for view changes.
impl<I: Addressable> ElectionState<I> {
    pub(crate) fn new<'a>(
        identity: &I,
        stability: &Stability,
        participants: impl Iterator<Item = (&'a MemberView<I>, String)>,
    ) -> Self
    where
        I: 'a,
    {
        let peers = participants.filter_map(|(member, record)| {
            let participant = Participant::new(member, Record::parse(&record)?, None);
            Some((MemberKey::new(&member.id), participant))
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
            identity: identity.clone(),
            token: Token::new(addr, identity.generation()),
            departed_token: 0,
            demotions: Demotions::default(),
            down_peers: DownPeers::new(),
            has_quorum: false,
            reachability: ReachabilityCheck::new(),
            handover: Handover::new(stability.changed_at),
            legacy_successor: None,
            stays_last_until: Instant::ZERO,
            is_newcomer: true,
            is_dirty: true,
            has_changed: false,
            must_renew: false,
            must_publish: false,
            blocked_log: LogThrottle::default(),
        }
    }

    pub(crate) fn on_change(&mut self, now: Instant, change: MemberChange<I>) {
        match change {
            MemberChange::Active {
                before,
                after,
                hidden_tag,
            } => {
                let record = hidden_tag.as_deref().and_then(Record::parse);
                let known = self.records.peers.get(&MemberKey::new(&after.id));
                let is_known = after.is_me || known.map(|peer| &peer.record) == record.as_ref();
                if before.as_deref() != Some(&after) || !is_known {
                    self.on_active(now, before.as_deref(), &after, record);
                }
            }
            MemberChange::Departed {
                member,
                reason,
                remaining,
                was_isolated,
            } => {
                self.on_departed(now, &member, reason, remaining, was_isolated);
            }
            // Peers decide by this entry whether we are a candidate, so the handover delay counts
            // from its change.
            MemberChange::Published(member) => {
                if let Some(before) = self.announced.take().filter(|before| *before != member) {
                    self.remember(now, &before);
                    self.is_dirty = true;
                }
                self.announced = Some(member);
            }
        }
    }

    /// Handles a new active member, or a change to an active member's view entry or election
    /// record.
    fn on_active(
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
                self.reachability.turn = None;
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
        if self.has_quorum {
            self.reachability.on_up(now, addr, down_peer.is_some());
            // Only one side of a partition has a quorum, so its leader need not guess who was cut
            // off. It keeps every such peer behind itself, whatever the peer's clock.
            if self.reachability.is_leading(&self.records) {
                let rank = down_peer.and_then(|peer| peer.rank).unwrap_or_default();
                self.demotions
                    .insert(addr, rank.max(self.records.own_position.rank));
            }
        } else if let Some(down_peer) = down_peer {
            if down_peer.was_isolated || down_peer.was_in_minority() {
                // The other side of the partition has had a leader, and is about to demote us.
                self.handover.restart(now);
            }
            self.demotions
                .on_return(now, addr, &down_peer, &self.records);
        }
    }

    /// Handles a member that failed or left. `members` is the number of remaining active members.
    fn on_departed(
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
        self.reachability.on_departed(addr);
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
    /// Processes the changes since the previous call. Drain [`poll_action`](Self::poll_action)
    /// afterwards.
    pub(crate) fn run(&mut self, context: &Context<'_, I>) {
        let Context {
            now,
            members,
            handover_delay,
            ..
        } = *context;
        if *members.local() != self.identity {
            self.adopt(members.local());
            // On `Wire::Foca2` a member renews its identity after being declared down. That costs
            // its rank, unless we requested the identity.
            if self.identity.generation() != self.records.own.rank {
                self.move_to_back(now, members, 0);
            }
        }
        self.settle(context);
        self.is_dirty |= self.demotions.handle_timeout(now, &self.records);
        self.is_dirty |=
            self.has_quorum && self.reachability.run(now, handover_delay, &self.records);
        if !take(&mut self.is_dirty) {
            return;
        }
        self.has_changed = true;
        self.down_peers.retain(|addr| members.contains(addr));
        let demotions = self.demotions.list(&self.records);
        if demotions != self.records.own.demotions {
            Arc::make_mut(&mut self.records).own.demotions = demotions;
        }
        let own = self.records.own_position;
        let must_yield = self.is_newcomer && self.records.has_incumbent_behind(own);
        let is_blocking = self.reachability.is_blocking(&self.records);
        let is_one_way = self.reachability.poll_one_way(&self.records);
        if must_yield || is_blocking || is_one_way || self.records.is_demoted(own) {
            // A demotion ends only when the rank changes, even if we are last already.
            self.move_to_back(now, members, own.rank);
            self.settle(context);
        }
        self.must_publish = self.published.as_ref() != Some(&self.records.own);
        let rank = self.records.own_position.rank;
        self.must_renew = is_one_way || self.legacy_successor.is_some_and(|next| next <= rank);
    }

    pub(crate) fn poll_action(&mut self) -> Option<Action<I>> {
        if let Some(peer) = self.reachability.poll_ping() {
            return Some(Action::Ping(peer));
        }
        if take(&mut self.must_publish) {
            let own = &self.records.own;
            // Peers would name the wrong leader for as long as the rate limit delayed these.
            let is_urgent = self.published.replace(own.clone()).is_none_or(|before| {
                (before.rank, &before.demotions) != (own.rank, &own.demotions)
            });
            let record = own.to_string();
            return Some(Action::Publish { record, is_urgent });
        }
        let rank = self.records.own_position.rank;
        if take(&mut self.must_renew) && rank > self.identity.generation() {
            return self.identity.outrank(rank - 1).map(Action::Renew);
        }
        None
    }

    /// Handles a record that the metadata cannot carry, as on `Wire::Foca2`.
    pub(crate) fn on_publish_failed(&mut self) {
        self.published = None;
        self.must_renew = true;
    }

    /// Returns whether the result of an election may have changed since the previous call.
    pub(crate) fn take_changed(&mut self) -> bool {
        take(&mut self.has_changed)
    }

    pub(crate) fn set_legacy_successor(&mut self, generation: Option<u64>) {
        // Mark dirty only if needed: a run wakes all elections, and two that disagree would loop.
        let rank = self.records.own_position.rank;
        self.is_dirty |=
            rank > self.identity.generation() && generation.is_some_and(|next| next <= rank);
        self.legacy_successor = generation;
    }

    /// Records that this node is first in line in an election with a quorum.
    pub(crate) fn on_turn(&mut self, turn: Turn) {
        self.reachability.on_turn(turn);
        self.is_dirty |= self.reachability.is_blocking(&self.records);
    }

    /// Handles a completed query, in case it is a reachability ping.
    pub(crate) fn on_response(&mut self, now: Instant, query_id: u32, error: Option<&QueryError>) {
        self.is_dirty |= self
            .reachability
            .on_response(now, &self.records, query_id, error);
    }

    /// Expires the handover delays that have elapsed.
    fn settle(&mut self, context: &Context<'_, I>) {
        self.has_changed |= self.handover.expire(context);
        self.is_newcomer &= !self.handover.is_settled();
    }

    /// Moves this node to the back of the line of succession, with a rank above `floor`.
    fn move_to_back(&mut self, now: Instant, members: &dyn MemberTable<I>, floor: u64) {
        let ranks = self.records.peers.values().map(|peer| peer.rank);
        let known = ranks.chain(self.down_peers.ranks());
        self.rank_behind(known.fold(floor.max(members.latest_generation()), u64::max));
        let records = Arc::make_mut(&mut self.records);
        records.own.has_yielded = true;
        // Our demotions of peers were decided on the losing side of the partition.
        records.own.demotions.clear();
        self.demotions = Demotions::default();
        self.reachability.turn = None;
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

    pub(crate) fn step_down(&mut self, context: &Context<'_, I>) {
        self.move_to_back(context.now, context.members, 0);
        self.stays_last_until = context.now + context.handover_delay;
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
            unreachable: self.reachability.unreachable(),
            legacy_successor: self.legacy_successor,
            demoted_newcomers: demoted.copied().collect(),
            newcomers,
            recent,
        }
    }

    /// Returns the time at which the next handover delay ends or a deferred demotion is due.
    pub(crate) fn poll_timeout(&self, handover_delay: Duration) -> Option<Instant> {
        let deferred = self.demotions.poll_timeout();
        let returned = self.reachability.poll_timeout(handover_delay);
        [
            deferred,
            returned,
            self.handover.poll_timeout(handover_delay),
        ]
        .into_iter()
        .flatten()
        .min()
    }
}
