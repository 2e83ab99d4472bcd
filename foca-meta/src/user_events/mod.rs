//! User events: publication of this node's, and receipt of its peers'.
//!
//! A peer remembers the 512 latest events by Lamport time and drops any that is older. No event is
//! therefore published until the local clock is synchronized with the cluster.

pub(crate) mod log;

use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::config::{EVENTS_MAX, EVENTS_PENDING_MAX};
use crate::error::EventError;
use crate::gossip::Replica;
use crate::store::key::Key;
use crate::user_events::log::{Age, EventLog, UserEvent};
use crate::wire::entry::WireEvent;

/// Events that the application submits before any peer is known are gossiped once the node has
/// joined. This is the maximum number of such events. The newest are chosen, and anti-entropy
/// spreads the rest. The limit leaves room for new events.
const BACKLOG_GOSSIPED_MAX: usize = EVENTS_PENDING_MAX / 2;

/// The cluster is busy while it sends [`EVENTS_MAX`] events within this many milliseconds.
const BUSY_MILLIS: u32 = 10_000;

/// Maximum number of pending events of all senders in a busy cluster. With more, events would be
/// evicted before they have spread, and their senders would replace them ever faster.
const SHARED_PENDING_MAX: usize = EVENTS_MAX / 4;

pub(crate) struct UserEvents<I> {
    pub(crate) log: EventLog<I>,
    /// Local events that cannot be sent until the Lamport clock is synchronized with the cluster.
    drafts: VecDeque<Arc<[u8]>>,
    /// Events that the application sent before any peer was known, with their ages. They have been
    /// delivered locally. Peers receive them with a new Lamport time once the clock is synchronized
    /// with the cluster.
    backlog: VecDeque<(Age, Arc<[u8]>)>,
    started: Instant,
    /// Total time that the host was suspended. The caller's clock skips this time, but it counts
    /// towards the age of events.
    pub(crate) suspended: Duration,
}

impl<I: Identity> UserEvents<I> {
    pub(crate) const fn new(now: Instant, wait: Duration) -> Self {
        Self {
            log: EventLog::new(wait),
            drafts: VecDeque::new(),
            backlog: VecDeque::new(),
            started: now,
            suspended: Duration::ZERO,
        }
    }

    /// Returns the number of local events that peers cannot fetch yet.
    pub(crate) fn unpublished(&self) -> usize {
        self.drafts.len() + self.backlog.len()
    }

    /// Returns whether a local event is waiting for a peer's Lamport clock.
    pub(crate) fn has_draft(&self) -> bool {
        !self.drafts.is_empty()
    }

    /// Queues a local event for [`publish`](Self::publish).
    pub(crate) fn add(
        &mut self,
        now: Instant,
        bytes: &[u8],
        replica: &mut Replica<I>,
    ) -> Result<(), EventError> {
        let events = self.log.keys().filter_map(|key| replica.store.get(key));
        let pending = events.filter(|item| item.rounds_left > 0 && item.owner == replica.local_id);
        if pending.count() + self.drafts.len() >= self.pending_max(now, replica) {
            replica.stats.events_rejected += 1;
            return Err(EventError::TooMany);
        }
        self.drafts.push_back(bytes.into());
        Ok(())
    }

    /// Returns how many events this node may have pending. In a busy cluster, senders get equal parts.
    fn pending_max(&self, now: Instant, replica: &Replica<I>) -> usize {
        let is_recent = |age: Age| age.millis_at(now + self.suspended) < BUSY_MILLIS;
        let events = self.log.keys().filter_map(|key| replica.store.get(key));
        let recent = events.take_while(|event| event.age.is_some_and(is_recent));
        let senders = Vec::from_iter(recent.map(|event| event.owner.addr()));
        if senders.len() < EVENTS_MAX {
            return EVENTS_PENDING_MAX;
        }
        (SHARED_PENDING_MAX / BTreeSet::from_iter(senders).len()).clamp(1, EVENTS_PENDING_MAX)
    }

    /// Gossips this node's pending events once its Lamport clock is synchronized. Without peers,
    /// delivers them to the application now and gossips them after joining.
    pub(crate) fn publish<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        replica: &mut Replica<I>,
        foca: &Foca<I, C, B>,
    ) {
        let is_alone = replica.anti_entropy.is_alone(foca.status());
        let since = now + self.suspended;
        loop {
            while self.log.is_synced
                && let Some((age, bytes)) = self.backlog.pop_front()
            {
                let (key, event) = self.next_event(bytes, replica, foca.codec());
                self.log
                    .remember(event.time, key, |old| replica.remove(old));
                let mut item = replica.store.item(key, event.from, event.time, event.bytes);
                item.age = Some(Age::new(age.millis_at(since), since));
                if is_alone || self.backlog.len() >= BACKLOG_GOSSIPED_MAX {
                    item.rounds_left = 0;
                }
                replica.publish(now, key, item);
            }
            let may_deliver = self.log.is_synced || is_alone;
            let Some(bytes) = may_deliver.then(|| self.drafts.pop_front()).flatten() else {
                return;
            };
            let (key, event) = self.next_event(Arc::clone(&bytes), replica, foca.codec());
            self.log.deliver(now, key, event);
            replica.stats.events_learnt += 1;
            self.backlog.push_back((Age::new(0, since), bytes));
            if !self.log.is_synced {
                self.log.tick();
            }
            if self.backlog.len() > EVENTS_MAX {
                self.backlog.pop_front();
            }
        }
    }

    /// Returns a local event with the next Lamport time, and its key.
    fn next_event(
        &self,
        bytes: Arc<[u8]>,
        replica: &Replica<I>,
        codec: &impl Codec<I>,
    ) -> (Key, UserEvent<I>) {
        let from = replica.local_id.clone();
        let time = self.log.clock().wrapping_add(1);
        let key = replica.store.hashes.event_key(codec, &from, time, &bytes);
        (key, UserEvent { from, time, bytes })
    }

    /// Stores a received event and queues it for gossip. Delivers it to the application unless it
    /// predates this node's start.
    pub(crate) fn receive<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        event: WireEvent<'_, I>,
        replica: &mut Replica<I>,
        foca: &Foca<I, C, B>,
    ) {
        let WireEvent { from, time, .. } = event;
        let hashes = &replica.store.hashes;
        let key = hashes.event_key(foca.codec(), &from, time, event.bytes);
        replica.pulls.remove(key);
        if !self.log.is_plausible(time) || replica.store.any(key).is_some() {
            return;
        }
        if !self.log.remember(time, key, |old| replica.remove(old)) {
            replica.stats.events_missed += 1;
            return;
        }
        replica.stats.events_learnt += 1;
        let since = now + self.suspended;
        let bytes: Arc<[u8]> = event.bytes.into();
        let mut item = replica.store.item(key, from.clone(), time, bytes.clone());
        item.age = Some(Age::new(event.age, since));
        if Duration::from_millis(event.age.into()) <= since.duration_since(self.started) {
            self.log.deliver(now, key, UserEvent { from, time, bytes });
        }
        if replica.anti_entropy.is_alone(foca.status()) {
            item.rounds_left = 0;
        }
        replica.store.insert(key, item);
        replica.show(now, key);
    }
}
