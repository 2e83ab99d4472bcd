//! Greetings: pings that ask members without a value whether they support metadata.
//!
//! Probes reveal that too, but only for one member in each probe period. Where most members have
//! only the core, the others would need that many periods to find each other. Member records do not
//! say who supports metadata.
//!
//! Only a node that has few values requests one directly from its owner. A limit at each requester
//! would not bound the total number of requests that a newcomer receives.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::gossip::pull::Pulls;
use crate::outbox::{Message, Outbox, Peer};
use crate::store::Store;
use crate::store::key::Key;

/// How often a ping is repeated to a member that does not respond, until the greetings resume.
const RETRIES: u8 = 2;

/// A round considers this many members, and as many more for each that is known to have only the
/// core. Where those are rare, members find each other anyway. Values are then missing because their
/// owners publish none, or because of congestion, which more greetings would prolong.
const SAMPLE: usize = 3;

/// A node with more values than this has found the others, so gossip brings it the rest. If all
/// such nodes asked a newcomer, it would have to send its value to each of them.
const FEW_VALUES: usize = 8;

/// Maximum number of greetings that await a response, so that a burst fits the socket buffers.
const IN_FLIGHT_MAX: usize = 32;

/// Minimum time before a ping is repeated, however short `probe_rtt` is.
const TIMEOUT_MIN: Duration = Duration::from_millis(50);

/// Number of rounds per `probe_rtt`.
const ROUNDS_PER_RTT: u32 = 5;

#[derive(Clone, Copy, Eq, PartialEq)]
enum Stage {
    /// Nothing was sent, because the value usually arrives by itself.
    Waiting,
    /// The member was asked whether it supports metadata.
    Pinged { retries: u8 },
    /// The member supports metadata, and was asked for its value.
    Requested,
}

struct Greeting<I> {
    id: I,
    stage: Stage,
    /// When the latest ping or request times out, or the first may be sent.
    due: Instant,
}

impl<I> Greeting<I> {
    /// Returns the stage to enter now, if any. `is_supported` is whether the member is known to
    /// support metadata.
    fn next_stage(&self, now: Instant, is_supported: bool) -> Option<Stage> {
        match self.stage {
            Stage::Requested => None,
            Stage::Pinged { .. } if is_supported => Some(Stage::Requested),
            _ if now < self.due => None,
            Stage::Waiting if is_supported => Some(Stage::Requested),
            Stage::Waiting => Some(Stage::Pinged { retries: RETRIES }),
            Stage::Pinged { retries } => {
                let retries = retries.checked_sub(1)?;
                Some(Stage::Pinged { retries })
            }
        }
    }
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
            stage: Stage::Waiting,
            due,
        };
        self.members.insert(key ^ self.salt, greeting);
        self.due = self.due.min(due);
    }

    pub(crate) fn remove(&mut self, key: Key) {
        self.members.remove(&(key ^ self.salt));
    }

    /// Gives each member that has not responded one more ping, because this node's own link may
    /// have been down. Greetings that are under way end first, so that every member has its turn.
    pub(super) fn resume(&mut self, now: Instant) {
        if self.due != Instant::MAX {
            return;
        }
        for greeting in self.members.values_mut() {
            if let Stage::Pinged { retries } = &mut greeting.stage {
                *retries = 1;
                self.due = now;
            }
        }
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

        // Pings are small, and show the application that a device has no value to wait for. But
        // where most members have values, the greeted member is probably about to publish one.
        let may_request = store.values() <= FEW_VALUES;
        let may_ping = may_request || store.values() <= self.members.len();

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
            let is_supported = foca.is_extended(&greeting.id) == Some(true);
            let may_send = if is_supported { may_request } else { may_ping };
            if may_send && let Some(stage) = greeting.next_stage(now, is_supported) {
                greeting.stage = stage;
                greeting.due = now + timeout;
                if stage == Stage::Requested {
                    // Anti-entropy is not enough, because it may pick peers that are joining too.
                    outbox.push(&Peer::unsolicited(greeting.id.clone()), Message::Check(key));
                } else {
                    foca.greet(now, &greeting.id);
                }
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
