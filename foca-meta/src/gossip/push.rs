//! Gossip rounds, which announce new metadata versions and events to random peers.
//!
//! Rounds are limited to one per interval on average, with a short burst. In a quiet cluster a new
//! item is therefore forwarded at once, so that each hop takes a few network delays. In a busy
//! cluster items wait for the next round and share its datagrams.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem::take;
use core::time::Duration;

use foca_base::random::Random;
use foca_base::range_sums::Range;
use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::outbox::{Message, Outbox, Peer};
use crate::store::key::{Key, is_event, position};
use crate::store::{GOSSIP_ROUNDS, Store};

/// Peers contacted per gossip round.
const FANOUT: usize = 3;

/// Maximum number of metadata values and events announced per gossip round.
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
    /// Whether the next round forwards a new item without delay.
    is_immediate: bool,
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
            is_immediate: false,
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

    pub(super) fn enqueue<I>(&mut self, now: Instant, key: Key, store: &Store<I>) {
        // Purge stale keys, because events can be evicted faster than they are gossiped.
        if self.queue.len() >= 2 * store.visible() {
            self.queue.retain(|key| store.get(*key).is_some());
        }
        if !self.queue.contains(&key) {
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
        self.is_immediate |= delay.is_zero() && self.due > now;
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
        local_key: Key,
        store: &Store<I>,
        foca: &mut Foca<I, C, B>,
    ) -> Vec<I> {
        self.due = Instant::MAX;
        let mut targets: Vec<I> = Vec::new();
        if take(&mut self.is_immediate) {
            // Forwarding to random peers alone misses one member in seventeen, which would have to
            // wait for a later round. Every member with a value is another one's successor.
            let is_supported = |id: &&I| foca.is_extended(id) != Some(false);
            targets.extend(successor(local_key, store).filter(is_supported).cloned());
        }
        for _ in targets.len()..FANOUT {
            targets.extend(foca.draw_extended().filter(|id| !targets.contains(id)));
        }
        targets
    }

    /// Announces the queued items to `targets`, and schedules the next round. Returns whether this
    /// round ends a burst of items.
    pub(super) fn run_round<I: Identity>(
        &mut self,
        now: Instant,
        targets: Vec<I>,
        store: &mut Store<I>,
        random: &mut Random,
        outbox: &mut Outbox<I>,
    ) -> bool {
        let mut keys: Vec<Key> = Vec::new();
        keys.extend(self.queue.drain(..self.len().min(ITEMS_PER_ROUND)));
        keys.retain(|key| {
            let Some(item) = store.get_mut(*key).filter(|item| item.rounds_left > 0) else {
                return false;
            };
            item.rounds_left -= 1;
            self.queue.extend((item.rounds_left > 0).then_some(*key));
            true
        });
        for to in targets.into_iter().map(Peer::unsolicited) {
            for key in &keys {
                outbox.push(&to, Message::Announce(*key));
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

/// Returns this node's successor: the member whose metadata key follows ours in key order, wrapping
/// around.
///
/// Members whose metadata is about to be announced for the first time are skipped, because they
/// already have that metadata, and a member that has just joined does not know its own successor.
fn successor<I>(local_key: Key, store: &Store<I>) -> Option<&I> {
    let from_ours = Range {
        first: position(local_key),
        last: u32::MAX,
    };
    store
        .list(from_ours)
        .filter(|(key, _)| *key > local_key)
        .chain(store.list(Range::ALL))
        .filter(|(key, _)| !is_event(*key) && *key != local_key)
        .find(|(_, item)| item.rounds_left < GOSSIP_ROUNDS)
        .map(|(_, item)| &item.owner)
}
