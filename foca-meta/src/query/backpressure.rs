//! The queries to one peer: how many may be in flight, and which goes next.
//!
//! Queries beyond the window wait here, and follow the peer's responses. Were they retransmitted
//! instead, each free slot at the peer would go to a random one, and some would time out even though
//! the peer keeps up on average.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use foca_core::Instant;

use crate::config::{QUERIES_PER_MEMBER_MAX, QUERY_BACKOFF_MAX, QUERY_BACKOFF_MIN};
use crate::query::pending::{State, Ticket};

/// A smaller window would slow down bursts to distant peers. A larger one would delay urgent queries,
/// because the part of it that a slow peer refuses goes first.
const INITIAL_WINDOW: usize = 4 * QUERIES_PER_MEMBER_MAX;

/// Each result widens the window by one. At a busy peer, only one in this many does.
const RESULTS_PER_INCREASE: u32 = 8;

/// One turn in this many goes to the oldest query, or short timeouts would starve long ones.
const TURNS_PER_OLDEST: u32 = 4;

/// A query is urgent once it has waited for its timeout divided by this, and then yields no turn.
const URGENT_DIVISOR: u32 = 4;

/// The number of recent queries over which the response time is averaged.
const SMOOTHING: u32 = 8;

/// The response time of a query that took its whole timeout.
const WHOLE_TIMEOUT: u32 = 1 << 24;

/// A response often takes longer than the average by that divided by this.
const JITTER_DIVISOR: u32 = 4;

/// Nearly every response arrives within this many response times.
const AMPLE_RESPONSE_TIMES: u32 = 4;

pub(super) struct PeerQueue {
    /// The number of queries that are `Held`, `Sent`, `Resent` or `Accepted`.
    in_flight: usize,
    /// How many may be in flight before others wait.
    window: usize,
    /// Whether the peer has refused a query since the queue was last empty.
    is_busy: bool,
    /// The `Refused` and `Ignored` queries, oldest first.
    refused: BTreeMap<(Instant, u32), Ticket>,
    /// The `Waiting` queries, and refused ones that were found to be hopeless, oldest first.
    waiting: BTreeMap<(Instant, u32), Ticket>,
    /// The same by deadline, without those that were found to be late.
    timely: BTreeSet<Ticket>,
    /// The average time from a query's first transmission to its result or timeout, as a fraction of
    /// [`WHOLE_TIMEOUT`]. In seconds, slow jobs would make quick queries beside them seem hopeless.
    response_fraction: Option<u32>,
    results: u32,
    turns: u32,
}

impl PeerQueue {
    pub(super) const fn new() -> Self {
        Self {
            in_flight: 0,
            window: INITIAL_WINDOW,
            is_busy: false,
            refused: BTreeMap::new(),
            waiting: BTreeMap::new(),
            timely: BTreeSet::new(),
            response_fraction: None,
            results: 0,
            turns: 0,
        }
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.is_busy
    }

    pub(super) fn is_idle(&self) -> bool {
        self.in_flight + self.queued() == 0
    }

    /// Returns whether a query may have its turn now.
    pub(super) fn is_ready(&self) -> bool {
        // A retransmission reopens a closed window, but only a transmitted query can cause one.
        let is_stuck = self.in_flight == 0 && self.refused.is_empty();
        self.queued() > 0 && (self.in_flight < self.window || is_stuck)
    }

    fn queued(&self) -> usize {
        self.refused.len() + self.waiting.len()
    }

    /// Records that a query has entered `state`.
    pub(super) fn insert(&mut self, ticket: Ticket, state: State) {
        match state {
            State::Waiting => {
                self.waiting.insert(ticket.age(), ticket);
                self.timely.insert(ticket);
            }
            State::Held | State::Sent | State::Resent | State::Accepted => {
                self.in_flight += 1;
                self.window = self.window.max(self.in_flight);
            }
            State::Refused | State::Ignored => {
                self.refused.insert(ticket.age(), ticket);
                self.window = self.in_flight;
                self.is_busy = true;
            }
        }
    }

    /// Records that a query has left `state`.
    pub(super) fn remove(&mut self, ticket: Ticket, state: State) {
        match state {
            State::Waiting | State::Refused | State::Ignored => {
                self.refused.remove(&ticket.age());
                self.waiting.remove(&ticket.age());
                self.timely.remove(&ticket);
            }
            State::Held | State::Sent | State::Resent | State::Accepted => self.in_flight -= 1,
        }
        if self.queued() == 0 {
            self.is_busy = false;
        }
    }

    /// Records how long a transmitted query took to get its result, or to time out.
    pub(super) fn on_response_time(&mut self, ticket: &Ticket, elapsed: Duration) {
        let timeout = ticket.timeout();
        let scaled = elapsed.min(timeout) * WHOLE_TIMEOUT;
        let fraction = (scaled.as_micros() / timeout.as_micros().max(1)) as u32;
        let average = self.response_fraction.unwrap_or(fraction);
        self.response_fraction = Some((average * (SMOOTHING - 1) + fraction) / SMOOTHING);
    }

    /// Returns how long a query is expected to take once it is transmitted.
    fn response_time(&self, ticket: &Ticket) -> Duration {
        ticket.timeout() * self.response_fraction.unwrap_or(0) / WHOLE_TIMEOUT
    }

    /// Returns the initial retransmission delay. A busy peer would spend its rate limit on
    /// responding twice, if a query were retransmitted while its response is under way.
    pub(super) fn backoff(&self, ticket: &Ticket) -> Duration {
        let response_time = self.is_busy.then(|| self.response_time(ticket));
        (QUERY_BACKOFF_MIN + response_time.unwrap_or_default()).min(QUERY_BACKOFF_MAX)
    }

    /// Widens the window, if it is in the way, because the peer has completed a query.
    pub(super) fn on_result(&mut self) {
        self.results = self.results.wrapping_add(1);
        let may_grow = !self.is_busy || self.results.is_multiple_of(RESULTS_PER_INCREASE);
        if may_grow && self.window < self.in_flight + self.queued() {
            self.window += 1;
        }
    }

    /// Widens the window because a query is overdue. Queries that get no response must not block
    /// the others, and a peer that has refused everything may have recovered.
    pub(super) fn on_retransmission(&mut self) {
        let window = QUERIES_PER_MEMBER_MAX.max(self.in_flight + 1);
        self.window = self.window.max(window);
    }

    /// Returns the query whose turn it is.
    pub(super) fn next(&mut self, now: Instant) -> Option<Ticket> {
        // These have numbers, which the peer takes for duplicates once many later ones have passed.
        while let Some((&age, &oldest)) = self.refused.first_key_value() {
            // Timeouts inflate the response time, so it alone could rule out every refused query.
            let is_young = now < oldest.created_at + oldest.timeout() / 2;
            if is_young || !self.is_hopeless(now, &oldest) {
                return Some(oldest);
            }
            self.refused.remove(&age);
            self.waiting.insert(age, oldest);
        }
        // In strict order, an overload would spend the peer's time on queries that time out anyway.
        while let Some(first) = self.timely.first()
            && self.is_late(now, first)
        {
            self.timely.pop_first();
        }
        let Some(first) = self.timely.first() else {
            return self.waiting.values().next_back().copied();
        };
        self.turns = self.turns.wrapping_add(1);
        let is_urgent = first.created_at + first.timeout() / URGENT_DIVISOR <= now;
        if is_urgent || !self.turns.is_multiple_of(TURNS_PER_OLDEST) {
            return Some(*first);
        }
        self.waiting.values().next().copied()
    }

    /// Returns whether a query should yield to those that are more likely to succeed.
    fn is_late(&self, now: Instant, ticket: &Ticket) -> bool {
        let ample = AMPLE_RESPONSE_TIMES * self.response_time(ticket);
        let left = ticket.deadline.duration_since(now);
        left < ample.min(ticket.timeout() / 2) || self.is_hopeless(now, ticket)
    }

    /// Returns whether a response could hardly arrive before the query's deadline.
    fn is_hopeless(&self, now: Instant, ticket: &Ticket) -> bool {
        let response_time = self.response_time(ticket);
        let left = ticket.deadline.duration_since(now);
        left < response_time + response_time / JITTER_DIVISOR
    }
}
