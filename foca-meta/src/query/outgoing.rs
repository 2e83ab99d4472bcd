//! Outgoing queries: pacing, retransmission and timeouts.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Identity, Instant};

use crate::config::{OUTGOING_QUERIES_MAX, QUERY_TIME_MAX};
use crate::error::QueryError;
use crate::outbox::Peer;
use crate::query::numbering::Numbering;
use crate::wire::query::Query;

/// Maximum number of queries sent per [`PACING_INTERVAL`]. The rest are delayed, so that the
/// responses fit into the socket's receive buffer.
const QUERIES_PER_INTERVAL: u32 = 64;
const PACING_INTERVAL: Duration = Duration::from_millis(10);

/// Initial retransmission delay. It doubles after each attempt, up to [`BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// An outgoing query that is waiting for its response.
pub(crate) struct PendingQuery<I> {
    /// The query's destination, with the address validation token that it sent most recently.
    pub(crate) to: Peer<I>,
    name: Box<str>,
    payload: Box<[u8]>,
    deadline: Instant,
    /// Time of the next transmission.
    due: Instant,
    backoff: Duration,
    /// Whether the peer is busy with other queries. This is inferred when its most recent response
    /// rejects the query although our address has been validated.
    pub(crate) is_rejected: bool,
    /// Whether the query has been transmitted, and the peer has neither accepted nor rejected it.
    pub(crate) is_silent: bool,
}

impl<I> PendingQuery<I> {
    pub(crate) fn to_wire(&self, number: u32, millis: u32) -> Query<'_> {
        Query {
            number,
            millis,
            name: &self.name,
            payload: &self.payload,
        }
    }

    /// Returns the milliseconds left until the query times out.
    pub(crate) fn millis(&self, now: Instant) -> u32 {
        self.deadline.duration_since(now).as_millis() as u32
    }
}

/// The response payload of a query, or the reason why there is none.
pub(crate) type Outcome = Result<Vec<u8>, QueryError>;

/// Pending outgoing queries, and the results that the application has not read yet.
pub(crate) struct OutgoingQueries<I> {
    pending: BTreeMap<u32, PendingQuery<I>>,
    /// Queries that are held back until their destination shows whether it supports queries.
    pub(crate) held: BTreeSet<u32>,
    completed: VecDeque<(u32, Outcome)>,
    pub(crate) numbering: Numbering,
    /// A lower bound on the time at which the next query must be transmitted or times out.
    next: Instant,
    /// Start of the latest pacing interval.
    interval_start: Instant,
    /// The number of queries scheduled in the pacing interval that begins at `interval_start`.
    interval_queries: u32,
    pub(crate) repeated: u64,
}

impl<I: Identity> OutgoingQueries<I> {
    pub(crate) fn new(seed: u64, generation: u64, now: Instant) -> Self {
        Self {
            pending: BTreeMap::new(),
            held: BTreeSet::new(),
            completed: VecDeque::new(),
            numbering: Numbering::new(seed, generation, now),
            next: Instant::MAX,
            interval_start: Instant::ZERO,
            interval_queries: 0,
            repeated: 0,
        }
    }

    pub(crate) const fn due(&self) -> Instant {
        self.next
    }

    /// Registers a query and returns its number. A query to the `local` node is never transmitted.
    pub(crate) fn add(
        &mut self,
        now: Instant,
        to: &I,
        (name, payload): (&str, &[u8]),
        timeout: Duration,
        local: &I,
    ) -> Result<u32, QueryError> {
        if self.pending.len() + self.completed.len() >= OUTGOING_QUERIES_MAX {
            return Err(QueryError::TooMany);
        }
        let mut number = self.numbering.draw(now);
        // A new sequence can run into an earlier one.
        while self.pending.contains_key(&number) {
            number = self.numbering.draw(now);
        }
        let deadline = now + timeout.min(QUERY_TIME_MAX);
        let due = match to == local {
            true => deadline,
            false => self.reserve_interval(now).min(deadline),
        };
        self.next = self.next.min(due);
        let pending = PendingQuery {
            to: Peer::unsolicited(to.clone()),
            name: name.into(),
            payload: payload.into(),
            deadline,
            due,
            backoff: BACKOFF_MIN,
            is_rejected: false,
            is_silent: false,
        };
        self.pending.insert(number, pending);
        Ok(number)
    }

    /// Reserves a place for a new query in the first pacing interval that has room, and returns the
    /// start of that interval as the time to send the query.
    fn reserve_interval(&mut self, now: Instant) -> Instant {
        if self.interval_start + PACING_INTERVAL <= now {
            self.interval_start = now;
            self.interval_queries = 0;
        } else if self.interval_queries == QUERIES_PER_INTERVAL {
            self.interval_start = self.interval_start + PACING_INTERVAL;
            self.interval_queries = 0;
        }
        self.interval_queries += 1;
        self.interval_start
    }

    pub(crate) fn get(&self, number: u32) -> Option<&PendingQuery<I>> {
        self.pending.get(&number)
    }

    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut PendingQuery<I>> {
        self.pending.get_mut(&number)
    }

    /// Fails the queries that have timed out, and returns the numbers of those to transmit now.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<u32> {
        let mut due = Vec::new();
        let mut timed_out = Vec::new();
        if self.next > now {
            return due;
        }
        for (number, pending) in &mut self.pending {
            if pending.deadline <= now {
                let error = match pending.is_rejected {
                    true => QueryError::Busy,
                    false => QueryError::NoAnswer,
                };
                timed_out.push((*number, error));
            } else if pending.due <= now {
                self.repeated += u64::from(pending.backoff > BACKOFF_MIN);
                pending.is_silent |= pending.backoff == BACKOFF_MIN;
                pending.due = (now + pending.backoff).min(pending.deadline);
                pending.backoff = (pending.backoff * 2).min(BACKOFF_MAX);
                due.push(*number);
            }
        }
        for (number, error) in timed_out {
            self.complete(number, Err(error));
        }
        let next = self.pending.values().map(|pending| pending.due).min();
        self.next = next.unwrap_or(Instant::MAX);
        due
    }

    /// Makes all pending queries to `addr` due now, so that they fail promptly if that peer has
    /// departed or restarted.
    pub(crate) fn wake(&mut self, now: Instant, addr: &I::Addr) {
        for pending in self.pending.values_mut() {
            if pending.to.id.addr() == addr {
                pending.due = pending.due.min(now);
                self.next = self.next.min(now);
            }
        }
    }

    pub(crate) fn complete(&mut self, number: u32, outcome: Outcome) {
        if self.cancel(number) {
            self.completed.push_back((number, outcome));
        }
    }

    pub(crate) fn fail_all(&mut self) {
        for number in core::mem::take(&mut self.pending).into_keys() {
            self.completed.push_back((number, Err(QueryError::Stopped)));
        }
        self.held.clear();
        self.next = Instant::MAX;
    }

    /// Removes a query without reporting a result. Returns whether it was still pending.
    pub(crate) fn cancel(&mut self, number: u32) -> bool {
        self.held.remove(&number);
        let pending = self.pending.remove(&number);
        if pending.as_ref().is_some_and(|pending| pending.is_silent) {
            self.numbering.on_silence();
        }
        pending.is_some()
    }

    pub(crate) fn pop(&mut self) -> Option<(u32, Outcome)> {
        self.completed.pop_front()
    }
}
