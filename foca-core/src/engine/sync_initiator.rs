//! The initiating side of anti-entropy. Each member periodically compares digests with a random
//! peer, and both merge the records that they lack.

use core::time::Duration;

use crate::engine::outbox::Payload;
use crate::engine::payload::FEED_MEMBERS_MAX;
use crate::engine::state_machine::{Machine, Types};
use crate::engine::timers::Timer;
use crate::membership::table::Slot;
use crate::sync::query::QueryKind;
use crate::sync::session::{NextStep, Outcome};
use crate::wire::anti_entropy::{BUSY, FULL};
use crate::{Identity, Instant, Message, Status};
use foca_base::range_sums::Range;

impl<T: Types> Machine<T> {
    /// Schedules an early anti-entropy round. Called when this node's member list is likely to
    /// differ from those of its peers.
    pub(crate) fn schedule_sync(&mut self, now: Instant) {
        if !self.has_anti_entropy() || self.local.status() != Status::Joined {
            return;
        }
        let soon = self.sync_interval_min();
        self.sync.pause = soon;
        // Not immediately, because a member that has just joined is about to learn of more members.
        let at = now + self.random.around(soon);
        if self.sync.is_in_progress() {
            return;
        }
        self.schedule.set_by(Timer::Reconcile, at);
    }

    /// Schedules an anti-entropy round with a member that returned from `Down`, because it may have
    /// been in another partition.
    pub(crate) fn sync_with_returned(&mut self, now: Instant, id: &T::I) {
        // A small build has no anti-entropy, so this would only cost flash.
        if !cfg!(foca_small) {
            self.sync.next_peer = Some(id.clone());
            self.schedule_sync(now);
        }
    }

    /// Abandons the current anti-entropy round and starts another immediately, preferably with
    /// `peer`.
    pub(crate) fn restart_sync(&mut self, now: Instant, peer: Option<T::I>) {
        if self.has_anti_entropy() && self.local.status() == Status::Joined {
            self.sync.abandon();
            // The first list may have come from another newcomer.
            if peer.is_some() {
                self.sync.seed.clone_from(&peer);
            }
            self.sync.next_peer = peer;
            self.schedule_sync(now);
            self.schedule.set(Timer::Reconcile, now);
        }
    }

    /// Starts anti-entropy after the first member list (`Feed`) from a seed, to fetch the members
    /// that did not fit in it.
    ///
    /// The seed is the preferred peer, because it is known to be reachable. A short list suggests
    /// that the seed is busy with many joins, and a newcomer knows only part of the cluster, so
    /// another peer is used then.
    pub(crate) fn sync_after_feed(&mut self, now: Instant, seed: T::I) {
        if self.has_anti_entropy() && self.sync.on_feed(&seed) && !self.sync.is_in_progress() {
            // An even shorter list is complete.
            let is_short = self.members.table().active_len() == FEED_MEMBERS_MAX + 1;
            let prefers_other = is_short || self.is_feed_from_newcomer();
            let other = prefers_other.then(|| self.draw_peer(Some(&seed))).flatten();
            self.sync.next_peer = Some(other.unwrap_or(seed));
            self.schedule.set(Timer::Reconcile, now);
        }
    }

    /// Returns the minimum interval between anti-entropy rounds.
    fn sync_interval_min(&self) -> Duration {
        self.config.probe_period / 5
    }

    /// Handles the anti-entropy timer: starts a round, sends or retries its queries, or gives up on
    /// it.
    pub(crate) fn sync_due(&mut self, now: Instant) {
        self.schedule.stop(Timer::Reconcile);
        if !self.has_anti_entropy() || self.local.status() != Status::Joined {
            return;
        }

        // A device at its `members_max` would let every round time out.
        #[cfg(feature = "extensions")]
        if self.is_core_only(self.sync.seed.as_ref()) {
            self.sync.seed = None;
        }

        if !self.sync.is_in_progress() {
            self.start_sync(now);
        } else if self.sync.on_timeout() {
            self.send_queries(now);
        } else {
            self.finish_sync(now, Outcome::Busy(0));
        }
    }

    fn start_sync(&mut self, now: Instant) {
        let preferred = self
            .sync
            .next_peer
            .take()
            .filter(|id| self.members.find_active(id).is_some());
        let Some(peer) = preferred.or_else(|| self.draw_peer(None)) else {
            return;
        };
        self.stats.comparisons += 1;
        self.report(|join| join.has_reconciled = true);
        self.sync.start(now, peer);
        self.sync.queries.push(QueryKind::Sums, Range::ALL);
        self.send_queries(now);
    }

    /// Returns a random active member other than `except`.
    fn draw_peer(&mut self, except: Option<&T::I>) -> Option<T::I> {
        let table = self.members.table();
        let drawn = table.draw_active(&mut self.random);
        let mut ids = drawn.map(|slot| &table[slot].member.id);
        ids.find(|id| Some(*id) != except).cloned()
    }

    /// Sends the pending anti-entropy range queries, or delays them until
    /// `reconciliation_bytes_per_second` allows.
    fn send_queries(&mut self, now: Instant) {
        match self.sync.prepare(now, &self.config) {
            None => {}
            Some(NextStep::WaitUntil(later)) => {
                self.stats.comparisons_limited += 1;
                self.schedule.set(Timer::Reconcile, later);
            }
            Some(NextStep::Send { to, echo, timeout }) => {
                self.schedule.set(Timer::Reconcile, now + timeout);
                let nonce = self.addressing.token(now, to.addr());
                let message = Message::Compare { echo, nonce };
                // The message is dropped if the round ends before it is sent.
                self.send_with(to, message, Payload::Queries);
            }
        }
    }

    /// Handles an address validation challenge. Returns whether it belongs to the current
    /// anti-entropy round.
    pub(crate) fn handle_sync_challenge(&mut self, now: Instant, from: &T::I, token: u32) -> bool {
        let is_expected = self.has_anti_entropy() && self.sync.on_challenge(from, token);
        if is_expected {
            self.send_queries(now);
        }
        is_expected
    }

    /// Handles the response to an anti-entropy request (`Differences`), then continues or finishes
    /// the round.
    pub(crate) fn handle_sync_response(
        &mut self,
        now: Instant,
        slot: Slot,
        from: &T::I,
        token: u32,
    ) {
        if !self.has_anti_entropy() {
            return;
        }
        if !self.sync.expects(from) {
            return self.sync.on_late_response();
        }

        let active = self.members.table().active_len();
        let found_here = self.apply_sync_records(now, slot);
        if self.members.table().active_len() > active {
            // The peer's list may still be growing too, so only another round can confirm it.
            self.sync.forget_sums();
        }

        let found_there = self.inbox.sync_body.applied;
        let in_flight = self.sync.queries.in_flight_len();
        let (responses, is_equal) = self.take_responses();
        let flags = self.inbox.sync_body.flags;
        let is_repeated = responses == 0 && !is_equal && flags == 0;
        if !self.sync.is_in_progress() || is_repeated {
            return;
        }

        let found = u32::from(found_here) + u32::from(found_there);
        let is_complete = responses >= in_flight;
        let (found, is_too_long) =
            self.sync
                .on_response(now, &self.config, token, is_complete, found);
        let is_done = self.sync.queries.is_empty();
        self.stats.comparisons_cut_short += u64::from(is_too_long && !is_done);

        // Further requests are useless if either side has no room for more members (REC-14).
        let is_full = flags & FULL != 0 || self.members.is_full(now, &self.config);
        let sum = self.members.view().ranges.total().digests as u32;
        if is_equal || self.sync.has_caught_up(sum) {
            self.report(|join| join.evidence.has_same_members = true);
            self.finish_sync(now, Outcome::Equal);
        } else if flags & BUSY != 0 {
            self.finish_sync(now, Outcome::Busy(found));
        } else if is_done || is_too_long || is_full {
            let outcome = if found > 0 && !is_full {
                Outcome::Progress(found)
            } else {
                Outcome::NoProgress
            };
            self.finish_sync(now, outcome);
        } else {
            self.send_queries(now);
        }
    }

    /// Prefers a peer with extensions for the next round, if this one has failed with a peer that
    /// has only the core and no round has found the same list yet. Such a peer may be a device at
    /// its `members_max`, and then the other devices cannot agree with a newcomer either.
    #[cfg(feature = "extensions")]
    fn avoid_full_devices(&mut self) {
        if self.is_core_only(self.sync.peer())
            && !self.sync.has_agreed
            && self.sync.next_peer.is_none()
        {
            self.sync.next_peer = self.draw_extended();
        }
    }

    #[cfg(feature = "extensions")]
    fn is_core_only(&self, peer: Option<&T::I>) -> bool {
        let slot = peer.and_then(|id| self.members.find_active(id));
        slot.is_some_and(|slot| self.members[slot].is_extended == Some(false))
    }

    fn finish_sync(&mut self, now: Instant, outcome: Outcome) {
        match outcome {
            Outcome::Equal => self.stats.comparisons_equal += 1,
            Outcome::Progress(_) => {}
            Outcome::NoProgress => self.stats.comparisons_fruitless += 1,
            Outcome::Busy(_) => self.stats.comparisons_unanswered += 1,
        }
        #[cfg(feature = "extensions")]
        if matches!(outcome, Outcome::NoProgress | Outcome::Busy(_)) {
            self.avoid_full_devices();
        }

        let base = self
            .members
            .pace()
            .reconciliation
            .unwrap_or(self.config.probe_period);
        let pause = self.sync.end(outcome, self.sync_interval_min(), base);
        // Add ±50% jitter, so that members do not synchronize.
        let at = now + self.random.around(pause);
        self.schedule.set(Timer::Reconcile, at);
    }
}
