//! Gossip rounds, which announce new metadata versions and events to random peers.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;
use core::time::Duration;

use foca_base::range_sums::Range;
use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::meta::Meta;
use crate::outbox::{Message, Peer};
use crate::store::Item;
use crate::store::key::{Key, is_event, position};
use crate::user_events::Age;

/// Peers contacted per gossip round.
const FANOUT: usize = 3;

/// Number of gossip rounds in which a new metadata value or event is announced. About one member in
/// a few thousand misses all of these rounds and catches up through anti-entropy.
const ROUNDS: u8 = 3;

/// Maximum number of metadata values and events announced per gossip round.
const ITEMS_PER_ROUND: usize = 100;

/// The node considers itself alone after this many failed attempts to find a peer that supports
/// metadata. The attempts take about five seconds in total.
const PEERLESS_ATTEMPTS_MAX: u32 = 8;

/// Interval between gossip rounds for metadata and events if membership gossip is disabled.
const INTERVAL_DEFAULT: Duration = Duration::from_millis(200);

impl<I: Identity> Meta<I> {
    /// Publishes the pending local metadata, if the rate limit allows it.
    pub(crate) fn publish_value<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if let Some(bytes) = self.local.publish(now) {
            if self.published().is_some() {
                let members = self.peers_with_value() + 1;
                self.local.on_change(now, bytes.len(), &self.store);
                self.local.charge_share(now, bytes.len(), members);
            }
            let id = self.local_id.clone();
            let key = self.local_key;
            let item = self.item(key, id, self.local.version, bytes, None);
            self.store.insert(key, item);
            self.local_items.insert(key, None);
            self.show_and_gossip(now, key, foca);
        }
    }

    /// Returns whether the node has not joined, or has repeatedly found no peer that supports
    /// metadata.
    pub(crate) fn is_alone<C: Codec<I>, B: Broadcasts<I>>(&self, foca: &Foca<I, C, B>) -> bool {
        foca.status() != Status::Joined || self.peerless_attempts >= PEERLESS_ATTEMPTS_MAX
    }

    /// Removes events from the gossip queue if the node is alone, because they have no other
    /// recipient.
    pub(crate) fn stop_gossiping_events<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        foca: &Foca<I, C, B>,
    ) {
        if !self.is_alone(foca) {
            return;
        }
        let store = &mut self.store;
        self.gossip_queue.retain(|key| match store.get_mut(*key) {
            Some(item) if item.age.is_some() => {
                item.rounds_left = 0;
                false
            }
            item => item.is_some(),
        });
    }

    /// Creates the store entry for a metadata value or event that has not been gossiped yet.
    pub(crate) fn item(
        &self,
        key: Key,
        owner: I,
        version: u32,
        bytes: Arc<[u8]>,
        age: Option<Age>,
    ) -> Item<I> {
        Item {
            digest: self.hashes.digest(key, owner.generation(), version, &bytes),
            owner,
            version,
            bytes,
            rounds_left: ROUNDS,
            age,
        }
    }

    /// Makes a stored value or event visible to peers, and queues it for gossip if it has gossip
    /// rounds left. Returns whether it was hidden before.
    pub(crate) fn show_and_gossip<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        key: Key,
        foca: &Foca<I, C, B>,
    ) -> bool {
        let is_new = self.store.set_visible(key, true);
        if is_new && self.store.get(key).is_some_and(|item| item.rounds_left > 0) {
            // Purge stale keys, because events can be evicted faster than they are gossiped.
            if self.gossip_queue.len() >= 2 * self.store.visible() {
                let store = &self.store;
                self.gossip_queue.retain(|key| store.get(*key).is_some());
            }
            if !self.gossip_queue.contains(&key) {
                self.gossip_queue.push_back(key);
            }
            self.expedite_gossip(now, foca);
        }
        is_new
    }

    /// Resumes gossip that stopped for lack of a peer.
    pub(crate) fn schedule_gossip<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if self.gossip_at == Instant::MAX && !self.gossip_queue.is_empty() {
            self.expedite_gossip(now, foca);
        }
    }

    /// Starts the next gossip round as soon as the pacer allows it.
    fn expedite_gossip<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        let delay = self.gossip_pacer.delay(now, gossip_interval(foca));
        self.gossip_pacer.is_immediate |= delay.is_zero() && self.gossip_at > now;
        self.gossip_at = self.gossip_at.min(now + delay);
    }

    /// Returns this node's successor: the member whose metadata key follows ours in key order,
    /// wrapping around.
    ///
    /// Members whose metadata is about to be announced for the first time are skipped, because they
    /// already have that metadata, and a member that has just joined does not know its own
    /// successor.
    fn successor(&self) -> Option<&I> {
        let from_ours = Range {
            first: position(self.local_key),
            last: u32::MAX,
        };
        self.store
            .list(from_ours)
            .filter(|(key, _)| *key > self.local_key)
            .chain(self.store.list(Range::ALL))
            .filter(|(key, _)| !is_event(*key) && *key != self.local_key)
            .find(|(_, item)| item.rounds_left < ROUNDS)
            .map(|(_, item)| &item.owner)
    }

    /// Runs one gossip round: announces the queued metadata values and events to a few random
    /// peers.
    pub(crate) fn gossip<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        self.gossip_at = Instant::MAX;
        let mut targets: Vec<I> = Vec::new();
        if take(&mut self.gossip_pacer.is_immediate) {
            // Forwarding to random peers alone misses one member in seventeen, which would have to
            // wait for a later round. Every member with a value is another one's successor.
            let is_supported = |id: &&I| foca.is_extended(id) != Some(false);
            targets.extend(self.successor().filter(is_supported).cloned());
        }
        for _ in targets.len()..FANOUT {
            targets.extend(foca.draw_extended().filter(|id| !targets.contains(id)));
        }
        if targets.is_empty() {
            // Gossip resumes when a peer is found.
            return self.stop_gossiping_events(foca);
        }
        let mut keys = Vec::new();
        for _ in 0..self.gossip_queue.len().min(ITEMS_PER_ROUND) {
            let Some(key) = self.gossip_queue.pop_front() else {
                break;
            };
            let item = self.store.get_mut(key);
            let Some(item) = item.filter(|item| item.rounds_left > 0) else {
                continue;
            };
            keys.push(key);
            item.rounds_left -= 1;
            if item.rounds_left > 0 {
                self.gossip_queue.push_back(key);
            }
        }
        for id in targets {
            let to = Peer::unsolicited(id);
            keys.iter()
                .for_each(|key| self.outbox.push(&to, Message::Announce(*key)));
        }
        let interval = gossip_interval(foca);
        self.gossip_pacer.on_round(now, interval, &mut self.random);
        if !self.gossip_queue.is_empty() {
            self.gossip_at = now + interval + self.random.within(interval / 2);
        }
    }
}

/// Returns the interval between gossip rounds.
fn gossip_interval<I: Identity, C: Codec<I>, B: Broadcasts<I>>(foca: &Foca<I, C, B>) -> Duration {
    foca.pace().gossip.unwrap_or(INTERVAL_DEFAULT)
}
