//! Outgoing queries: transmission and timeouts.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Identity, Instant};

use crate::config::{
    OUTGOING_QUERIES_MAX, PING_QUERY, QUERY_BACKOFF_MAX, QUERY_TIME_MAX, is_reserved,
};
use crate::error::QueryError;
use crate::outbox::Peer;
use crate::query::backpressure::BusyPeers;
use crate::query::numbering::Numbering;
use crate::query::pacing::Pacer;
use crate::wire::query::Query;

/// The part of [`OUTGOING_QUERIES_MAX`] that queries to busy peers cannot take.
const RESERVED_QUERIES: usize = 1_024;

/// Initial retransmission delay. It doubles after each attempt, up to [`QUERY_BACKOFF_MAX`].
const BACKOFF_MIN: Duration = Duration::from_millis(250);

/// An outgoing query that is waiting for its response.
pub(crate) struct PendingQuery<I> {
    /// The query's destination, with the address validation token that it sent most recently.
    pub(crate) to: Peer<I>,
    name: Box<str>,
    payload: Box<[u8]>,
    deadline: Instant,
    /// When half of the timeout has passed.
    half_time: Instant,
    /// Time of the next transmission, or else `deadline`.
    due: Instant,
    backoff: Duration,
    /// Whether the query has been transmitted, and the peer has neither accepted nor rejected it.
    pub(crate) is_silent: bool,
    /// Whether the peer's latest response was a refusal, or the query has only waited for the peer.
    is_refused: bool,
    /// Until when the query may wait for its turn at a busy peer instead of being transmitted.
    wait_until: Instant,
}

impl<I> PendingQuery<I> {
    fn is_unsent(&self) -> bool {
        self.backoff == BACKOFF_MIN
    }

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
pub(crate) struct OutgoingQueries<I: Identity> {
    pending: BTreeMap<u32, PendingQuery<I>>,
    /// The pending queries, by `due`.
    timers: BTreeSet<(Instant, u32)>,
    pacer: Pacer,
    busy: BusyPeers<I::Addr>,
    /// Queries that are held back until their destination shows whether it supports queries.
    pub(crate) held: BTreeSet<u32>,
    completed: VecDeque<(u32, Outcome)>,
    pub(crate) numbering: Numbering,
    pub(crate) repeated: u64,
    pub(crate) rejected: u64,
}

impl<I: Identity> OutgoingQueries<I> {
    pub(crate) fn new(seed: u64, generation: u64, now: Instant) -> Self {
        Self {
            pending: BTreeMap::new(),
            timers: BTreeSet::new(),
            pacer: Pacer::default(),
            busy: BusyPeers::new(),
            held: BTreeSet::new(),
            completed: VecDeque::new(),
            numbering: Numbering::new(seed, generation, now),
            repeated: 0,
            rejected: 0,
        }
    }

    pub(crate) fn due(&self) -> Instant {
        let timer = self.timers.first().map_or(Instant::MAX, |(due, _)| *due);
        timer.min(self.pacer.due())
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
        let must_wait = !is_reserved(name) && self.busy.is_busy(to.addr());
        let reserved = if must_wait { RESERVED_QUERIES } else { 0 };
        if self.pending.len() + self.completed.len() + reserved >= OUTGOING_QUERIES_MAX {
            self.rejected += 1;
            return Err(QueryError::TooMany);
        }
        let mut number = self.numbering.draw(now);
        // A new sequence can run into an earlier one.
        while self.pending.contains_key(&number) {
            number = self.numbering.draw(now);
        }
        let timeout = timeout.min(QUERY_TIME_MAX);
        let mut pending = PendingQuery {
            to: Peer::unsolicited(to.clone()),
            name: name.into(),
            payload: payload.into(),
            deadline: now + timeout,
            half_time: now + timeout / 2,
            due: now,
            backoff: BACKOFF_MIN,
            is_silent: false,
            is_refused: false,
            wait_until: Instant::ZERO,
        };
        if to == local {
            pending.due = pending.deadline;
        } else if must_wait {
            pending.due = pending.half_time.min(now + BACKOFF_MIN);
        }
        self.timers.insert((pending.due, number));
        self.pending.insert(number, pending);
        if must_wait {
            // The peer would refuse it too.
            self.on_response(number, true);
        }
        Ok(number)
    }

    /// Records any response to a query, and whether it says that the peer is busy.
    pub(crate) fn on_response(&mut self, number: u32, is_refused: bool) {
        self.pacer.on_response(number);
        let Some(pending) = self.pending.get_mut(&number) else {
            return;
        };
        let (peer, position) = (pending.to.id.addr(), (pending.half_time, number));
        pending.is_refused = is_refused;
        if is_refused {
            pending.wait_until = Instant::MAX;
            self.busy.insert(peer, position);
        } else {
            pending.wait_until = Instant::ZERO;
            self.busy.remove(peer, position);
        }
    }

    /// Makes the next waiting query due, because the peer has completed another.
    pub(crate) fn release(&mut self, now: Instant, peer: &I::Addr) {
        for (half_time, number) in self.busy.on_response(now, peer).into_iter().flatten() {
            self.busy.remove(peer, (half_time, number));
            self.expedite(now, number);
        }
    }

    /// Makes a query due now, even if its peer is busy.
    fn expedite(&mut self, now: Instant, number: u32) {
        if let Some(pending) = self.pending.get_mut(&number) {
            pending.wait_until = Instant::ZERO;
        }
        self.schedule(number, now);
    }

    fn schedule(&mut self, number: u32, due: Instant) {
        if let Some(pending) = self.pending.get_mut(&number) {
            self.timers.remove(&(pending.due, number));
            pending.due = due.min(pending.deadline);
            self.timers.insert((pending.due, number));
        }
    }

    pub(crate) fn get(&self, number: u32) -> Option<&PendingQuery<I>> {
        self.pending.get(&number)
    }

    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut PendingQuery<I>> {
        self.pending.get_mut(&number)
    }

    /// Fails the queries that have timed out, and returns the number of the next one to transmit.
    pub(crate) fn next_due(&mut self, now: Instant) -> Option<u32> {
        let number = self.handle_timers(now).or_else(|| {
            let is_unsent = |number| {
                self.pending
                    .get(&number)
                    .is_some_and(PendingQuery::is_unsent)
            };
            self.pacer.pop(now, is_unsent)
        })?;
        let pending = self.pending.get_mut(&number)?;
        self.repeated += u64::from(!pending.is_unsent());
        pending.is_silent |= pending.is_unsent();
        pending.is_refused &= !pending.is_unsent();
        // A busy peer sends a limited number of refusals, so silence may be one too. But it may also
        // mean a lost response, which the peer keeps only while it is asked for.
        pending.wait_until = match pending.is_silent {
            true => now + QUERY_BACKOFF_MAX,
            false => Instant::ZERO,
        };
        let due = now + pending.backoff;
        pending.backoff = (pending.backoff * 2).min(QUERY_BACKOFF_MAX);
        self.schedule(number, due);
        Some(number)
    }

    /// Handles expired timers up to the first that asks for a retransmission, and returns its query.
    fn handle_timers(&mut self, now: Instant) -> Option<u32> {
        loop {
            let &(_, number) = self.timers.first().filter(|(due, _)| *due <= now)?;
            let pending = self.pending.get(&number)?;
            let (peer, position) = (pending.to.id.addr(), (pending.half_time, number));
            let may_wait = now < pending.wait_until;
            let responded_at = self.busy.responded_at(peer).filter(|_| may_wait);
            if pending.deadline <= now {
                let error = match pending.is_refused {
                    true => QueryError::Busy,
                    false => QueryError::NoAnswer,
                };
                self.complete(number, Err(error));
            } else if responded_at.is_some_and(|at| now < at + BACKOFF_MIN) {
                // The queue is moving.
                self.busy.insert(peer, position);
                self.schedule(number, now + BACKOFF_MIN);
            } else {
                self.busy.remove(peer, position);
                if !pending.is_unsent() {
                    return Some(number);
                }
                // Elections and round-trip times must not depend on the application's queries.
                match &*pending.name {
                    PING_QUERY => self.pacer.queue.push_front(number),
                    _ => self.pacer.queue.push_back(number),
                }
                self.schedule(number, Instant::MAX);
            }
        }
    }

    /// Makes all pending queries to `addr` due now, so that they fail promptly if that peer has
    /// departed or restarted.
    pub(crate) fn wake(&mut self, now: Instant, addr: &I::Addr) {
        let to_peer = (self.pending.iter()).filter(|(_, pending)| pending.to.id.addr() == addr);
        for number in Vec::from_iter(to_peer.map(|(number, _)| *number)) {
            self.expedite(now, number);
        }
    }

    pub(crate) fn complete(&mut self, number: u32, outcome: Outcome) {
        self.pacer.on_response(number);
        if self.cancel(number) {
            self.completed.push_back((number, outcome));
        }
    }

    pub(crate) fn fail_all(&mut self) {
        while let Some((&number, _)) = self.pending.first_key_value() {
            self.complete(number, Err(QueryError::Stopped));
        }
    }

    /// Removes a query without reporting a result. Returns whether it was still pending.
    pub(crate) fn cancel(&mut self, number: u32) -> bool {
        let Some(pending) = self.pending.remove(&number) else {
            return false;
        };
        self.held.remove(&number);
        self.timers.remove(&(pending.due, number));
        self.busy
            .remove(pending.to.id.addr(), (pending.half_time, number));
        if pending.is_silent {
            self.numbering.on_silence();
        }
        true
    }

    pub(crate) fn pop(&mut self) -> Option<(u32, Outcome)> {
        if self.completed.is_empty() {
            self.completed.shrink_to(64);
        }
        self.completed.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::net::{IpAddr, Ipv4Addr, SocketAddr};

    const LOCAL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
    const PEER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 2);

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    fn add(queries: &mut OutgoingQueries<SocketAddr>, name: &str, seconds: u64) -> u32 {
        let timeout = Duration::from_secs(seconds);
        let added = queries.add(at(0), &PEER, (name, &[]), timeout, &LOCAL);
        added.expect("room")
    }

    /// Returns queries to a busy peer: two transmitted ones, of which the first is refused, and
    /// 1,000 that wait with a shorter timeout.
    fn busy() -> (OutgoingQueries<SocketAddr>, [u32; 2]) {
        let mut queries = OutgoingQueries::new(1, 1, at(0));
        let sent = [(); 2].map(|()| add(&mut queries, "get", 600));
        assert_eq!([(); 2].map(|()| queries.next_due(at(0))), sent.map(Some));
        queries.get_mut(sent[0]).expect("pending").is_silent = false;
        queries.on_response(sent[0], true);
        for _ in 0..1_000 {
            add(&mut queries, "get", 60);
        }
        (queries, sent)
    }

    /// Rule: ASK-10
    #[test]
    fn query_without_any_response_is_retransmitted_while_others_wait() {
        let (mut queries, [refused, silent]) = busy();
        let mut sent = Vec::new();
        for millis in (0..7_000).step_by(100) {
            queries.release(at(millis), &PEER);
            sent.extend(core::iter::from_fn(|| queries.next_due(at(millis))));
        }
        assert!(!sent.contains(&refused));
        assert_eq!(sent.iter().filter(|sent| **sent == silent).count(), 3);
    }

    /// Rule: ASK-10
    #[test]
    fn only_refused_and_unsent_queries_time_out_as_busy() {
        let (mut queries, [refused, silent]) = busy();
        queries.release(at(0), &PEER);
        let released = queries.next_due(at(0)).expect("a query");
        queries.expedite(at(0), refused);
        assert_eq!(queries.next_due(at(0)), Some(refused));
        assert_eq!(queries.next_due(at(600_000)), None);
        let outcomes = BTreeMap::from_iter(core::iter::from_fn(|| queries.pop()));
        assert_eq!(outcomes.len(), 1_002);
        for (number, outcome) in outcomes {
            let is_silent = [silent, released].contains(&number);
            let expected = [QueryError::Busy, QueryError::NoAnswer];
            assert_eq!(outcome.as_ref(), Err(&expected[usize::from(is_silent)]));
        }
    }

    /// Rule: ASK-2
    #[test]
    fn waiting_queries_end_at_once_when_their_peer_departs() {
        let (mut queries, _) = busy();
        queries.release(at(0), &PEER);
        queries.wake(at(1), &PEER);
        while let Some(number) = queries.next_due(at(1)) {
            queries.complete(number, Err(QueryError::Down));
        }
        assert_eq!(queries.completed.len(), 1_002);
    }
}
