//! Range queries of an anti-entropy round.

use alloc::vec::Vec;

use foca_base::range_sums::Range;

/// Maximum number of pending range queries per anti-entropy round. Further queries are dropped, and
/// their ranges are left to the next round.
const QUERIES_MAX: usize = 1_024;

/// An anti-entropy query about the members that a peer knows in one range of address hashes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Query {
    pub(crate) kind: QueryKind,
    pub(crate) range: Range,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum QueryKind {
    /// Asks the peer for the digests of the subranges. For the full hash range, the two digests of
    /// the whole member list are compared first.
    Sums,
    /// Sends the peer our member records in the hash range, and asks for those that we lack.
    Members,
}

/// Pending and in-flight range queries.
#[derive(Default)]
pub(crate) struct Queries {
    /// Unsent queries, as a stack.
    pending: Vec<Query>,
    /// Queries that await a response.
    in_flight: Vec<Query>,
}

impl Queries {
    pub(crate) fn clear(&mut self) {
        self.pending.clear();
        self.in_flight.clear();
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.in_flight.is_empty()
    }

    pub(crate) const fn in_flight_len(&self) -> usize {
        self.in_flight.len()
    }

    /// Adds a query. Returns `false` if too many are pending.
    pub(crate) fn push(&mut self, kind: QueryKind, range: Range) -> bool {
        let is_taken = self.pending.len() < QUERIES_MAX;
        if is_taken {
            self.pending.push(Query { kind, range });
        }
        is_taken
    }

    /// Returns the next query to send.
    pub(crate) fn next(&self) -> Option<Query> {
        self.pending.last().copied()
    }

    /// Marks the next range query as sent. Only the subrange `covered` fit into the datagram, so
    /// any rest is queued as a new query.
    pub(crate) fn on_sent(&mut self, covered: Range) {
        if let Some(query) = self.pending.pop() {
            self.push_remainder(query, covered);
            self.in_flight.push(Query {
                range: covered,
                ..query
            });
        }
    }

    /// Completes the in-flight query that a response matches. Returns whether there was one.
    ///
    /// A member list may cover only the start of the queried range, in which case the remainder is
    /// queued.
    pub(crate) fn on_response(&mut self, kind: QueryKind, covered: Range) -> bool {
        let is_match = |query: &Query| {
            let is_longer = kind == QueryKind::Members && query.range.last > covered.last;
            query.kind == kind
                && query.range.first == covered.first
                && (query.range.last == covered.last || is_longer)
        };
        let Some(index) = self.in_flight.iter().position(is_match) else {
            return false;
        };
        let query = self.in_flight.swap_remove(index);
        self.push_remainder(query, covered);
        true
    }

    /// Queues the part of a query's range that lies after `covered`.
    fn push_remainder(&mut self, query: Query, covered: Range) {
        if covered.last < query.range.last {
            let first = covered.last + 1;
            let range = Range {
                first,
                ..query.range
            };
            self.pending.push(Query { range, ..query });
        }
    }

    /// Requeues all in-flight queries.
    pub(crate) fn requeue(&mut self) {
        self.pending.append(&mut self.in_flight);
    }
}
