//! Publication of local events, which assigns their Lamport times.
//!
//! A peer remembers the 512 latest events by Lamport time and drops any that is older. No event is
//! therefore published until the local clock is synchronized with the cluster.

use alloc::sync::Arc;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::config::EVENTS_PENDING_MAX;
use crate::meta::Meta;
use crate::outbox::{Message, Peer};
use crate::user_events::{Age, UserEvent};

/// Events that the application submits before any peer is known are gossiped once the node has
/// joined. This is the maximum number of such events. The newest are chosen, and anti-entropy
/// spreads the rest. The limit leaves room for new events.
const BACKLOG_GOSSIPED_MAX: usize = EVENTS_PENDING_MAX / 2;

impl<I: Identity> Meta<I> {
    /// Gossips this node's pending events once its Lamport clock is synchronized. Without peers,
    /// delivers them to the application now and gossips them after joining.
    pub(crate) fn publish_events<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if !self.events.is_synced && !self.is_alone(foca) {
            return;
        }
        while self.events.is_synced
            && let Some((sent, bytes)) = self.events.backlog.pop_front()
        {
            self.publish_event(now, sent, bytes, foca);
        }
        while let Some(bytes) = self.events.drafts.pop_front() {
            let event = UserEvent {
                from: self.local_id.clone(),
                time: self.events.clock().wrapping_add(1),
                bytes: Arc::clone(&bytes),
            };
            let key = self
                .hashes
                .event_key(foca.codec(), &event.from, event.time, &bytes);
            self.deliver_event(now, key, event);
            self.stats.events_learnt += 1;
            let sent = now + self.suspended;
            match self.events.is_synced {
                true => self.publish_event(now, sent, bytes, foca),
                false => self.events.defer(sent, bytes),
            }
        }
    }

    /// Assigns an event the next Lamport time and offers it to peers. `sent` includes the time that
    /// the machine was suspended.
    fn publish_event<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: Arc<[u8]>,
        foca: &Foca<I, C, B>,
    ) {
        let from = self.local_id.clone();
        let time = self.events.clock().wrapping_add(1);
        let key = self.hashes.event_key(foca.codec(), &from, time, &bytes);
        self.remember_event(time, key);
        let since = now + self.suspended;
        let age = Age::new(0, sent).millis_at(since);
        let mut item = self.item(key, from, time, bytes, Some(Age::new(age, since)));
        if self.is_alone(foca) || self.events.backlog.len() >= BACKLOG_GOSSIPED_MAX {
            item.rounds_left = 0;
        }
        self.store.insert(key, item);
        self.local_items.insert(key, None);
        self.show_and_gossip(now, key, foca);
    }

    /// Asks a peer for its Lamport clock if local events are waiting for it. The request is one
    /// that always gets a response, because a peer with the same metadata and events as ours would
    /// otherwise stay silent.
    pub(crate) fn request_clock(&mut self, peer: &Peer<I>) {
        if self.events.unpublished() > 0 {
            self.outbox.push(peer, Message::Check(self.local_key));
        }
    }
}
