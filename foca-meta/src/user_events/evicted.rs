//! A summary of the evicted events, which tells a late event from a duplicate.
//!
//! Members that start apart from the cluster count Lamport time from 0, so an event that precedes
//! the evicted ones may still be new. Its age does not prove that, because a relay can be paused
//! with an old event in its socket.
//!
//! The summary is therefore kept per sender. Renumbering the events of such members instead would
//! deliver them twice.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::config::EVENTS_MAX;
use crate::store::key::Key;

/// Maximum number of rejected events that are not fetched again. A member that resumes after a long
/// pause offers [`EVENTS_MAX`], and it may not be the only one.
const REJECTED_MAX: usize = 2 * EVENTS_MAX;

/// A Lamport time, extended to 64 bits.
///
/// Datagrams carry the low 32 bits, which are compared with wrapping arithmetic. Wrapping means
/// that there is no maximum time, so a faulty peer cannot stop all clocks by sending one.
pub(super) type Time = u64;

/// The sort key of an event, which defines the same total order on all members.
pub(super) type OrderKey = (Time, Key);

/// The process that sent an event. Those that started later sort later.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(super) struct Sender {
    pub(super) generation: u64,
    pub(super) member: Key,
}

#[derive(Default)]
pub(super) struct Evicted {
    /// The latest evicted events, in Lamport order.
    events: BTreeSet<OrderKey>,
    /// The latest event that was dropped from `events`.
    forgotten_event: Option<OrderKey>,
    /// The time of the latest evicted event of each of the newest [`EVENTS_MAX`] senders.
    senders: BTreeMap<Sender, Time>,
    /// The newest sender that was dropped from `senders`.
    forgotten_sender: Option<Sender>,
    /// Events that were fetched in vain.
    rejected: BTreeSet<Key>,
}

impl Evicted {
    pub(super) fn insert(&mut self, event: OrderKey, sender: Sender) {
        self.events.insert(event);
        let latest = self.senders.entry(sender).or_default();
        *latest = event.0.max(*latest);
        if self.senders.len() > EVENTS_MAX {
            let oldest = self.senders.pop_first().map(|(sender, _)| sender);
            self.forgotten_sender = self.forgotten_sender.max(oldest);
        }
    }

    /// Forgets the names of all but the latest `len` events.
    pub(super) fn truncate(&mut self, len: usize) {
        while self.events.len() > len {
            self.forgotten_event = self.forgotten_event.max(self.events.pop_first());
        }
    }

    pub(super) fn reject(&mut self, key: Key) {
        if self.rejected.len() >= REJECTED_MAX {
            self.rejected.clear();
        }
        self.rejected.insert(key);
    }

    /// Returns whether an event is known to have been evicted or rejected.
    pub(super) fn contains(&self, event: OrderKey) -> bool {
        self.events.contains(&event) || self.rejected.contains(&event.1)
    }

    /// Returns whether a later event, or this one, was evicted.
    pub(super) fn is_overtaken(&self, event: OrderKey) -> bool {
        Some(&event) <= self.events.last()
    }

    /// Returns whether an event was certainly never evicted.
    pub(super) fn is_new(&self, event: OrderKey, sender: Sender) -> bool {
        if Some(event) > self.forgotten_event {
            return !self.events.contains(&event);
        }
        Some(sender) > self.forgotten_sender && Some(&event.0) > self.senders.get(&sender)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const fn sender(generation: u64) -> Sender {
        Sender {
            generation,
            member: 0,
        }
    }

    /// Rule: EVENT-9
    #[test]
    fn new_process_is_recognized_after_any_number_of_senders() {
        let mut evicted = Evicted::default();
        for number in 100..5_000 {
            evicted.insert((number, 0), sender(number));
            evicted.truncate(EVENTS_MAX);
            evicted.reject(number);
        }
        assert_eq!(evicted.events.len() + evicted.senders.len(), 2 * EVENTS_MAX);
        assert!(evicted.rejected.len() <= REJECTED_MAX);
        assert!(evicted.is_new((1, 0), sender(5_000)));
        evicted.insert((1, 0), sender(5_000));
        assert!(evicted.is_new((2, 0), sender(5_000)));
        assert!(evicted.is_overtaken((4_999, 0)) && !evicted.is_overtaken((4_999, 1)));
    }

    proptest! {
        /// Rule: EVENT-9
        #[test]
        fn evicted_event_is_never_new(
            events in prop::collection::vec((1..3_000_u64, 0..900_u64), 0..2_000)
        ) {
            let mut evicted = Evicted::default();
            for &(time, from) in &events {
                evicted.insert((time, from), sender(from));
                evicted.truncate(EVENTS_MAX);
            }
            for (time, from) in events {
                prop_assert!(!evicted.is_new((time, from), sender(from)));
            }
        }
    }
}
