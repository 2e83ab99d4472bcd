//! Gossip rounds, which announce new metadata versions and events to a few peers.
//!
//! Random peers make an item spread quickly, but always miss some member of a large cluster. So one
//! peer of each round is a successor on the ring that all members share.
//!
//! Rounds are limited to one per interval on average, with a short burst. In a quiet cluster a new
//! item is therefore forwarded at once, so that each hop takes a few network delays. In a busy
//! cluster items wait for the next round and share its datagrams.
//!
//! If every hop waited for a round, an item would take 0.6 s to spread among 50 members.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem::take;
use core::time::Duration;

use foca_base::random::Random;
use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::outbox::{Message, Outbox, Peer};
use crate::store::key::{Key, is_event};
use crate::store::{GOSSIP_ROUNDS, Store};

/// Peers contacted per gossip round.
const FANOUT: usize = 3;

/// Maximum number of metadata values announced per gossip round. Events have a limit of the same
/// size, so that neither waits for the other.
const ITEMS_PER_ROUND: usize = 100;

/// After a round with this many items, gossip has probably missed some member with one of them.
const BURST_ITEMS_MIN: usize = 16;

/// Interval between gossip rounds for metadata and events if membership gossip is disabled.
const INTERVAL_DEFAULT: Duration = Duration::from_millis(200);

pub(crate) struct Gossip {
    /// Keys of the items to announce in the next rounds.
    queue: VecDeque<Key>,
    /// When the next round starts; [`Instant::MAX`] while there is none.
    pub(super) due: Instant,
    interval: Duration,
    /// The time at which the rounds so far would have ended, had each taken one full interval.
    busy_until: Instant,
    /// Which successor the next round goes to. They take turns, so that each member gets an item
    /// from several predecessors, of which some may have failed.
    successor: u8,
    /// Whether a round had many items since the queue was last empty.
    is_burst: bool,
}

impl Gossip {
    pub(super) const fn new() -> Self {
        Self {
            queue: VecDeque::new(),
            due: Instant::MAX,
            interval: INTERVAL_DEFAULT,
            busy_until: Instant::ZERO,
            successor: 0,
            is_burst: false,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Follows the interval of membership gossip, which depends on the size of the cluster.
    pub(crate) fn set_interval(&mut self, interval: Option<Duration>) {
        self.interval = interval.unwrap_or(INTERVAL_DEFAULT);
    }

    /// Returns how long an item is gossiped at most, if every round has room for it.
    pub(crate) fn duration(&self) -> Duration {
        self.interval.saturating_mul(GOSSIP_ROUNDS.into())
    }

    /// Returns how long an item is gossiped on average, if every round has room for it.
    pub(crate) fn average_duration(&self) -> Duration {
        self.duration() - self.interval / 2
    }

    /// Returns the number of rounds within which every queued item is announced once.
    pub(crate) fn rounds_per_pass(&self) -> u32 {
        self.len().div_ceil(ITEMS_PER_ROUND).max(1) as u32
    }

    pub(super) fn enqueue<I>(&mut self, now: Instant, key: Key, store: &Store<I>) {
        // Purge stale keys, because events can be evicted faster than they are gossiped.
        if self.queue.len() >= 2 * store.visible() {
            self.queue.retain(|key| store.get(*key).is_some());
        }
        // Only a value has several versions, and a burst of events makes the queue long.
        if is_event(key) || !self.queue.contains(&key) {
            self.queue.push_back(key);
        }
        self.expedite(now);
    }

    /// Resumes gossip that stopped for lack of a peer.
    pub(crate) fn resume(&mut self, now: Instant) {
        if self.due == Instant::MAX && !self.queue.is_empty() {
            self.expedite(now);
        }
    }

    /// Starts the next round as soon as possible. Rounds may run one interval ahead of the average
    /// rate.
    fn expedite(&mut self, now: Instant) {
        let ahead = self.busy_until.duration_since(now);
        let delay = ahead.saturating_sub(self.interval);
        if delay.is_zero() && self.due > now {
            // If all members choose the same one, their first rounds cover the ring.
            self.successor = 0;
        }
        self.due = self.due.min(now + delay);
    }

    /// Removes events from the queue, because they have no recipient.
    pub(super) fn drop_events<I>(&mut self, store: &mut Store<I>) {
        self.queue.retain(|key| match store.get_mut(*key) {
            Some(item) if item.age.is_some() => {
                item.rounds_left = 0;
                false
            }
            item => item.is_some(),
        });
    }

    /// Chooses the peers of the round that is due. Without any, gossip stops until it is resumed.
    pub(super) fn draw_targets<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        store: &Store<I>,
        foca: &mut Foca<I, C, B>,
    ) -> Vec<I> {
        self.due = Instant::MAX;
        let successor = foca.ring_successor(self.successor.into(), |id| is_relay(id, store, foca));
        self.successor = (self.successor + 1) % GOSSIP_ROUNDS;
        let mut targets: Vec<_> = successor.into_iter().cloned().collect();
        for _ in targets.len()..FANOUT {
            targets.extend(foca.draw_extended().filter(|id| !targets.contains(id)));
        }
        targets
    }

    /// Removes the items of the next round from the queue.
    fn take_round(&mut self) -> Vec<Key> {
        let (mut values, mut events) = (0, 0);
        let mut keys = Vec::new();
        self.queue.retain(|key| {
            let count = if is_event(*key) {
                &mut events
            } else {
                &mut values
            };
            *count += 1;
            if *count <= ITEMS_PER_ROUND {
                keys.push(*key);
            }
            *count > ITEMS_PER_ROUND
        });
        keys
    }

    /// Announces the queued items to `targets`, and schedules the next round. Returns whether this
    /// round ends a burst of items.
    pub(super) fn run_round<I: Identity>(
        &mut self,
        now: Instant,
        targets: &[Peer<I>],
        store: &mut Store<I>,
        random: &mut Random,
        outbox: &mut Outbox<I>,
    ) -> bool {
        let mut keys = self.take_round();
        let mut new_keys = Vec::new();
        keys.retain(|key| {
            let Some(item) = store.get_mut(*key).filter(|item| item.rounds_left > 0) else {
                return false;
            };
            new_keys.extend((item.rounds_left == GOSSIP_ROUNDS).then_some(*key));
            item.rounds_left -= 1;
            self.queue.extend((item.rounds_left > 0).then_some(*key));
            true
        });
        for to in targets {
            // Several new items share one pull, which is cheaper than a copy of each for every peer.
            if let [key] = new_keys[..] {
                outbox.push(to, Message::Change(key));
            }
            for key in &keys {
                outbox.push(to, Message::Announce(*key));
            }
        }
        // All members get the first item at nearly the same time. The jitter keeps their later
        // rounds out of lockstep.
        self.busy_until = (self.busy_until + self.interval).max(now + random.within(self.interval));
        if !self.queue.is_empty() {
            self.due = now + self.interval + random.within(self.interval / 2);
        }
        self.is_burst |= keys.len() >= BURST_ITEMS_MIN;
        self.queue.is_empty() && take(&mut self.is_burst)
    }
}

/// Returns whether a member can be relied on to pass items along the ring.
fn is_relay<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
    id: &I,
    store: &Store<I>,
    foca: &Foca<I, C, B>,
) -> bool {
    let is_extended = foca.is_extended(id);
    let Some(value) = store.get(store.hashes.member_key(foca.codec(), id.addr())) else {
        return is_extended == Some(true);
    };
    // A member that has just joined does not know its own successor.
    let is_joining = value.version == 1 && value.rounds_left == GOSSIP_ROUNDS;
    is_extended != Some(false) && !is_joining
}
