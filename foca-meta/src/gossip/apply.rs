//! Metadata and events of other members arrive.

use alloc::sync::Arc;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::meta::Meta;
use crate::outbox::Peer;
use crate::store::key::Name;
use crate::user_events::{UserEvent, is_since};
use crate::wire::entry::Part;

/// Items found by comparing that are told on while so many wait to be told. The others are found by comparing, too.
const COMPARED_TOLD_MAX: usize = 64;

impl<I: Identity> Meta<I> {
    pub(crate) fn take_value<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        part: Part<'_, I>,
        foca: &mut Foca<I, C, B>,
    ) {
        let name = self
            .hashes
            .of_member::<I, C>(foca.codec(), part.owner.addr());
        if name == self.me.1 {
            // Only the versions that others have of it matter to us (META-8).
            self.pulls.end(name);
            return;
        }
        let standing = standing(&part.owner, foca);
        let known = self.store.any(name);
        let known = known.filter(|item| item.owner.generation() >= part.owner.generation());
        let is_late =
            known.is_some_and(|item| item.owner != part.owner || item.version > part.version);
        if standing == Standing::Gone || is_late {
            self.pulls.end(name);
            return;
        }
        if !self.has_room(name, part.total) {
            self.pulls.end(name);
            self.stats.values_refused += 1;
            return;
        }
        foca.note_extended(&part.owner);
        let (owner, version) = (part.owner.clone(), part.version);
        let Some(bytes) = self.pulls.assemble(name, from, part) else {
            return;
        };
        let is_news = self.pulls.end(name).is_none_or(|pull| pull.is_news);
        let mut item = self.item(name, owner.clone(), version, bytes, None);
        let known = self.store.any(name).filter(|known| known.owner == owner);
        if known.is_some_and(|it| (it.version, it.digest) >= (version, item.digest)) {
            return;
        }
        let is_change = known.is_some();
        if !is_news && self.news.len() > COMPARED_TOLD_MAX {
            item.tells = 0;
        }
        self.stats.values_learnt += 1;
        if is_change {
            self.own.on_change(item.bytes.len());
        }
        self.store.insert(name, item);
        if standing == Standing::Active {
            self.changes.insert(owner.addr().clone());
            self.show(now, name, foca);
        }
    }

    /// Remembers an event, delivers it if it was sent since this node started, and tells others.
    pub(crate) fn take_event<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        from: I,
        time: u32,
        age: u32,
        bytes: Arc<[u8]>,
        foca: &Foca<I, C, B>,
    ) {
        let name = self.hashes.of_event(foca.codec(), &from, time, &bytes);
        self.pulls.end(name);
        if !self.events.is_credible(time) || self.store.any(name).is_some() {
            return;
        }
        if !self.remember_event(time, name) {
            self.stats.events_missed += 1;
            return;
        }
        self.stats.events_learnt += 1;
        let since = now + self.suspended;
        if is_since(age, self.started, since) {
            let event = UserEvent {
                from: from.clone(),
                time,
                bytes: Arc::clone(&bytes),
            };
            self.deliver_event(now, name, event);
        }
        let mut item = self.item(name, from, time, bytes, Some((age, since)));
        if self.is_alone(foca) {
            item.tells = 0;
        }
        self.store.insert(name, item);
        self.show(now, name, foca);
    }

    /// Adds an event to the latest ones and evicts the oldest. Returns `false` if it is too old itself.
    pub(crate) fn remember_event(&mut self, time: u32, name: Name) -> bool {
        let (is_new, evicted) = self.events.remember(time, name);
        if let Some(evicted) = evicted {
            self.store.remove(evicted);
            self.own_items.remove(&evicted);
        }
        is_new
    }

    /// Queues an event for the application.
    pub(crate) fn deliver_event(&mut self, now: Instant, name: Name, event: UserEvent<I>) {
        let due = now + self.settings.events_wait;
        self.events.arrive(name, due, event);
        self.events.handle_timeout(now);
    }

    /// Whether an item can have so many bytes. Metadata of members that are gone makes room.
    fn has_room(&mut self, name: Name, len: usize) -> bool {
        let most = self.settings.values_bytes_max;
        if self.store.bytes_with(name, len) > most {
            self.store.forget_hidden(|_| false);
        }
        let has_room = self.store.bytes_with(name, len) <= most;
        if !has_room {
            self.full_at = self.store.bytes();
        }
        has_room
    }

    /// Whether new metadata was refused, and nothing has made room since.
    pub(crate) fn is_full(&self) -> bool {
        self.store.bytes() >= self.full_at && !self.store.has_hidden()
    }
}

/// What the owner of metadata is to us.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Standing {
    Active,
    /// Metadata is often faster than the news that its member has joined.
    Unknown,
    /// It is down, has left, or has been replaced.
    Gone,
}

fn standing<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
    owner: &I,
    foca: &Foca<I, C, B>,
) -> Standing {
    match foca.member(owner.addr()) {
        Some(member) if member.id == *owner && member.state.is_active() => Standing::Active,
        Some(member) if member.id.generation() >= owner.generation() => Standing::Gone,
        _ => Standing::Unknown,
    }
}
