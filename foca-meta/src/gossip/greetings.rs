//! Greetings: pings that ask members without a value whether they support metadata.
//!
//! Probes reveal that too, but only for one member in each probe period. Where most members have
//! only the core, the others would need that many periods to find each other.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::gossip::pull::Pulls;
use crate::outbox::{Message, Outbox, Peer};
use crate::store::Store;
use crate::store::key::Key;

/// Maximum number of pings for a member that does not respond.
const PINGS_MAX: u8 = 3;

/// A round considers this many members, and as many more for each that is known to have only the
/// core. Where those are rare, members find each other anyway. Values are then missing because their
/// owners publish none, or because of congestion, which more greetings would prolong.
const SAMPLE: usize = 3;

/// Maximum number of greetings that await a response, so that a burst fits the socket buffers.
const IN_FLIGHT_MAX: usize = 32;

/// Minimum time before a ping is repeated, however short `probe_rtt` is.
const TIMEOUT_MIN: Duration = Duration::from_millis(50);

/// Number of rounds per `probe_rtt`.
const ROUNDS_PER_RTT: u32 = 5;

struct Greeting<I> {
    id: I,
    pings: u8,
    has_requested_value: bool,
    /// When the latest ping or request times out, or the first may be sent.
    due: Instant,
}

pub(crate) struct Greetings<I> {
    /// The active members without a value, by their key XOR `salt`.
    members: BTreeMap<Key, Greeting<I>>,
    /// Differs between nodes, so that they do not all greet the same members first.
    salt: Key,
    /// When the next round starts; [`Instant::MAX`] while there is none.
    pub(crate) due: Instant,
}

impl<I: Identity> Greetings<I> {
    pub(super) const fn new(salt: Key) -> Self {
        Self {
            members: BTreeMap::new(),
            salt,
            due: Instant::MAX,
        }
    }

    /// Greets a member from `due` on, unless its value has arrived by then.
    pub(crate) fn add(&mut self, key: Key, id: I, due: Instant) {
        let greeting = Greeting {
            id,
            pings: 0,
            has_requested_value: false,
            due,
        };
        self.members.insert(key ^ self.salt, greeting);
        self.due = self.due.min(due);
    }

    pub(crate) fn remove(&mut self, key: Key) {
        self.members.remove(&(key ^ self.salt));
    }

    /// Pings members whose support is unknown, and requests the values of those that have revealed
    /// it.
    pub(super) fn run_round(
        &mut self,
        now: Instant,
        store: &Store<I>,
        pulls: &Pulls<I>,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, impl Codec<I>, impl Broadcasts<I>>,
    ) {
        let timeout = TIMEOUT_MIN.max(foca.config().probe_rtt);
        self.due = now + timeout / ROUNDS_PER_RTT;
        self.members
            .retain(|salted, _| store.get(salted ^ self.salt).is_none());
        let is_core_only = |greeting: &Greeting<I>| foca.is_extended(&greeting.id) == Some(false);
        let (core_only, others): (Vec<_>, Vec<_>) = self
            .members
            .iter_mut()
            .partition(|(_, greeting)| is_core_only(greeting));
        if !others.is_empty() && foca.is_rate_limited(now) {
            return;
        }
        let mut in_flight = 0;
        for (salted, greeting) in others.into_iter().take(SAMPLE * (1 + core_only.len())) {
            let key = salted ^ self.salt;
            let is_due = greeting.due <= now;
            if foca.is_extended(&greeting.id).is_none() {
                if is_due && greeting.pings < PINGS_MAX {
                    foca.greet(now, &greeting.id);
                    greeting.pings += 1;
                    greeting.due = now + timeout;
                }
            } else if !greeting.has_requested_value && (is_due || greeting.pings > 0) {
                // Anti-entropy is not enough, because it may pick peers that are joining as well.
                let peer = Peer::unsolicited(greeting.id.clone());
                outbox.push(&peer, Message::Check(key));
                greeting.has_requested_value = true;
                greeting.due = now + timeout;
            }
            // A large value takes many round trips.
            in_flight += usize::from(now < greeting.due || pulls.awaits_later(key, 0));
            if in_flight == IN_FLIGHT_MAX {
                break;
            }
        }
        if in_flight == 0 {
            self.due = Instant::MAX;
        }
    }
}
