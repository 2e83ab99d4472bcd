//! Greetings: pings that ask members without a value whether they support metadata.
//!
//! Probes reveal that too, but only for one member in each probe period. Where most members have
//! only the core, the others would need that many periods to find each other.

use alloc::collections::BTreeMap;
use core::mem::replace;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::outbox::{Message, Outbox, Peer};
use crate::store::Store;
use crate::store::key::Key;

/// Maximum number of greetings for a member. One is not enough even without loss, because a member
/// that has only the core reveals that only in an ack without membership updates.
const ATTEMPTS_MAX: u8 = 8;

/// A member that has ignored this many greetings is unlikely to support metadata.
const ATTEMPTS_AWAITED: u8 = 2;

/// Maximum number of greetings that await a response. Those for hosts without power stay in the
/// socket's send buffer until ARP fails, and must not fill it.
const IN_FLIGHT_MAX: usize = 32;

/// Replaces [`IN_FLIGHT_MAX`] until a member has revealed that it has only the core. Until then
/// values may be missing because of congestion, which greetings would prolong.
const IN_FLIGHT_INITIAL: usize = 2;

/// Minimum time before a greeting is repeated, however short `probe_rtt` is.
const TIMEOUT_MIN: Duration = Duration::from_millis(50);

/// Number of rounds per `probe_rtt`.
const ROUNDS_PER_RTT: u32 = 5;

struct Greeting<I> {
    id: I,
    attempts: u8,
    /// When the latest attempt times out, or the first may start.
    due: Instant,
}

pub(crate) struct Greetings<I> {
    /// The active members whose value and support are unknown.
    members: BTreeMap<Key, Greeting<I>>,
    /// When the next round starts; [`Instant::MAX`] while there is none.
    pub(super) due: Instant,
    /// The number of stored values at the latest round.
    values: usize,
    in_flight_max: usize,
    /// Until when the values of members that support metadata may be on their way.
    fetches_until: Instant,
    /// The number of responses that are worth waiting for. Each round counts them anew.
    pub(crate) awaited: usize,
}

impl<I: Identity> Greetings<I> {
    pub(super) const fn new() -> Self {
        Self {
            members: BTreeMap::new(),
            due: Instant::MAX,
            values: 0,
            in_flight_max: IN_FLIGHT_INITIAL,
            fetches_until: Instant::ZERO,
            awaited: 0,
        }
    }

    /// Greets a member from `due` on, unless its value has arrived by then.
    pub(crate) fn add(&mut self, key: Key, id: I, due: Instant) {
        let attempts = 0;
        self.members.insert(key, Greeting { id, attempts, due });
        self.due = self.due.min(due);
        self.awaited += usize::from(ATTEMPTS_AWAITED);
    }

    pub(crate) fn remove(&mut self, key: Key) {
        self.members.remove(&key);
    }

    /// Asks the members that have revealed support for their values, and greets the next ones.
    pub(super) fn run_round(
        &mut self,
        now: Instant,
        store: &Store<I>,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, impl Codec<I>, impl Broadcasts<I>>,
    ) {
        let timeout = TIMEOUT_MIN.max(foca.config().probe_rtt);
        self.members
            .retain(|key, greeting| match foca.is_extended(&greeting.id) {
                _ if store.get(*key).is_some() => false,
                Some(false) => {
                    self.in_flight_max = IN_FLIGHT_MAX;
                    false
                }
                // Anti-entropy is not enough, because it may pick peers that are joining as well.
                Some(true) if greeting.attempts > 0 => {
                    outbox.push(
                        &Peer::unsolicited(greeting.id.clone()),
                        Message::Check(*key),
                    );
                    self.fetches_until = now + timeout;
                    false
                }
                Some(true) | None => greeting.attempts < ATTEMPTS_MAX || now < greeting.due,
            });
        // When many members start together, their values arrive sooner than responses would.
        if replace(&mut self.values, store.values()) >= store.values() && !foca.is_rate_limited(now)
        {
            self.greet(now, timeout, foca);
        }
        let awaited = self.members.values().map(|greeting| {
            let timed_out = greeting
                .attempts
                .saturating_sub((now < greeting.due).into());
            usize::from(ATTEMPTS_AWAITED.saturating_sub(timed_out))
        });
        self.awaited = awaited.sum::<usize>() + usize::from(now < self.fetches_until);
        self.due = if self.members.is_empty() && self.awaited == 0 {
            Instant::MAX
        } else {
            now + timeout / ROUNDS_PER_RTT
        };
    }

    /// Greets the members that are due and have had the fewest attempts.
    fn greet(
        &mut self,
        now: Instant,
        timeout: Duration,
        foca: &mut Foca<I, impl Codec<I>, impl Broadcasts<I>>,
    ) {
        let (mut room, mut fewest) = (self.in_flight_max, ATTEMPTS_MAX);
        for greeting in self.members.values() {
            if greeting.due <= now {
                fewest = fewest.min(greeting.attempts);
            } else if greeting.attempts > 0 {
                room = room.saturating_sub(1);
            }
        }
        let greetings = self.members.values_mut();
        let next = greetings.filter(|greeting| greeting.due <= now && greeting.attempts == fewest);
        for greeting in next.take(room) {
            greeting.attempts += 1;
            greeting.due = now + timeout;
            foca.greet(now, &greeting.id);
        }
    }
}
