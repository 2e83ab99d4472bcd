//! The Lamport clock, and deduplication and ordered delivery of user events.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use core::time::Duration;

use foca_core::Instant;

use crate::config::EVENTS_MAX;
use crate::store::key::Key;
use crate::user_events::evicted::{OrderKey, Time};

/// Maximum amount by which one datagram can advance the Lamport clock, once that clock is
/// synchronized with the cluster. This limits the damage from a faulty peer.
const JUMP_MAX: i64 = 1 << 20;

/// Maximum number of times that a node asks for a clock that is too far ahead. This many steps of
/// [`JUMP_MAX`] go once around, so only a faulty peer needs more.
const CATCH_UP_STEPS_MAX: u16 = 1 << 12;

/// Maximum number of stored events, including those beyond the latest [`EVENTS_MAX`] that are still
/// spreading. It has room for all pending events of 100 members.
pub(super) const RETAINED_MAX: usize = 8_192;

/// The initial Lamport clock of a node. Its low 32 bits, which peers see, are 0. It starts high in
/// the 64-bit range so that earlier times from peers do not underflow.
const FIRST: Time = 1 << 62;

/// An application-defined event that a member broadcast to the cluster.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct UserEvent<I> {
    /// The sender.
    pub from: I,
    /// The Lamport time of the event. It is later than that of every event that the sender had
    /// received, and wraps to 0 after `u32::MAX`.
    pub time: u32,
    /// The payload.
    pub bytes: Arc<[u8]>,
}

/// The Lamport clock, the set of recent events, and the queue of events to deliver.
pub(crate) struct EventLog<I> {
    /// The latest Lamport time seen.
    clock: Time,
    /// Whether the Lamport clock is synchronized with the cluster: a peer has reported a clock
    /// within [`JUMP_MAX`] of ours.
    pub(super) is_synced: bool,
    /// Maximum step by which the next datagram can move the Lamport clock while that clock is not
    /// yet synchronized with the cluster.
    jump: i64,
    catch_up_steps: u16,
    known: BTreeSet<OrderKey>,
    /// How long events are held back.
    wait: Duration,
    /// Events held back so that earlier ones can overtake them, with their delivery deadlines.
    held_back: BTreeMap<OrderKey, (Instant, UserEvent<I>)>,
    delivered: OrderKey,
    pub(crate) late: u64,
    ready: VecDeque<UserEvent<I>>,
    /// The number of events that the application did not read in time.
    pub(crate) missed: u64,
}

impl<I> EventLog<I> {
    pub(crate) fn new(wait: Duration) -> Self {
        Self {
            clock: FIRST,
            is_synced: false,
            jump: JUMP_MAX,
            catch_up_steps: 0,
            known: BTreeSet::new(),
            wait,
            held_back: BTreeMap::new(),
            delivered: (0, 0),
            late: 0,
            ready: VecDeque::new(),
            missed: 0,
        }
    }

    /// Returns the Lamport clock in its 32-bit wire form.
    pub(crate) const fn clock(&self) -> u32 {
        self.clock as u32
    }

    /// Returns how far `time` is ahead of the local clock; negative if it is behind.
    const fn ahead(&self, time: u32) -> i64 {
        time.wrapping_sub(self.clock()) as i32 as i64
    }

    /// Moves the local Lamport clock towards a peer's, by a limited step in case the peer's is
    /// wrong. Returns whether to ask for it again, because the peer's events are still too far ahead.
    pub(crate) fn observe_clock(&mut self, clock: u32) -> bool {
        let ahead = self.ahead(clock);
        self.is_synced |= ahead.abs() <= JUMP_MAX;
        let step = if self.is_synced {
            ahead.clamp(0, JUMP_MAX)
        } else {
            // The cluster's clock can have any value, so approach it in growing steps in either
            // direction.
            ahead.clamp(-self.jump, self.jump)
        };
        self.clock = self.clock.wrapping_add_signed(step);
        self.jump = (2 * self.jump).min(1 << 31);
        let is_behind = !self.is_plausible(clock) && self.catch_up_steps < CATCH_UP_STEPS_MAX;
        self.catch_up_steps += u16::from(is_behind);
        is_behind
    }

    /// Returns whether an event's time is at most [`JUMP_MAX`] ahead of the local clock.
    pub(crate) const fn is_plausible(&self, time: u32) -> bool {
        self.ahead(time) <= JUMP_MAX
    }

    /// Advances the Lamport clock for a local event that is not published yet.
    pub(crate) const fn tick(&mut self) {
        self.clock += 1;
    }

    pub(super) const fn order(&self, time: u32, key: Key) -> OrderKey {
        (self.clock.wrapping_add_signed(self.ahead(time)), key)
    }

    /// Records an event for deduplication.
    pub(crate) fn remember(&mut self, time: u32, key: Key) {
        let order = self.order(time, key);
        self.clock = self.clock.max(order.0);
        self.known.insert(order);
    }

    /// Removes and returns the oldest event, if it is not among the latest [`EVENTS_MAX`].
    /// One that `is_spreading` stays, unless there are more than [`RETAINED_MAX`].
    pub(super) fn evict(&mut self, is_spreading: impl FnOnce(Key) -> bool) -> Option<OrderKey> {
        let (_, key) = *self.known.first()?;
        let len = self.known.len();
        if len <= EVENTS_MAX || len <= RETAINED_MAX && is_spreading(key) {
            return None;
        }
        self.known.pop_first()
    }

    /// Returns whether events are retained beyond the latest [`EVENTS_MAX`].
    pub(crate) fn is_overfull(&self) -> bool {
        self.known.len() > EVENTS_MAX
    }

    /// Returns the event that will be evicted first.
    pub(super) fn first(&self) -> Option<OrderKey> {
        self.known.first().copied()
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = Key> {
        self.known.iter().map(|(_, key)| *key)
    }

    /// Queues an event for delivery after `wait`, or sooner if a later event becomes due first.
    pub(crate) fn deliver(&mut self, now: Instant, key: Key, event: UserEvent<I>) {
        let order = self.order(event.time, key);
        self.held_back.insert(order, (now + self.wait, event));
        if self.held_back.len() > EVENTS_MAX
            && let Some(mut first) = self.held_back.first_entry()
        {
            first.get_mut().0 = Instant::ZERO;
        }
        self.handle_timeout(now);
    }

    /// Returns the earliest delivery deadline of the events that are held back.
    pub(crate) fn due(&self) -> Instant {
        let due = self.held_back.values().map(|(due, _)| *due);
        due.min().unwrap_or(Instant::MAX)
    }

    /// Delivers the events that are due, and all that precede them in Lamport order.
    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        let mut due = self.held_back.iter().rev();
        let Some((&last, _)) = due.find(|(_, (due, _))| *due <= now) else {
            return;
        };
        while let Some(first) = self.held_back.first_entry()
            && *first.key() <= last
        {
            let (order, (_, event)) = first.remove_entry();
            self.late += u64::from(order < self.delivered);
            self.delivered = self.delivered.max(order);
            self.ready.push_back(event);
            if self.ready.len() > EVENTS_MAX {
                self.ready.pop_front();
                self.missed += 1;
            }
        }
    }

    pub(crate) fn pop(&mut self) -> Option<UserEvent<I>> {
        self.ready.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    /// Rule: EVENT-1
    #[test]
    fn faulty_peer_moves_the_clock_by_a_limited_step() {
        let mut events = EventLog::<u8>::new(Duration::ZERO);
        for _ in 0..5_000 {
            events.observe_clock(u32::MAX);
            events.observe_clock(7);
        }
        assert_eq!(events.clock(), 7);
        events.observe_clock(u32::MAX / 2);
        assert_eq!(events.clock(), 7 + (1 << 20));
        assert!(events.is_plausible(u32::MAX) && !events.is_plausible(u32::MAX / 2));
    }

    /// Rule: EVENT-1
    #[test]
    fn peer_that_stays_ahead_is_not_asked_forever() {
        let mut events = EventLog::<u8>::new(Duration::ZERO);
        assert!(!events.observe_clock(0));
        let asked =
            (0..10_000).filter(|_| events.observe_clock(events.clock().wrapping_add(1 << 30)));
        assert_eq!(asked.count(), 4_096);
    }

    /// Rule: EVENT-1
    #[test]
    fn new_clock_converges_on_any_cluster_time() {
        for cluster_time in [1 << 20, 5_000_000, 1 << 31, 3_000_000_000, u32::MAX - 9] {
            let mut events = EventLog::<u8>::new(Duration::ZERO);
            // The first clock that it sees is wrong.
            events.observe_clock(cluster_time ^ 1 << 30);
            let attempts = (1..20).find(|_| {
                events.observe_clock(cluster_time);
                events.is_synced
            });
            assert!(attempts.is_some(), "{cluster_time}");
            assert!(
                events.ahead(cluster_time).abs() <= JUMP_MAX,
                "{cluster_time}"
            );
        }
    }

    /// Rule: EVENT-2
    #[test]
    fn spreading_events_are_retained_within_a_limit() {
        let mut events = EventLog::<u8>::new(Duration::ZERO);
        for time in 0..10_000 {
            events.remember(time, 0);
            assert_eq!(events.evict(|_| true).is_some(), time >= 8_192);
        }
    }

    /// Rule: EVENT-1
    #[test]
    fn lamport_time_wraps() {
        let mut events = EventLog::<u8>::new(Duration::ZERO);
        events.clock = FIRST - 301;
        let mut last_evicted = Vec::new();
        for number in 0..600_u64 {
            let time = events.clock().wrapping_add(1);
            events.remember(time, 1_000 - number);
            last_evicted.extend(events.evict(|_| false).map(|(_, key)| key));
            assert_eq!(events.keys().next_back(), Some(1_000 - number));
        }
        assert!(last_evicted.into_iter().eq((913..=1_000).rev()));
        assert_eq!(events.clock(), 299);
    }
}
