//! Lamport times for our own events.
//!
//! Peers drop an event that is older than the 512 they remember, so none is published before we have seen their clock.

use alloc::sync::Arc;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::config::EVENTS_UNTOLD_MAX;
use crate::meta::Meta;
use crate::outbox::{Line, Peer};
use crate::user_events::{UserEvent, age_at};

/// Only this many events at the end of the backlog are gossiped, so that it leaves room for new events. Anti-entropy
/// spreads the rest.
const BACKLOG_GOSSIPED_MAX: usize = EVENTS_UNTOLD_MAX / 2;

impl<I: Identity> Meta<I> {
    /// Publishes our events once the clock is set. Without peers they are delivered locally and kept for later.
    pub(crate) fn publish_events<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if !self.events.is_set && !self.is_alone(foca) {
            return;
        }
        while self.events.is_set
            && let Some((sent, bytes)) = self.events.backlog.pop_front()
        {
            self.publish_event(now, sent, bytes, foca);
        }
        while let Some(bytes) = self.events.drafts.pop_front() {
            let event = UserEvent {
                from: self.me.0.clone(),
                time: self.events.clock().wrapping_add(1),
                bytes: Arc::clone(&bytes),
            };
            let name = self
                .hashes
                .of_event(foca.codec(), &event.from, event.time, &bytes);
            self.deliver_event(now, name, event);
            self.stats.events_learnt += 1;
            let sent = now + self.suspended;
            match self.events.is_set {
                true => self.publish_event(now, sent, bytes, foca),
                false => self.events.defer(sent, bytes),
            }
        }
    }

    /// Gives an event the next time and offers it to peers. `sent` includes the time that the machine was suspended.
    fn publish_event<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: Arc<[u8]>,
        foca: &Foca<I, C, B>,
    ) {
        let from = self.me.0.clone();
        let time = self.events.clock().wrapping_add(1);
        let name = self.hashes.of_event(foca.codec(), &from, time, &bytes);
        self.remember_event(time, name);
        let since = now + self.suspended;
        let age = age_at((0, sent), since);
        let mut item = self.item(name, from, time, bytes, Some((age, since)));
        if self.is_alone(foca) || self.events.backlog.len() >= BACKLOG_GOSSIPED_MAX {
            item.tells = 0;
        }
        self.store.insert(name, item);
        self.own_items.insert(name, None);
        self.show(now, name, foca);
    }

    /// Makes a peer show its clock if our events wait for it. A peer whose sum equals ours would stay silent.
    pub(crate) fn request_clock(&mut self, peer: &Peer<I>) {
        if self.events.unpublished() > 0 {
            self.letters.push(peer, Line::Check(self.me.1));
        }
    }
}
