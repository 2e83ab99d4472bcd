//! Validation and storage of metadata and events received from peers.

use alloc::sync::Arc;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Member};

use crate::meta::Meta;
use crate::outbox::Peer;
use crate::store::key::Key;
use crate::user_events::{Age, Remembered, UserEvent, is_sent_since};
use crate::wire::entry::Fragment;

/// Metadata learned through anti-entropy is gossiped only while the gossip queue has at most this
/// many entries. Later anti-entropy rounds spread the rest.
const REPAIR_GOSSIP_QUEUE_MAX: usize = 64;

impl<I: Identity> Meta<I> {
    pub(crate) fn apply_value<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        fragment: Fragment<'_, I>,
        foca: &mut Foca<I, C, B>,
    ) {
        let key = self
            .hashes
            .member_key::<I, C>(foca.codec(), fragment.owner.addr());
        if key == self.local_key {
            // We never adopt a peer's copy of our own metadata; only its version matters (META-8).
            self.pulls.remove(key);
            return;
        }
        let owner_status = owner_status(&fragment.owner, foca);
        let known = self
            .store
            .any(key)
            .filter(|item| item.owner.generation() >= fragment.owner.generation());
        let is_stale = known
            .is_some_and(|item| item.owner != fragment.owner || item.version > fragment.version);
        if owner_status == OwnerStatus::Departed || is_stale {
            self.pulls.remove(key);
            return;
        }
        if !self.has_room(key, fragment.total) {
            self.pulls.remove(key);
            self.stats.values_refused += 1;
            return;
        }
        foca.note_extended(&fragment.owner);
        let owner = fragment.owner.clone();
        let version = fragment.version;
        let Some(bytes) = self.pulls.assemble(key, from, fragment) else {
            return;
        };
        let is_gossip = self.pulls.remove(key).is_none_or(|pull| pull.is_gossip);
        let mut item = self.item(key, owner.clone(), version, bytes, None);
        let known = self.store.any(key).filter(|known| known.owner == owner);
        if known.is_some_and(|known| (known.version, known.digest) >= (version, item.digest)) {
            return;
        }
        let is_change = known.is_some();
        // Values that wait for their owners would bypass the limit, and enter the queue together.
        let is_hidden = owner_status != OwnerStatus::Active;
        if !is_gossip && (is_hidden || self.gossip_queue.len() > REPAIR_GOSSIP_QUEUE_MAX) {
            item.rounds_left = 0;
        }
        self.stats.values_learnt += 1;
        self.has_new_value |= !is_change;
        if is_change {
            self.local.on_change(now, item.bytes.len(), &self.store);
        }
        self.store.insert(key, item);
        if !is_hidden {
            self.changes.insert(owner.addr().clone());
            self.show_and_gossip(now, key, foca);
        } else if is_gossip && foca.member(owner.addr()).is_some() {
            // The sender offers only values of active members, so the owner has restarted. The
            // membership update may take another gossip interval to get here.
            foca.merge(now, [Member::alive(owner)]);
        }
    }

    /// Stores a received event and queues it for gossip. Delivers it to the application unless it
    /// predates this node's start.
    pub(crate) fn apply_event<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        from: I,
        time: u32,
        age: u32,
        bytes: Arc<[u8]>,
        foca: &Foca<I, C, B>,
    ) {
        let key = self.hashes.event_key(foca.codec(), &from, time, &bytes);
        self.pulls.remove(key);
        if !self.events.is_plausible(time) || self.store.any(key).is_some() {
            return;
        }
        if !self.remember_event(time, key) {
            self.stats.events_missed += 1;
            return;
        }
        self.stats.events_learnt += 1;
        let since = now + self.suspended;
        if is_sent_since(age, self.started, since) {
            let event = UserEvent {
                from: from.clone(),
                time,
                bytes: Arc::clone(&bytes),
            };
            self.deliver_event(now, key, event);
        }
        let mut item = self.item(key, from, time, bytes, Some(Age::new(age, since)));
        if self.is_alone(foca) {
            item.rounds_left = 0;
        }
        self.store.insert(key, item);
        self.show_and_gossip(now, key, foca);
    }

    /// Records an event for deduplication. If that evicts an older event, removes the older one
    /// from the store. Returns `false` if the new event is too old to record.
    pub(crate) fn remember_event(&mut self, time: u32, key: Key) -> bool {
        let Remembered { is_new, evicted } = self.events.remember(time, key);
        if let Some(evicted) = evicted {
            self.store.remove(evicted);
            self.local_items.remove(&evicted);
        }
        is_new
    }

    /// Queues an event for the application.
    pub(crate) fn deliver_event(&mut self, now: Instant, key: Key, event: UserEvent<I>) {
        let due = now + self.settings.events_wait;
        self.events.enqueue(key, due, event);
        self.events.handle_timeout(now);
    }

    /// Returns whether a metadata value of `len` bytes fits into the store, evicting the metadata
    /// of inactive or unknown members if necessary.
    fn has_room(&mut self, key: Key, len: usize) -> bool {
        let limit = self.settings.values_bytes_max;
        if self.store.bytes_with(key, len) > limit {
            self.store.prune_hidden(|_| false);
        }
        let has_room = self.store.bytes_with(key, len) <= limit;
        if !has_room {
            self.full_at = self.store.bytes();
        }
        has_room
    }

    /// Returns whether a metadata value was rejected for lack of space, and no space has been freed
    /// since.
    pub(crate) fn is_full(&self) -> bool {
        self.store.bytes() >= self.full_at && !self.store.has_hidden()
    }
}

/// The membership status of the owner of received metadata.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum OwnerStatus {
    Active,
    /// Not known as a member yet. Metadata often arrives before the owner's join does.
    Unknown,
    /// Failed, left, or replaced by a later generation.
    Departed,
}

fn owner_status<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
    owner: &I,
    foca: &Foca<I, C, B>,
) -> OwnerStatus {
    match foca.member(owner.addr()) {
        Some(member) if member.id == *owner && member.state.is_active() => OwnerStatus::Active,
        Some(member) if member.id.generation() >= owner.generation() => OwnerStatus::Departed,
        _ => OwnerStatus::Unknown,
    }
}
