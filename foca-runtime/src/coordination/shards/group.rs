//! One group of shards on one node.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use foca_core::{Config, Instant};

use crate::coordination::election::MemberTable;
use crate::coordination::election::claim::Claim;
use crate::coordination::election::electorate::Electorate;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::shards::division::{Division, ruling_count};
use crate::coordination::shards::lease::Lease;
use crate::coordination::shards::peers::Peers;
use crate::coordination::shards::renewals::{Need, Renewals, SendPing};
use crate::coordination::shards::report::Report;
use crate::coordination::shards::slot::{Awaited, Situation, Slot, Step};
use crate::coordination::shards::timing::Timing;
use crate::view::ring_tags::weight;
use crate::{Addressable, MemberView, View};

/// What a decision reads from the node.
pub(crate) struct Inputs<'a, I: Addressable> {
    pub(crate) now: Instant,
    pub(crate) config: &'a Config,
    pub(crate) members: &'a dyn MemberTable<I>,
    pub(crate) view: &'a View<I>,
    /// The active peers that have a claim in the group.
    pub(crate) claims: Vec<(MemberView<I>, Arc<Claim>)>,
    /// The voters, if this node is a ready candidate that is not leaving.
    pub(crate) electorate: Option<Electorate<I>>,
}

/// The metrics of a group.
pub(crate) struct Metrics<'a> {
    pub(crate) name: &'a str,
    pub(crate) held: usize,
    pub(crate) unheld: usize,
    pub(crate) overdue: usize,
    pub(crate) failing: usize,
    pub(crate) failures: u64,
    pub(crate) conflicts: u64,
}

pub(crate) struct Group<I> {
    count: u32,
    /// It is weak, so that no filter is dropped under the node lock. It is empty once the
    /// application has dropped its `Shards`.
    election: Weak<ElectionSpec<I>>,
    /// The voters at the latest decision, if this node was a candidate.
    electorate: Option<(MemberKey, Electorate<I>)>,
    timing: Timing,
    lease: Lease,
    peers: Peers<I>,
    division: Division,
    slots: BTreeMap<u32, Slot>,
    report: Report,
}

/// The steps of a decision, in their order.
impl<I: Addressable> Group<I> {
    pub(super) const fn election(&self) -> &Weak<ElectionSpec<I>> {
        &self.election
    }

    /// Advances the lease and the shards. Returns whether the application has a guard to take or to
    /// drop.
    pub(super) fn update(&mut self, inputs: Inputs<'_, I>, renewals: &Renewals) -> bool {
        let Inputs { now, view, .. } = inputs;
        let me = MemberKey::new(inputs.members.local());

        // The application may have dropped its `Shards` since the voters were read.
        let is_candidate = |it: &Electorate<I>| it.active.contains_key(&me) && self.is_declared();
        let electorate = inputs.electorate.filter(is_candidate);
        let voters = electorate.as_ref().map_or(0, |it| it.voters);
        self.timing.update(inputs.config, voters);

        // After a pause, a peer that took over during it may already have departed again.
        let was_alone = self.peers.is_empty();
        self.peers
            .update((now, self.timing), (view, inputs.members), inputs.claims);
        let is_alone = was_alone && self.peers.is_empty();

        let had_lease = self.lease.is_held();
        let confirmed = electorate
            .as_ref()
            .and_then(|it| renewals.confirmed(now, it, me));
        match &electorate {
            // The missing voters may list us as failed too. If a brief heal let us renew the lease,
            // some of them would not know, and would take our shards while it lasts.
            Some(it) if had_lease && !it.is_quorum(|_| true) => self.lease = Lease::Lapsed(now),
            Some(_) => self.lease.update(now, self.timing, confirmed, is_alone),
            None => self.lease.resign(),
        }
        match self.lease.missing_since() {
            Some(_) if had_lease => self.report.on_lapse(),
            Some(since) => self.report.on_missing_lease(now, since),
            None => {}
        }
        self.electorate = electorate.map(|it| (me, it));

        self.divide(now, view);
        self.update_slots(now, confirmed)
    }

    fn divide(&mut self, now: Instant, view: &View<I>) {
        let Some(me) = view.me().filter(|_| self.lease.is_open(now)) else {
            self.division = Division::default();
            return;
        };

        // If another election uses the same name, sharing with its members would silently leave
        // work undone. Their claims cause a loud wait instead.
        let open = self
            .peers
            .iter()
            .filter(|peer| peer.is_active() && peer.claim.is_open && self.is_voter(&peer.member));
        let open = open.map(|peer| (&peer.member, peer.claim.count));
        let open = Vec::from_iter(open.chain([(me, self.count)]));

        if let Some((member, _)) = open.iter().find(|(it, _)| weight(it).is_none()) {
            self.report.on_invalid_weight(now, member.label());
        }

        // If members that get no shards could outvote the others, all work would stop.
        let votes = open.iter().filter(|(it, _)| weight(it) != Some(0.0));
        let ruling = ruling_count(votes.map(|(_, count)| *count)).unwrap_or(self.count);
        if ruling == self.count {
            let members = open.iter().filter(|(_, count)| *count == ruling);
            self.division.update(ruling, members.map(|it| it.0));
        } else {
            self.division = Division::default();
            self.report.on_other_count(now, self.count, ruling);
        }
    }

    fn update_slots(&mut self, now: Instant, confirmed: Option<Instant>) -> bool {
        let (own, count) = (self.division.own(), self.count);
        let mut must_wake = false;
        self.slots.retain(|&number, slot| {
            let mut active = self.peers.iter().filter(|peer| peer.is_active());
            let holder = active.find(|peer| peer.claim.holds(number, count));
            if let Some(peer) = holder
                && slot.on_held_by_peer()
            {
                self.report.on_conflict(now, number, peer.member.label());
            }

            let step = slot.update(Situation {
                now,
                claim_delay: self.timing.claim_delay,
                confirmed,
                is_own: own.contains(&number),
                is_in_doubt: self.peers.is_in_doubt(number, count),
                is_blocked: self.peers.blocker(number, count).is_some(),
                is_held_by_peer: holder.is_some(),
            });
            match step {
                Some(Step::Taken) => self.report.on_taken(now, number),
                Some(Step::Failed(delay)) => self.report.on_failure(now, number, delay),
                Some(Step::Released) => self.report.on_released(now, number),
                Some(Step::Revoked | Step::Withdrawn) | None => {}
            }
            must_wake |= step == Some(Step::Revoked) || slot.is_offered(now);
            !matches!(step, Some(Step::Released | Step::Withdrawn))
        });

        // A wish starts only when the doubt ends, so that a quorum must respond after that.
        for &number in own {
            if !self.peers.is_in_doubt(number, count) {
                self.slots.entry(number).or_insert_with(|| Slot::new(now));
            }
        }
        must_wake
    }

    /// Returns the claim to publish, or `None` while the group is not in use.
    pub(super) fn claim(&self, now: Instant) -> Option<Claim> {
        let numbers = |is_held| {
            let slots = self.slots.iter().filter(|it| it.1.is_held() == is_held);
            slots.map(|(number, _)| *number).collect()
        };
        self.is_in_use().then(|| Claim {
            count: self.count,
            is_open: self.lease.is_open(now),
            held: numbers(true),
            wanted: numbers(false),
            lease: self.timing.lease,
        })
    }

    /// Records whether the claim was published, and logs what has happened.
    pub(super) fn on_published(&mut self, now: Instant, is_published: bool) {
        for slot in self.slots.values_mut() {
            slot.on_published(now, is_published);
        }

        let is_moving = self.slots.values().any(Slot::is_moving);
        self.report
            .log_moves(now, is_moving, self.held(), self.count);

        // A member without a lease may be cut off from the holders, and has its own warning.
        let is_open = self.lease.is_open(now);
        let unheld = if is_open { self.unheld() } else { 0 };
        self.report.on_unheld(now, unheld, self.timing.lease);

        let overdue = Vec::from_iter(self.overdue(now));
        if let Some(&(number, awaited)) = overdue.first() {
            let cause = self.describe(number, awaited);
            self.report.on_overdue(now, number, overdue.len(), &cause);
        }
    }

    /// Sends the pings that the lease and the wishes need. Returns the time of the next decision.
    pub(super) fn renew(
        &self,
        now: Instant,
        renewals: &mut Renewals,
        send: SendPing<'_, I>,
    ) -> Option<Instant> {
        let claim_delay = self.timing.claim_delay;
        let renewal = self.electorate.as_ref().map(|(me, electorate)| {
            let slots = self.slots.values();
            let wishes = slots.filter_map(|slot| slot.needs_responses_from(claim_delay));
            let need = Need {
                electorate,
                me: *me,
                timing: self.timing,
                not_before: wishes.filter(|at| *at <= now).fold(Instant::ZERO, Ord::max),
                has_lease: self.lease.is_held(),
            };
            renewals.renew(now, &need, send)
        });

        // A member that is no candidate renews nothing, but must still repeat its warnings.
        let repeat = self.is_in_use().then(|| now + self.timing.renewal_interval);
        let slots = self.slots.values();
        let timeouts = [
            renewal.or(repeat),
            self.lease.poll_timeout(now),
            self.peers.poll_timeout(),
            self.report.poll_timeout(),
            slots
                .filter_map(|it| it.poll_timeout(now, claim_delay))
                .min(),
        ];
        timeouts.into_iter().flatten().min()
    }

    pub(super) fn on_suspension(&mut self, length: Duration) {
        self.lease.on_suspension(length);
    }
}

/// The calls of the application.
impl<I: Addressable> Group<I> {
    pub(super) fn new(name: &str) -> Self {
        Self {
            count: 0,
            election: Weak::new(),
            electorate: None,
            timing: Timing::default(),
            lease: Lease::Unneeded,
            peers: Peers::new(),
            division: Division::default(),
            slots: BTreeMap::new(),
            report: Report::new(name),
        }
    }

    /// Handles a new `Shards`, and returns whether that is allowed. A restarted task finds the
    /// group of its predecessor, whose guards may still be cleaning up.
    pub(super) fn declare(&mut self, election: &Arc<ElectionSpec<I>>, count: u32) -> bool {
        let has_guards = self.slots.values().any(Slot::has_guard);
        if self.is_declared() || count != self.count && has_guards {
            return false;
        }
        if count != self.count {
            self.slots.clear();
        }
        self.count = count;
        self.election = Arc::downgrade(election);
        true
    }

    /// Handles the drop of the `Shards`.
    pub(crate) fn close(&mut self) {
        self.election = Weak::new();
    }

    /// Hands an offered shard to the application.
    pub(crate) fn take(&mut self, now: Instant) -> Option<u32> {
        // After a pause, the application can run before the driver has ended the lease.
        if !self.lease.is_open(now) {
            return None;
        }
        let mut slots = self.slots.iter_mut();
        slots.find_map(|(number, slot)| slot.take(now).then_some(*number))
    }

    pub(crate) fn is_revoked(&self, now: Instant, number: u32) -> bool {
        // As in `take`, but a member without peers keeps its lease through a pause.
        let has_lapsed = !self.lease.is_open(now) && !self.peers.is_empty();
        has_lapsed || self.slots.get(&number).is_none_or(Slot::is_revoked)
    }

    /// Handles the drop of a guard.
    pub(crate) fn release(&mut self, now: Instant, number: u32) {
        if self.slots.get_mut(&number).is_some_and(Slot::on_dropped) {
            self.slots.remove(&number);
            self.report.on_released(now, number);
        }
    }

    /// Returns the active member that holds a shard.
    pub(crate) fn holder(&self, number: u32, view: &View<I>) -> Option<MemberView<I>> {
        if self.slots.get(&number).is_some_and(Slot::is_held) {
            return view.me().cloned();
        }
        let peer = self.peers.iter().find(|peer| {
            peer.is_active() && peer.claim.count == self.count && peer.claim.held.contains(number)
        })?;
        view.get(peer.member.id.addr()).cloned()
    }

    pub(crate) fn metrics(&self, now: Instant) -> Metrics<'_> {
        Metrics {
            name: &self.report.name,
            held: self.held(),
            unheld: if self.is_declared() { self.unheld() } else { 0 },
            overdue: self.overdue(now).count(),
            failing: self.slots.values().filter(|it| it.is_failing()).count(),
            failures: self.report.failures,
            conflicts: self.report.conflicts,
        }
    }
}

/// Queries of the state.
impl<I: Addressable> Group<I> {
    fn is_declared(&self) -> bool {
        self.election.strong_count() > 0
    }

    pub(super) const fn is_candidate(&self) -> bool {
        self.electorate.is_some()
    }

    /// Returns whether the application has the `Shards` or a guard.
    fn is_in_use(&self) -> bool {
        self.is_declared() || !self.slots.is_empty()
    }

    pub(super) fn held(&self) -> usize {
        self.slots.values().filter(|slot| slot.is_held()).count()
    }

    /// Returns the number of shards that no member holds or is about to take.
    fn unheld(&self) -> usize {
        let unclaimed = self.peers.unclaimed(self.count);
        unclaimed.filter(|it| !self.slots.contains_key(it)).count()
    }

    /// Returns whether a leave must still wait: some shard is neither released nor overdue.
    pub(super) fn delays_leave(&self, now: Instant) -> bool {
        self.overdue(now).count() < self.slots.len()
    }

    fn is_voter(&self, member: &MemberView<I>) -> bool {
        let addr = MemberKey::new(&member.id);
        let electorate = self.electorate.as_ref();
        electorate.is_some_and(|(_, it)| it.active.contains_key(&addr))
    }

    fn overdue(&self, now: Instant) -> impl Iterator<Item = (u32, Awaited)> {
        self.slots.iter().filter_map(move |(&number, slot)| {
            let (deadline, awaited) = slot.deadline(self.timing.claim_delay)?;
            (deadline <= now).then_some((number, awaited))
        })
    }

    fn describe(&self, number: u32, awaited: Awaited) -> String {
        match (awaited, self.peers.blocker(number, self.count)) {
            (Awaited::Peer, Some(peer)) if peer.claim.is_open && !self.is_voter(&peer.member) => {
                format!(
                    "{} claims it in another election; give each election's shards their own name",
                    peer.member.label()
                )
            }
            (Awaited::Peer, Some(peer)) => format!(
                "{} has not released it; read its log, or stop it",
                peer.member.label()
            ),
            (Awaited::Peer, None) => "a peer has not released it".to_owned(),
            (Awaited::Metadata, _) => "this member's metadata has no room for its claim".to_owned(),
            (Awaited::Start, _) => "this member's application has not started its work".to_owned(),
            (Awaited::Cleanup, _) => "this member's work on it has not ended".to_owned(),
        }
    }
}
