//! Events between members: which are known, in which order they were sent, and which are delivered here.

mod publish;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use core::time::Duration;

use foca_core::Instant;

use crate::config::EVENTS_MAX;
use crate::store::key::Name;

/// How far one datagram may move a clock. So a wrong clock does little harm.
const JUMP_MAX: i64 = 1 << 20;

/// A time with more bits than datagrams have. Those carry the lower half, which is compared in a circle: so there is no
/// last time, to which a wrong clock could move all others.
type Time = u64;

/// The time of a new member is 0 in datagrams. There are earlier ones.
const FIRST: Time = 1 << 62;

/// An event that a member sent.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct UserEvent<I> {
    /// Who sent it.
    pub from: I,
    /// When: a Lamport time. An event that was sent by somebody who had received another one has a later time. After
    /// `u32::MAX` comes 0.
    pub time: u32,
    /// What the application sent.
    pub bytes: Arc<[u8]>,
}

/// The place of an event in the order that is the same at all members.
type Place = (Time, Name);

pub(crate) struct Events<I> {
    /// The latest time seen.
    clock: Time,
    /// Whether another member has shown a clock near ours.
    pub(crate) is_set: bool,
    /// How far the next datagram may move a clock that is not set.
    jump: i64,
    known: BTreeSet<Place>,
    /// The latest event that was forgotten.
    forgotten: Place,
    /// Own events that wait for the clock of another member.
    pub(crate) drafts: VecDeque<Arc<[u8]>>,
    /// Own events that were sent before we knew any peer, and when. They were delivered here, and get their time for
    /// the peers once the clock is set.
    pub(crate) backlog: VecDeque<(Instant, Arc<[u8]>)>,
    /// Events that wait for earlier ones, and until when.
    arriving: BTreeMap<Place, (Instant, UserEvent<I>)>,
    delivered: Place,
    pub(crate) late: u64,
    ready: VecDeque<UserEvent<I>>,
    /// Events that nobody took.
    pub(crate) unread: u64,
}

impl<I> Events<I> {
    pub(crate) const fn new() -> Self {
        Self {
            clock: FIRST,
            is_set: false,
            jump: JUMP_MAX,
            known: BTreeSet::new(),
            forgotten: (0, 0),
            drafts: VecDeque::new(),
            backlog: VecDeque::new(),
            arriving: BTreeMap::new(),
            delivered: (0, 0),
            late: 0,
            ready: VecDeque::new(),
            unread: 0,
        }
    }

    /// Our clock as datagrams show it.
    pub(crate) const fn clock(&self) -> u32 {
        self.clock as u32
    }

    /// How far a time is ahead of our clock.
    const fn ahead(&self, time: u32) -> i64 {
        time.wrapping_sub(self.clock()) as i32 as i64
    }

    const fn time(&self, time: u32) -> Time {
        self.clock.wrapping_add_signed(self.ahead(time))
    }

    /// Another member shows its clock. A wrong one moves ours little.
    pub(crate) fn hear(&mut self, clock: u32) {
        let ahead = self.ahead(clock);
        self.is_set |= ahead.abs() <= JUMP_MAX;
        let step = match self.is_set {
            true => ahead.clamp(0, JUMP_MAX),
            // Others may be anywhere. Several datagrams lead to them, unless one shows that we are there.
            false => ahead.clamp(-self.jump, self.jump),
        };
        self.clock = self.clock.wrapping_add_signed(step);
        self.jump = (2 * self.jump).min(1 << 31);
    }

    /// Whether an event can have this time.
    pub(crate) const fn is_credible(&self, time: u32) -> bool {
        self.ahead(time) <= JUMP_MAX
    }

    /// Own events that no peer can fetch yet.
    pub(crate) fn unpublished(&self) -> usize {
        self.drafts.len() + self.backlog.len()
    }

    /// Adds an event to the backlog, which advances the clock as any event does.
    pub(crate) fn defer(&mut self, sent: Instant, bytes: Arc<[u8]>) {
        self.clock += 1;
        self.backlog.push_back((sent, bytes));
        if self.backlog.len() > EVENTS_MAX {
            self.backlog.pop_front();
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.known.len()
    }

    /// Whether an event of this time may still be new.
    pub(crate) const fn is_wanted(&self, time: u32) -> bool {
        self.time(time) >= self.forgotten.0
    }

    /// Remembers an event. Returns whether it is not too early, and which one is forgotten for it.
    pub(crate) fn remember(&mut self, time: u32, name: Name) -> (bool, Option<Name>) {
        let time = self.time(time);
        if (time, name) <= self.forgotten {
            return (false, None);
        }
        self.clock = self.clock.max(time);
        self.known.insert((time, name));
        if self.known.len() <= EVENTS_MAX {
            return (true, None);
        }
        let earliest = self.known.pop_first().unwrap_or_default();
        self.forgotten = earliest;
        (earliest != (time, name), Some(earliest.1))
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = Name> {
        self.known.iter().map(|(_, name)| *name)
    }

    /// An event arrived. It is delivered at `due`, or with a later one that is due before.
    pub(crate) fn arrive(&mut self, name: Name, due: Instant, event: UserEvent<I>) {
        let place = (self.time(event.time), name);
        self.arriving.insert(place, (due, event));
        if self.arriving.len() > EVENTS_MAX
            && let Some(mut first) = self.arriving.first_entry()
        {
            first.get_mut().0 = Instant::ZERO;
        }
    }

    /// When the next event is delivered.
    pub(crate) fn due(&self) -> Instant {
        let due = self.arriving.values().map(|(due, _)| *due);
        due.min().unwrap_or(Instant::MAX)
    }

    /// Delivers what is due, and everything before it.
    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        let mut due = self.arriving.iter().rev();
        let Some(last) = due.find(|(_, (due, _))| *due <= now) else {
            return;
        };
        let last = *last.0;
        while let Some(first) = self.arriving.first_entry().filter(|it| *it.key() <= last) {
            let (place, (_, event)) = first.remove_entry();
            self.late += u64::from(place < self.delivered);
            self.delivered = self.delivered.max(place);
            self.ready.push_back(event);
            if self.ready.len() > EVENTS_MAX {
                self.ready.pop_front();
                self.unread += 1;
            }
        }
    }

    pub(crate) fn pop(&mut self) -> Option<UserEvent<I>> {
        self.ready.pop_front()
    }
}

/// The age of an event now, in milliseconds.
pub(crate) fn age_at((age, at): (u32, Instant), now: Instant) -> u32 {
    let since = now.duration_since(at).as_millis();
    age.saturating_add(u32::try_from(since).unwrap_or(u32::MAX))
}

/// Whether an event of this age was sent after `started`.
pub(crate) fn is_since(age: u32, started: Instant, now: Instant) -> bool {
    Duration::from_millis(age.into()) <= now.duration_since(started)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    /// Rule: EVENT-1
    #[test]
    fn clock_is_moved_little_by_a_wrong_one() {
        let mut events = Events::<u8>::new();
        for _ in 0..5_000 {
            events.hear(u32::MAX);
            events.hear(7);
        }
        assert_eq!(events.clock(), 7);
        events.hear(u32::MAX / 2);
        assert_eq!(events.clock(), 7 + (1 << 20));
        assert!(events.is_credible(u32::MAX) && !events.is_credible(u32::MAX / 2));
    }

    /// Rule: EVENT-1
    #[test]
    fn clock_of_a_newcomer_finds_the_others_from_anywhere() {
        for others in [1 << 20, 5_000_000, 1 << 31, 3_000_000_000, u32::MAX - 9] {
            let mut events = Events::<u8>::new();
            // The first that it hears is wrong.
            events.hear(others ^ 1 << 30);
            let heard = (1..20).find(|_| {
                events.hear(others);
                events.is_set
            });
            assert!(heard.is_some(), "{others}");
            assert!(events.ahead(others).abs() <= JUMP_MAX, "{others}");
        }
    }

    /// Rule: EVENT-1
    #[test]
    fn there_is_no_last_time() {
        let mut events = Events::<u8>::new();
        events.clock = FIRST - 301;
        let mut forgotten = Vec::new();
        for number in 0..600_u64 {
            let time = events.clock().wrapping_add(1);
            let (is_new, earliest) = events.remember(time, 1_000 - number);
            assert!(is_new && events.is_wanted(time), "{number}");
            forgotten.extend(earliest);
        }
        assert!(forgotten.into_iter().eq((913..=1_000).rev()));
        assert_eq!(events.clock(), 299);
    }
}
