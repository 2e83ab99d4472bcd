//! The queries to one peer that have one name and similar timeouts.
//!
//! Each kind has its own queue and response time, so that a slow or excessive kind does not decide
//! the turns of the others.

use alloc::collections::BTreeSet;
use core::time::Duration;

use foca_core::Instant;

use crate::config::QUERIES_PER_MEMBER_MAX;
use crate::query::pending::Ticket;

/// The number of queries that a lane can have in flight however long it is.
const SHARE: usize = QUERIES_PER_MEMBER_MAX / 4;

/// The number of recent queries over which the response time is averaged.
const SMOOTHING: u32 = 8;

/// Nearly every response arrives within this many response times.
const AMPLE_RESPONSE_TIMES: u32 = 4;

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Rank {
    /// The fewest queries in flight go first, and then the longest wait for a turn.
    BelowShare(usize, Instant),
    /// The shortest lane goes first, so that a batch yields to a steady load.
    HasShare(usize),
}

#[derive(Default)]
pub(super) struct Lane {
    pub(super) in_flight: usize,
    /// The queries that are `Waiting`, `Refused` or `Ignored`.
    pub(super) waiting: BTreeSet<Ticket>,
    /// The average time from a query's first transmission to its result or timeout.
    pub(super) response_time: Option<Duration>,
    last_turn: Instant,
}

impl Lane {
    pub(super) fn is_empty(&self) -> bool {
        self.in_flight == 0 && self.waiting.is_empty()
    }

    pub(super) fn on_response_time(&mut self, elapsed: Duration) {
        let average = self.response_time.unwrap_or(elapsed);
        self.response_time = Some((average * (SMOOTHING - 1) + elapsed) / SMOOTHING);
    }

    /// Returns the lane's rank, if a query waits. The lowest rank gets the next turn.
    pub(super) fn rank(&self) -> Option<Rank> {
        let waiting_since = self.waiting.first()?.created_at.max(self.last_turn);
        Some(if self.in_flight < SHARE {
            Rank::BelowShare(self.in_flight, waiting_since)
        } else {
            Rank::HasShare(self.waiting.len())
        })
    }

    /// Returns the first query that has time to succeed, or else the last. In strict order, an
    /// overload would spend the peer's time on queries that time out anyway.
    pub(super) fn next(&mut self, now: Instant) -> Option<Ticket> {
        self.last_turn = now;
        let last = self.waiting.last()?;
        let expected = self.response_time.unwrap_or_default();
        let needed = (AMPLE_RESPONSE_TIMES * expected).min((last.timeout() + expected) / 2);
        let mut timely = self.waiting.range(Ticket::first_at(now + needed)..);
        Some(*timely.next().unwrap_or(last))
    }
}
