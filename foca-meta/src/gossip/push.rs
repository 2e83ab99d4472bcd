//! Own changes, and rounds in which news are told to random members.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::meta::Meta;
use crate::outbox::{Line, Peer};
use crate::store::Item;
use crate::store::key::Name;

/// Members told in one round.
const TOLD_PER_ROUND: usize = 3;

/// Rounds in which an item is told. One member in some thousands hears of it in none, and finds it by comparing.
const ROUNDS: u8 = 3;

/// Items told in one round.
const NEWS_PER_ROUND: usize = 100;

/// So often nobody is found to talk to, for five seconds, until events count as sent to nobody else.
const LONELY_MAX: u32 = 8;

/// Time between two rounds if the core does not gossip.
const ROUND_DEFAULT: Duration = Duration::from_millis(200);

impl<I: Identity> Meta<I> {
    /// Our metadata has changed, and it is our turn.
    pub(crate) fn publish_own<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if self.own.due(self.settings.spread_bytes_per_second) > now {
            return;
        }
        if let Some(bytes) = self.own.publish(now, &mut self.random) {
            let (id, name) = self.me.clone();
            let item = self.item(name, id, self.own.version, bytes, None);
            self.store.insert(name, item);
            self.own_items.insert(name, None);
            self.show(now, name, foca);
        }
    }

    /// Whether no other member takes part, as far as we know.
    pub(crate) fn is_alone<C: Codec<I>, B: Broadcasts<I>>(&self, foca: &Foca<I, C, B>) -> bool {
        foca.status() != Status::Joined || self.lonely >= LONELY_MAX
    }

    /// If we are alone, everybody who is present has received our events.
    pub(crate) fn stop_telling_events<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        foca: &Foca<I, C, B>,
    ) {
        if !self.is_alone(foca) {
            return;
        }
        let store = &mut self.store;
        self.news.retain(|name| match store.get_mut(*name) {
            Some(item) if item.age.is_some() => {
                item.tells = 0;
                false
            }
            item => item.is_some(),
        });
    }

    /// An item that has not been told yet.
    pub(crate) fn item(
        &self,
        name: Name,
        owner: I,
        version: u32,
        bytes: Arc<[u8]>,
        age: Option<(u32, Instant)>,
    ) -> Item<I> {
        Item {
            digest: self
                .hashes
                .digest(name, owner.generation(), version, &bytes),
            owner,
            version,
            bytes,
            tells: ROUNDS,
            age,
        }
    }

    /// Shows an item, and tells others of it in the next rounds unless that is done. Returns whether it was hidden.
    pub(crate) fn show<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        name: Name,
        foca: &Foca<I, C, B>,
    ) -> bool {
        let is_new = self.store.show(name, true);
        if is_new && self.store.get(name).is_some_and(|item| item.tells > 0) {
            // Events can be forgotten faster than they are told.
            if self.news.len() >= 2 * self.store.shown() {
                let store = &self.store;
                self.news.retain(|name| store.get(*name).is_some());
            }
            if !self.news.contains(&name) {
                self.news.push_back(name);
            }
            self.tell_soon(now, foca);
        }
        is_new
    }

    /// The next round begins at a random moment, so that members do not talk at once.
    pub(crate) fn tell_soon<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if self.tell_at == Instant::MAX && !self.news.is_empty() {
            let round = round(foca);
            self.tell_at = now + self.random.within(round);
        }
    }

    /// Tells a few random members what is new.
    pub(crate) fn tell<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        self.tell_at = Instant::MAX;
        let mut told: Vec<I> = Vec::new();
        for _ in 0..TOLD_PER_ROUND {
            told.extend(foca.draw_extended().filter(|id| !told.contains(id)));
        }
        if told.is_empty() {
            // Until we have met somebody.
            return self.stop_telling_events(foca);
        }
        let mut names = Vec::new();
        for _ in 0..self.news.len().min(NEWS_PER_ROUND) {
            let Some(name) = self.news.pop_front() else {
                break;
            };
            let item = self.store.get_mut(name);
            let Some(item) = item.filter(|item| item.tells > 0) else {
                continue;
            };
            names.push(name);
            item.tells -= 1;
            if item.tells > 0 {
                self.news.push_back(name);
            }
        }
        for id in told {
            let to = Peer::unasked(id);
            names
                .iter()
                .for_each(|name| self.letters.push(&to, Line::Tell(*name)));
        }
        if !self.news.is_empty() {
            self.tell_at = now + round(foca);
        }
    }
}

/// Time between two rounds.
fn round<I: Identity, C: Codec<I>, B: Broadcasts<I>>(foca: &Foca<I, C, B>) -> Duration {
    foca.pace().gossip.unwrap_or(ROUND_DEFAULT)
}
