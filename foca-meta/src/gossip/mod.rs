//! Replication of metadata values and user events, together called items.
//!
//! A node announces new versions to a few peers (`push`), which request the items that they
//! lack (`pull`). Periodic anti-entropy rounds repair whatever gossip missed.
//!
//! Pushing whole values of 200 bytes would triple the traffic in clusters of 100 members or more. A
//! single small patch does travel with its version, because a pull triples the time of a hop.

pub(crate) mod anti_entropy;
mod greetings;
mod pull;
mod push;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use foca_base::random::Random;
use foca_base::range_sums::Range;
use foca_core::{Broadcasts, Codec, Config, Foca, Identity, Instant, Status};

use crate::gossip::anti_entropy::AntiEntropy;
use crate::gossip::greetings::Greetings;
use crate::gossip::pull::Pulls;
use crate::gossip::push::Gossip;
use crate::outbox::{Message, Outbox, Peer};
use crate::patch::Patches;
use crate::stats::MetaStats;
use crate::store::key::{Key, is_event};
use crate::store::{Item, Store};
use crate::wire::entry::{Content, Version, Want};

/// Minimum time before a pull is repeated. A short probe period must not use up the attempts within
/// one round trip.
const PULL_TIMEOUT_MIN: Duration = Duration::from_millis(50);

/// This node's copy of all items, and the three protocols that keep it up to date.
pub(crate) struct Replica<I: Identity> {
    /// The node's identity as most recently read from `Foca`, kept to detect a change.
    pub(crate) local_id: I,
    /// The key under which this node's metadata is stored.
    pub(crate) local_key: Key,
    /// The stored items that this node published, and when a peer first acknowledged each.
    pub(crate) local_items: BTreeMap<Key, Option<Instant>>,
    pub(crate) store: Store<I>,
    pub(crate) patches: Patches<I>,
    pub(crate) gossip: Gossip,
    pub(crate) pulls: Pulls<I>,
    pub(crate) anti_entropy: AntiEntropy,
    pub(crate) greetings: Greetings<I>,
    pub(crate) random: Random,
    pub(crate) stats: MetaStats,
}

impl<I: Identity> Replica<I> {
    pub(crate) fn new(id: &I, store: Store<I>, seed: u64, codec: &impl Codec<I>) -> Self {
        let local_key = store.hashes.member_key(codec, id.addr());
        Self {
            local_id: id.clone(),
            local_key,
            local_items: BTreeMap::new(),
            patches: Patches::new(store.bytes_max),
            store,
            gossip: Gossip::new(),
            pulls: Pulls::new(),
            anti_entropy: AntiEntropy::new(),
            greetings: Greetings::new(local_key),
            random: Random::new(seed),
            stats: MetaStats::default(),
        }
    }

    /// Returns this node's published metadata.
    pub(crate) fn local_value(&self) -> Option<&Item<I>> {
        self.store.any(self.local_key)
    }

    /// Stores an item of this node, and offers it to peers.
    pub(crate) fn publish(&mut self, now: Instant, key: Key, item: Item<I>) {
        self.store.insert(key, item);
        self.local_items.insert(key, None);
        self.show(now, key);
    }

    /// Makes a stored item visible to peers, and queues it for gossip if it has gossip rounds left.
    /// Returns whether it was hidden before.
    pub(crate) fn show(&mut self, now: Instant, key: Key) -> bool {
        let is_new = self.store.set_visible(key, true);
        if is_new && self.store.get(key).is_some_and(|item| item.rounds_left > 0) {
            self.gossip.enqueue(now, key, &self.store);
        }
        is_new
    }

    pub(crate) fn remove(&mut self, key: Key) {
        self.local_items.remove(&key);
        self.store.remove(key);
    }

    /// Handles a peer's report that it holds this version of another member's item, and requests
    /// that version if ours is missing or older. Returns whether ours is newer.
    pub(crate) fn on_version(&mut self, from: &Peer<I>, version: Version, is_gossip: bool) -> bool {
        let key = version.key;
        if let Some(item) = self.store.any(key) {
            let ours = Version::new(key, item);
            if ours.digest == version.digest {
                return false;
            }
            // A restarted member counts from 1 again, and we may not know of the restart yet.
            let may_be_restart = is_gossip && version.version == 1;
            if ours.rank() > version.rank() && self.store.get(key).is_some() && !may_be_restart {
                return true;
            }
        } else if !is_event(key) && self.store.is_full() {
            self.stats.values_refused += 1;
            return false;
        }
        self.pulls
            .add_announced(key, version.version, from, is_gossip);
        false
    }

    /// Returns whether the store has room for a value of `len` bytes. If not, gives up fetching it.
    pub(crate) fn admit(&mut self, key: Key, len: usize) -> bool {
        let has_room = self.store.make_room(key, len);
        if !has_room {
            self.pulls.remove(key);
            self.stats.values_refused += 1;
        }
        has_room
    }

    /// Returns the version of a value that `from` has sent. If that is a patch that does not apply,
    /// requests the whole value instead.
    pub(crate) fn decode(
        &mut self,
        key: Key,
        content: Content<I>,
        from: &Peer<I>,
        is_gossip: bool,
    ) -> Option<Item<I>> {
        let supports_patches = content.base.is_some();
        let item = match content.base {
            None | Some(0) => self
                .store
                .item(key, content.owner, content.version, content.bytes),
            Some(base) => {
                let Some(item) = self.patches.apply(key, base, &content, &self.store) else {
                    self.stats.patches_rejected += 1;
                    self.pulls.add_announced(key, 0, from, is_gossip);
                    return None;
                };
                self.stats.patches_applied += 1;
                item
            }
        };
        self.admit(key, item.bytes.len()).then_some(Item {
            supports_patches,
            ..item
        })
    }

    /// Compares a peer's digest of a range with ours. Returns whether they differ.
    pub(crate) fn on_digest(&mut self, now: Instant, range: Range, sum: u32) -> bool {
        let is_equal = self.store.sum(range) == sum;
        if is_equal && range == Range::ALL {
            // The peer holds all items that this node published.
            for seen in self.local_items.values_mut() {
                seen.get_or_insert(now);
            }
        }
        !is_equal
    }

    /// Runs the rounds that are due and retries pulls. `needs_clock` is whether local events are
    /// waiting for a peer's Lamport clock.
    pub(crate) fn handle_timeout<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        needs_clock: bool,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        self.patches.expire(now);
        let (store, random) = (&mut self.store, &mut self.random);

        if self.anti_entropy.due <= now {
            // Even if a peer is known, because that may be another newcomer behind the same link.
            self.greetings.resume(now);
        }
        if self.greetings.due <= now {
            self.greetings
                .run_round(now, store, &self.pulls, outbox, foca);
        }

        if self.anti_entropy.due <= now {
            if foca.status() != Status::Joined {
                self.anti_entropy.due = Instant::MAX;
            } else if let Some(peer) = self.anti_entropy.start_round(now, store, random, foca) {
                self.gossip.resume(now);
                self.stats.comparisons += 1;
                outbox.push(&peer, Message::RootDigest);
                // A peer with the same items as ours would stay silent, but it answers a check.
                if needs_clock {
                    outbox.push(&peer, Message::Check(self.local_key));
                }
            } else if self.anti_entropy.is_alone(foca.status()) {
                self.gossip.drop_events(store);
            }
        }

        if self.gossip.due <= now {
            let targets = self.gossip.draw_targets(store, foca).into_iter();
            let targets: Vec<_> = targets.map(|id| to_peer(id, store, foca.codec())).collect();
            if !targets.is_empty() {
                if self.gossip.run_round(now, &targets, store, random, outbox) {
                    // No later change is about to repair what gossip has missed.
                    self.anti_entropy.expedite(now);
                }
            } else if self.anti_entropy.is_alone(foca.status()) {
                self.gossip.drop_events(store);
            }
        }

        if self.pulls.due() <= now && self.pulls.handle_timeout(now) {
            self.anti_entropy.expedite(now);
        }
    }

    /// Requests missing items, up to the limit on responses in flight.
    pub(crate) fn send_pulls<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        let timeout = pull_timeout(foca.config());
        while let Some(request) = self.pulls.next_request(now, timeout) {
            let (key, offset) = (request.key, request.offset);
            let draw_peer = || Some(to_peer(foca.draw_extended()?, &self.store, foca.codec()));
            let Some(to) = request.to.or_else(draw_peer) else {
                self.pulls.postpone(key);
                continue;
            };
            let stored = self.store.any(key).map(|item| item.version);
            let base = stored.filter(|base| to.supports_patches && *base < request.announced);
            let base = base.unwrap_or(0);
            outbox.push(&to, Message::Want(Want { key, offset, base }));
        }
    }

    pub(crate) fn due(&self) -> Instant {
        self.pulls
            .due()
            .min(self.gossip.due)
            .min(self.anti_entropy.due)
            .min(self.greetings.due)
    }

    /// Cancels all rounds and pulls.
    pub(crate) fn stop(&mut self) {
        self.gossip.due = Instant::MAX;
        self.anti_entropy.due = Instant::MAX;
        self.greetings = Greetings::new(self.local_key);
        self.pulls.clear();
    }
}

/// Returns the timeout of a first request. Most responses arrive well within the probe timeout.
pub(crate) fn pull_timeout(config: &Config) -> Duration {
    PULL_TIMEOUT_MIN.max(config.probe_rtt / 4)
}

/// Returns the destination of an unsolicited message to a member.
pub(crate) fn to_peer<I: Identity>(id: I, store: &Store<I>, codec: &impl Codec<I>) -> Peer<I> {
    let value = store.get(store.hashes.member_key(codec, id.addr()));
    Peer {
        supports_patches: value.is_some_and(|item| item.supports_patches && item.owner == id),
        ..Peer::unsolicited(id)
    }
}
