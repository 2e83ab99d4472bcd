//! The handlers of the election state for changes of the view.

use std::sync::Arc;

use foca_core::{Instant, State};

use super::ElectionState;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::ranking::Participant;
use crate::coordination::election::record::Record;
use crate::coordination::election::turn::Turn;
use crate::view::publisher::MemberChange;
use crate::{Addressable, GoneReason, MemberView};

impl<I: Addressable> ElectionState<I> {
    pub(crate) fn on_change(&mut self, now: Instant, change: MemberChange<I>) {
        match change {
            MemberChange::Active {
                before,
                after,
                hidden_tag,
            } => {
                let record = hidden_tag.as_deref().and_then(Record::parse);
                if let Some(record) = &record {
                    self.update_work(&after.id, record);
                    self.update_wait(&after.id, record);
                }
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
                is_forgotten,
            } => {
                let peer = self.records.peers.get(&MemberKey::new(&member.id));
                let is_forgotten = is_forgotten || peer.is_some_and(|peer| peer.is_forgotten);
                self.on_departed(now, &member, reason, remaining, was_isolated);
                if is_forgotten {
                    self.forget(|voter| voter.id == member.id);
                }
            }
            // Peers decide by this entry whether we are a candidate, so the handover delay counts
            // from its change.
            MemberChange::Published { member, bytes } => {
                if let Some(before) = self.announced.take().filter(|before| *before != member) {
                    self.remember(now, &before, bytes);
                    self.is_dirty = true;
                }
                self.announced = Some(member);
            }
        }
    }

    /// Stores a known peer's receipts and claims. They are no change of the election, and wake no
    /// watcher.
    fn update_work(&mut self, id: &I, record: &Record) {
        let addr = MemberKey::new(id);
        let is_outdated = self.records.peers.get(&addr).is_some_and(|peer| {
            let known = &peer.record;
            peer.id == *id && (known.receipts != record.receipts || known.claims != record.claims)
        });
        if is_outdated && let Some(peer) = Arc::make_mut(&mut self.records).peers.get_mut(&addr) {
            peer.record.receipts = Arc::clone(&record.receipts);
            peer.record.claims.clone_from(&record.claims);
            self.has_new_work = true;
        }
    }

    /// Stores whether a known peer waits. This bypasses `on_active`, which could delay a handover.
    fn update_wait(&mut self, id: &I, record: &Record) {
        let addr = MemberKey::new(id);
        let known = self.records.peers.get(&addr).filter(|peer| peer.id == *id);
        if known.is_some_and(|peer| peer.record.is_waiting != record.is_waiting)
            && let Some(peer) = Arc::make_mut(&mut self.records).peers.get_mut(&addr)
        {
            peer.record.is_waiting = record.is_waiting;
            self.has_changed = true;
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
            self.remember(now, before, 0);
        }

        let addr = MemberKey::new(&member.id);
        if before.is_none_or(|before| before.id != member.id) {
            let down_peer = self.down_peers.on_up(&member.id);
            if self.campaigns.any_with_quorum(|_| true) {
                // A new peer may complete another candidate's quorum at the same moment.
                let lacks_quorum = self.campaigns.turn_with_quorum() == Turn::First;
                self.reachability
                    .on_up(now, addr, down_peer.is_some() || lacks_quorum);
            }
            self.campaigns.on_up(
                now,
                &member.id,
                down_peer.as_ref(),
                &self.records,
                &self.reachability,
            );
        } else if before.is_some_and(|before| before.state != member.state)
            && member.state == State::Alive
        {
            self.reachability.on_refuted(&member.id);
        }

        if before.is_none_or(|before| before.id != member.id || before.value().is_none()) {
            self.handover.add_newcomer(now, addr);
            if now < self.stays_last_until {
                self.rank_behind(member.id.generation());
            }
        }

        for campaign in self.campaigns.iter_mut() {
            campaign.voters.on_active(member, record.is_some());
        }

        let known = self.remove_record(addr);
        if let Some(record) = record {
            let is_new = |known: &Participant<I>| known.record.token != record.token;
            let has_new_token =
                known.as_ref().is_some_and(is_new) && record.token > self.records.own.token;
            self.greatest_token = self.greatest_token.max(record.token);
            let participant = Participant::new(now, member, record, known.as_ref());
            Arc::make_mut(&mut self.records)
                .peers
                .insert(addr, participant);
            if has_new_token {
                for campaign in self.campaigns.iter_mut() {
                    campaign.on_token(addr, &self.records);
                }
            }
        }

        self.campaigns
            .on_rank(addr, Some(self.records.position(member).rank));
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
        self.remember(now, member, 0);
        if member.is_me {
            return;
        }
        let addr = MemberKey::new(&member.id);
        self.campaigns.on_rank(addr, None);
        self.reachability.on_departed(addr);
        let rank = self.remove_record(addr).map(|peer| peer.rank);
        match reason {
            GoneReason::Down => {
                for campaign in self.campaigns.iter_mut() {
                    self.failures_ignored += u64::from(!campaign.voters.on_down(now, addr));
                }
                self.down_peers
                    .on_down(now, &member.id, rank, members, is_isolated);
            }
            GoneReason::Left => {
                self.campaigns.on_left(addr);
                self.down_peers.on_left();
            }
            GoneReason::Replaced => self.down_peers.on_left(),
        }
    }

    fn remove_record(&mut self, addr: MemberKey) -> Option<Participant<I>> {
        self.records.peers.get(&addr)?;
        Arc::make_mut(&mut self.records).peers.remove(&addr)
    }

    /// Keeps a superseded view entry until the handover delay has passed.
    fn remember(&mut self, now: Instant, was: &MemberView<I>, unsent_bytes: u32) {
        let addr = MemberKey::new(&was.id);
        let is_newcomer = self.handover.is_newcomer(addr);
        let mut was = self.records.supersede(was, unsent_bytes, is_newcomer);
        let own = self.records.own_position;
        let mut campaigns = self.campaigns.iter();
        if is_newcomer && campaigns.any(|campaign| campaign.demotions.contains(addr)) {
            was.witnesses.push(own.addr);
        }
        self.handover.remember(now, own, was);
    }
}
