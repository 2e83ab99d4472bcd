//! The leader election state machine: peer records, demotions and the local rank.
//!
//! This file has the rank and the token. Each submodule adds the methods for one subject.

mod changes;
mod forget;
mod majority;
mod probes;
mod receipts;
mod sharing;

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use foca_core::Instant;

use crate::coordination::election::campaign::Campaign;
use crate::coordination::election::campaigns::Campaigns;
use crate::coordination::election::down_peers::DownPeers;
use crate::coordination::election::handover::Handover;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::quorum::Quorum;
use crate::coordination::election::ranking::{Participant, Position, Records, Standings, Tally};
use crate::coordination::election::reachability::ReachabilityCheck;
use crate::coordination::election::record::{Receipts, Record};
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::election::token::Token;
use crate::coordination::election::turn::Turn;
use crate::coordination::election::{Action, Context, MemberTable};
use crate::{Addressable, MemberView, View};

pub(crate) struct ElectionState<I: Addressable> {
    records: Arc<Records<I>>,
    /// This node's election record as most recently written to its metadata.
    published: Option<Record>,
    /// Whether the metadata has a record that is not withdrawn. Otherwise peers skip this node.
    is_advertised: bool,
    /// This node as its peers see it.
    announced: Option<MemberView<I>>,
    identity: I,
    token: Token,
    /// The greatest fencing token that any peer has published, in any election.
    greatest_token: u64,
    pub(crate) campaigns: Campaigns<I>,
    down_peers: DownPeers<I>,
    reachability: ReachabilityCheck<I>,
    handover: Handover<I>,
    /// After a step-down, this node also moves behind the members that it learns of until this
    /// time, because its successor may have started without being in its view yet.
    stays_last_until: Instant,
    /// Whether this node has yet to learn who leads. If so, it yields to any existing leader.
    is_newcomer: bool,
    /// Since when most probes fail, even through relays.
    cut_off_since: Option<Instant>,
    /// Whether that has outlasted the pause tolerance (LEAD-14).
    seems_cut_off: bool,
    /// Whether election records have changed since the previous [`run`](Self::run).
    is_dirty: bool,
    /// Whether the result of an election may have changed since waiting tasks were last woken.
    has_changed: bool,
    /// Whether a peer's receipts or claims have changed since jobs and shards were last told.
    has_new_work: bool,
    /// Whether a peer cannot read this node's rank from its record, and orders by generation.
    must_renew: bool,
    /// Whether the record may differ from `published`.
    must_publish: bool,
    /// Whether peers would name the wrong leader for as long as the rate limit delayed the metadata.
    must_flush: bool,
    /// Number of failed candidates that a majority had no room to count.
    failures_ignored: u64,
}

impl<I: Addressable> ElectionState<I> {
    pub(crate) fn new<'a>(
        now: Instant,
        identity: &I,
        participants: impl Iterator<Item = (&'a MemberView<I>, String)>,
    ) -> Self
    where
        I: 'a,
    {
        let peers = participants.filter_map(|(member, record)| {
            let participant = Participant::new(now, member, Record::parse(&record)?, None);
            Some((MemberKey::new(&member.id), participant))
        });
        let addr = MemberKey::new(identity);
        // For peers, having no record means the same as this one.
        let own = Record {
            is_withdrawn: true,
            ..Record::default()
        };
        let records = Records {
            own: own.clone(),
            own_position: Position::new(identity.generation(), addr),
            peers: peers.collect(),
        };

        let tokens = records.peers.values().map(|peer| peer.record.token);
        Self {
            greatest_token: tokens.max().unwrap_or_default(),
            records: Arc::new(records),
            published: Some(own),
            is_advertised: false,
            announced: None,
            identity: identity.clone(),
            token: Token::new(addr, identity.generation()),
            campaigns: Campaigns::new(),
            down_peers: DownPeers::new(),
            reachability: ReachabilityCheck::new(),
            handover: Handover::new(),
            stays_last_until: Instant::ZERO,
            is_newcomer: true,
            cut_off_since: None,
            seems_cut_off: false,
            is_dirty: true,
            has_changed: false,
            has_new_work: false,
            must_renew: false,
            must_publish: false,
            must_flush: false,
            failures_ignored: 0,
        }
    }
}

/// The rank and fencing token of the local node.
impl<I: Addressable> ElectionState<I> {
    /// Processes the changes since the previous call. Drain [`poll_action`](Self::poll_action)
    /// afterwards.
    pub(crate) fn run(&mut self, context: &Context<'_, I>) {
        debug_assert!(!self.must_renew, "the previous actions were not drained");
        let now = context.now;
        let members = context.members;
        let delay = context.handover_delay;
        if *members.local() != self.identity {
            self.adopt(members.local());
            // On `Wire::Foca2` a member renews its identity after being declared down. That costs
            // its rank, unless we requested the identity.
            if self.identity.generation() != self.records.own.rank {
                self.move_to_back(now, members, 0);
            }
        }

        self.settle(context);
        self.update_participation(context);
        for campaign in self.campaigns.iter_mut() {
            self.is_dirty |= campaign.handle_timeout(now, delay, &self.records);
        }
        self.check_majorities(context);
        self.campaigns.warn_if_misconfigured(now);
        self.reachability.is_in_doubt &= self.campaigns.any_with_quorum(|_| true);
        self.is_dirty |= self.reachability.run(now, delay, &self.records);
        self.is_dirty |= self.campaigns.are_waiting() != self.records.own.is_waiting;

        if !take(&mut self.is_dirty) {
            return;
        }
        self.has_changed = true;
        self.down_peers.retain(|addr| members.contains(addr));
        self.expire_voters(context);
        if self.campaigns.are_waiting() != self.records.own.is_waiting {
            Arc::make_mut(&mut self.records).own.is_waiting = self.campaigns.are_waiting();
        }

        let demotions = self.campaigns.demotions(&self.records);
        if demotions != self.records.own.demotions {
            Arc::make_mut(&mut self.records).own.demotions = demotions;
        }

        let own = self.records.own_position;
        let must_yield = self.is_newcomer && self.records.has_incumbent_behind(context);
        let records = &*self.records;
        let is_blocking = self.campaigns.is_blocking(now, records, &self.reachability);
        // One election does not unseat the leader of another.
        let prospect = || self.campaigns.prospect(records, &self.reachability);
        let is_demoted = records.is_demoted(own) && prospect() != Some(Turn::Led);
        let is_one_way = self.reachability.is_one_way(records) && prospect().is_none();
        if is_one_way {
            self.reachability.on_one_way_remedy();
        }
        if is_blocking {
            self.reachability.back_off(now);
        }
        if must_yield || is_demoted || is_blocking || is_one_way {
            // A demotion ends only when the rank changes, even if we are last already.
            self.move_to_back(now, members, own.rank);
            self.settle(context);
        }

        self.must_publish = self.published.as_ref() != Some(&self.records.own);
        let rank = self.records.own_position.rank;
        self.must_renew = is_one_way
            || self
                .campaigns
                .iter()
                .any(|campaign| campaign.must_renew(rank));
    }

    /// Handles the creation of the first `Election`, and the drop of the last (LEAD-13).
    fn update_participation(&mut self, context: &Context<'_, I>) {
        let has_lost_candidacy = self.campaigns.remove_dropped();
        let is_withdrawn = self.campaigns.is_empty();
        if is_withdrawn == self.records.own.is_withdrawn {
            // One record serves all elections, so an observer cannot withdraw from the others.
            if has_lost_candidacy {
                tracing::warn!(
                    "this member has dropped its election but still observes another, so peers \
                     wait for it when it is first in line; remove the tags that make it a candidate"
                );
                self.move_to_back(context.now, context.members, 0);
            }
            return;
        }
        Arc::make_mut(&mut self.records).own.is_withdrawn = is_withdrawn;
        if is_withdrawn {
            tracing::info!("withdrawing from the election, because its last handle was dropped");
        }

        // Peers have skipped this node, so one of them may lead. A new node keeps its rank, or
        // members that start together would overtake each other.
        if self.is_newcomer && !is_withdrawn {
            self.handover.restart(context.now);
            self.is_dirty = true;
        } else {
            self.move_to_back(context.now, context.members, 0);
        }
        self.settle(context);
    }

    pub(crate) fn poll_action(&mut self) -> Option<Action<I>> {
        if let Some(peer) = self.reachability.poll_ping() {
            return Some(Action::Ping(peer));
        }
        if take(&mut self.must_publish) {
            debug_assert!(self.published.as_ref() != Some(&self.records.own));
            self.must_flush = true;
            let own = self.published.insert(self.records.own.clone());
            return Some(Action::Publish(own.clone()));
        }
        debug_assert!(
            self.is_dirty || self.published.iter().all(|it| *it == self.records.own),
            "a change of the record set neither `is_dirty` nor `must_publish`"
        );
        if take(&mut self.must_flush) {
            return Some(Action::Flush);
        }
        let rank = self.records.own_position.rank;
        if take(&mut self.must_renew) && rank > self.identity.generation() {
            return self.identity.outrank(rank - 1).map(Action::Renew);
        }
        None
    }

    pub(crate) fn on_published(&mut self) {
        // The rate limit must not delay the record that peers now wait for (LEAD-10).
        debug_assert!(self.must_flush);
        self.is_advertised = !self.records.own.is_withdrawn;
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

    /// Returns whether a peer's receipts or claims have changed since the previous call.
    pub(crate) fn take_new_work(&mut self) -> bool {
        take(&mut self.has_new_work)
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
        records.own.demotions.clear();
        self.campaigns.iter_mut().for_each(Campaign::reset);
        self.down_peers.retain(|_| false);
        self.handover.restart(now);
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

    /// Acts on the result of an election's filter. Returns the fencing token if this node leads.
    pub(crate) fn conclude(
        &mut self,
        context: &Context<'_, I>,
        spec: &Arc<ElectionSpec<I>>,
        mut tally: Tally<I>,
    ) -> Option<u64> {
        let campaign = self.campaigns.get_or_start(spec);
        self.is_dirty |= campaign.on_read(context.now, &mut tally);
        if !tally.is_settled {
            return None;
        }

        self.must_flush |= tally.has_stale_tags;
        let was_candidate = campaign.accepts(context.members.local());
        let rank = self.records.own_position.rank;
        let had_to_renew = campaign.must_renew(rank);
        let was_waiting = campaign.turn() == Turn::Waiting;
        // Another thread may have stepped down or reported a rejection since the snapshot.
        let is_current = self.handover.is_settled() && !campaign.is_paused();
        let leads = is_current && tally.leader.as_ref().is_some_and(|leader| leader.is_me);
        // During a term only candidates count, or leaders of disjoint elections would keep
        // outbidding each other.
        let floor = if take(&mut campaign.is_in_term) {
            tally.token_floor
        } else {
            self.greatest_token
        };
        campaign.update(context, tally, is_current);

        // A returning candidate must not replace the leader. Moving back when the candidacy ends
        // too keeps the tags of the return from reaching peers before the new rank.
        let is_candidate = campaign.accepts(context.members.local());
        let has_changed = was_candidate
            .zip(is_candidate)
            .is_some_and(|(was, is)| was != is);
        if has_changed && !self.campaigns.iter().any(|other| other.is_in_term) {
            self.move_to_back(context.now, context.members, 0);
            return None;
        }

        let campaign = self.campaigns.get_or_start(spec);
        campaign.is_in_term = leads;
        if was_waiting && campaign.turn() != Turn::Waiting && campaign.needs_quorum() {
            // A successor may be on the minority side of a partition without knowing it yet.
            self.reachability.is_in_doubt = true;
        }
        // Mark dirty only if needed, because a run wakes all elections, which come back here.
        let is_renewal_due =
            campaign.must_renew(rank) && !had_to_renew && rank > self.identity.generation();
        let (records, reachability) = (&*self.records, &self.reachability);
        let has_new_demotions = self.campaigns.demotions(records) != records.own.demotions;
        self.is_dirty |= is_renewal_due
            || has_new_demotions
            || self
                .campaigns
                .is_blocking(context.now, records, reachability);
        leads.then(|| self.claim(floor))
    }

    /// Returns this node's fencing token, and publishes it so that later leaders pick greater ones.
    fn claim(&mut self, floor: u64) -> u64 {
        // A newcomer may yet yield to an incumbent, and peers skip a node that is not advertised.
        debug_assert!(!self.is_newcomer);
        debug_assert!(self.is_advertised || self.published.is_none());
        self.token.raise_above(floor);
        self.publish_token();
        if self.records.own.has_yielded {
            Arc::make_mut(&mut self.records).own.has_yielded = false;
            self.is_dirty = true;
        }
        self.token.value()
    }

    pub(crate) fn on_rejected(
        &mut self,
        now: Instant,
        spec: &Arc<ElectionSpec<I>>,
        stored_token: u64,
    ) {
        if self.token.raise_above(stored_token) {
            // The rejection may be the first sign that another member has taken over.
            self.campaigns.get_or_start(spec).pause(now);
            self.publish_token();
        }
    }

    pub(crate) fn step_down(&mut self, context: &Context<'_, I>) {
        self.move_to_back(context.now, context.members, 0);
        self.stays_last_until = context.now + context.handover_delay;
    }

    /// Publishes the receipts of this node's jobs. Returns whether they have changed.
    pub(crate) fn set_receipts(&mut self, receipts: Receipts) -> bool {
        let has_changed = receipts != self.records.own.receipts;
        if has_changed {
            Arc::make_mut(&mut self.records).own.receipts = receipts;
            self.must_publish = true;
        }
        has_changed
    }

    fn publish_token(&mut self) {
        if self.records.own.token != self.token.value() {
            Arc::make_mut(&mut self.records).own.token = self.token.value();
            self.is_dirty = true;
        }
    }

    pub(crate) const fn changes_forgotten(&self) -> u64 {
        self.handover.changes_forgotten + self.failures_ignored
    }

    /// Returns the inputs to an election, or `None` while a read would be of no use.
    pub(crate) fn standings(
        &mut self,
        spec: &Arc<ElectionSpec<I>>,
        view: View<I>,
        accepts_foca2: bool,
    ) -> Option<Standings<I>> {
        let campaign = self.campaigns.get_or_start(spec);
        let is_settled = self.handover.is_settled() && !campaign.is_paused();
        campaign.is_in_term &= is_settled;
        if !is_settled && spec.quorum != Quorum::Majority {
            return None;
        }

        let failed = campaign.voters.failed();
        let newcomers = self.handover.newcomers();
        let demoted = newcomers
            .iter()
            .filter(|addr| campaign.demotions.contains(**addr));
        Some(Standings {
            view,
            quorum: spec.quorum,
            failed: failed
                .map(|it| (MemberKey::new(&it.id), it.id.clone()))
                .collect(),
            is_settled,
            records: Arc::clone(&self.records),
            unreachable: self.reachability.unreachable(campaign.turn()),
            demoted_newcomers: demoted.copied().collect(),
            newcomers,
            recent: self.handover.recent(),
            announced: self.announced.clone(),
            is_advertised: self.is_advertised,
            accepts_foca2,
        })
    }

    /// Returns the time at which the next handover delay ends or a deferred demotion is due.
    pub(crate) fn poll_timeout(&self, handover_delay: Duration) -> Option<Instant> {
        let campaigns = self.campaigns.iter();
        let deadlines = [
            campaigns
                .filter_map(|it| it.poll_timeout(handover_delay))
                .min(),
            self.reachability.poll_timeout(handover_delay),
            self.handover.poll_timeout(handover_delay),
        ];
        deadlines.into_iter().flatten().min()
    }
}
