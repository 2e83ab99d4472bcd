//! All groups of a node, with their timer and the leave that they defer.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use foca_core::Instant;
use foca_meta::QueryError;

use crate::Addressable;
use crate::coordination::election::claim::Claims;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::shards::group::{Group, Inputs};
use crate::coordination::shards::renewals::{Renewals, SendPing};

/// Time by which a decision follows a guard or a response, so that one decision handles many.
const DECISION_DELAY: Duration = Duration::from_millis(20);

/// A leave that waits for the guards (SHARD-11).
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Leave {
    /// The driver then stops, within this timeout. It precedes the other kind, which it includes.
    AndStop(Duration),
    /// The driver keeps running.
    Only,
}

pub(crate) struct Groups<I> {
    /// By the hash of their name. A group outlasts its `Shards`, because the next one must respect
    /// the claims of peers that fail in between.
    all: BTreeMap<u32, Group<I>>,
    renewals: Renewals,
    /// The time of the next decision.
    due: Option<Instant>,
    leave: Option<Leave>,
}

/// The groups and the timer.
impl<I: Addressable> Groups<I> {
    pub(crate) fn new() -> Self {
        Self {
            all: BTreeMap::new(),
            renewals: Renewals::default(),
            due: None,
            leave: None,
        }
    }

    /// Handles a new `Shards`, and returns whether that is allowed.
    pub(crate) fn declare(
        &mut self,
        now: Instant,
        (key, name): (u32, &str),
        count: u32,
        election: &Arc<ElectionSpec<I>>,
    ) -> bool {
        let group = self.all.entry(key).or_insert_with(|| Group::new(name));
        let is_allowed = group.declare(election, count);
        self.wake(now);
        is_allowed
    }

    pub(crate) fn get(&self, key: u32) -> Option<&Group<I>> {
        self.all.get(&key)
    }

    pub(crate) fn get_mut(&mut self, key: u32) -> Option<&mut Group<I>> {
        self.all.get_mut(&key)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Group<I>> {
        self.all.values()
    }

    /// Has the driver decide again shortly.
    pub(crate) fn wake(&mut self, now: Instant) {
        self.wake_at(now + DECISION_DELAY);
    }

    /// Handles a change of the election at once, or a peer's leave would hide its last claim.
    pub(crate) fn on_change(&mut self, now: Instant) {
        self.wake_at(now);
    }

    fn wake_at(&mut self, at: Instant) {
        if !self.all.is_empty() {
            self.due = Some(self.due.map_or(at, |due| due.min(at)));
        }
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Instant> {
        self.due
    }

    /// Handles the direct ack of a probe.
    pub(crate) fn on_probe_ack(&mut self, now: Instant, peer: &I::Addr, rtt: Duration) {
        // Only renewals remove what this records.
        if self.iter().any(Group::is_candidate) {
            let addr = MemberKey::new(&I::placeholder(peer));
            self.renewals.on_probe_ack(now, addr, rtt);
        }
    }

    /// Handles a completed query, which may be a ping.
    pub(crate) fn on_response(&mut self, now: Instant, query_id: u32, error: Option<&QueryError>) {
        if self.renewals.on_response(query_id, error) {
            self.wake(now);
        }
    }

    /// Handles a system suspend that has just ended.
    pub(crate) fn on_suspension(&mut self, now: Instant, length: Duration) {
        self.renewals.on_suspension(now);
        for group in self.all.values_mut() {
            group.on_suspension(length);
        }
        self.wake_at(now);
    }

    /// Leaves the start of a leave to [`poll_leave`](Self::poll_leave). Returns `false` if there
    /// are no groups.
    pub(crate) fn defer_leave(&mut self, now: Instant, leave: Leave) -> bool {
        if self.all.is_empty() {
            return false;
        }
        self.leave = Some(self.leave.map_or(leave, |other| other.min(leave)));
        self.wake_at(now);
        true
    }

    /// Cancels a deferred leave after which the driver would keep running. Returns whether it did.
    pub(crate) fn cancel_leave(&mut self) -> bool {
        self.leave.take_if(|it| *it == Leave::Only).is_some()
    }

    pub(crate) const fn is_leaving(&self) -> bool {
        self.leave.is_some()
    }
}

/// The steps of a decision, in their order.
impl<I: Addressable> Groups<I> {
    /// Clears the timer, and returns the key and the election of each group.
    pub(crate) fn begin(&mut self) -> Vec<(u32, Weak<ElectionSpec<I>>)> {
        self.due = None;
        let all = self.all.iter();
        all.map(|(key, it)| (*key, it.election().clone())).collect()
    }

    /// Advances a group. Returns whether the application has a guard to take or to drop.
    pub(crate) fn update(&mut self, key: u32, inputs: Inputs<'_, I>) -> bool {
        let group = self.all.get_mut(&key);
        group.is_some_and(|group| group.update(inputs, &self.renewals))
    }

    pub(crate) fn claims(&self, now: Instant) -> Claims {
        let all = self.all.iter();
        all.filter_map(|(key, group)| Some((*key, Arc::new(group.claim(now)?))))
            .collect()
    }

    /// Logs, sends pings and sets the timer, once the claims are published or have no room.
    pub(crate) fn finish(&mut self, now: Instant, is_published: bool, send: SendPing<'_, I>) {
        for group in self.all.values_mut() {
            group.on_published(now, is_published);
        }

        let groups = self.all.values();
        let timeouts = groups.filter_map(|group| group.renew(now, &mut self.renewals, send));
        if let Some(next) = timeouts.min() {
            self.wake_at(next);
        }
    }

    /// Returns the deferred leave, once it may start.
    pub(crate) fn poll_leave(&mut self, now: Instant) -> Option<Leave> {
        if self.leave.is_none() || self.iter().any(|group| group.delays_leave(now)) {
            return None;
        }
        let shards: usize = self.iter().map(Group::held).sum();
        if shards > 0 {
            tracing::error!(
                shards,
                "leaving although the work on some shards has not ended, so their next holders \
                 start beside it"
            );
        }
        self.leave.take()
    }
}
