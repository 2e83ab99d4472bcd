//! Queries that wait for a busy peer, because it has refused them or an earlier one.
//!
//! They follow its responses in order. Were they retransmitted instead, each free place at the peer
//! would go to a random one, and some would time out even though the peer keeps up on average.

use alloc::collections::{BTreeMap, BTreeSet};

use foca_core::Instant;

/// The time at which half of a query's timeout has passed, and its number.
pub(super) type Position = (Instant, u32);

/// A response lets one query follow. One in this many lets two follow, so that the queue drains once
/// the peer has recovered.
const RESPONSES_PER_INCREASE: u8 = 8;

#[derive(Default)]
struct Queue {
    queries: BTreeSet<Position>,
    responses: u8,
    responded_at: Option<Instant>,
}

pub(super) struct BusyPeers<A>(BTreeMap<A, Queue>);

impl<A: Clone + Ord> BusyPeers<A> {
    pub(super) const fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(super) fn is_busy(&self, peer: &A) -> bool {
        self.0.contains_key(peer)
    }

    /// Returns when a busy peer last completed a query.
    pub(super) fn responded_at(&self, peer: &A) -> Option<Instant> {
        self.0.get(peer)?.responded_at
    }

    pub(super) fn insert(&mut self, peer: &A, query: Position) {
        let queue = self.0.entry(peer.clone()).or_default();
        queue.queries.insert(query);
    }

    pub(super) fn remove(&mut self, peer: &A, query: Position) {
        if let Some(queue) = self.0.get_mut(peer)
            && queue.queries.remove(&query)
            && queue.queries.is_empty()
        {
            self.0.remove(peer);
        }
    }

    /// Records that a peer has completed a query, and returns the queries that may follow.
    pub(super) fn on_response(&mut self, now: Instant, peer: &A) -> [Option<Position>; 2] {
        let Some(queue) = self.0.get_mut(peer) else {
            return [None; 2];
        };
        queue.responded_at = Some(now);
        queue.responses = (queue.responses + 1) % RESPONSES_PER_INCREASE;
        // In strict order, an overload would spend the peer's time on queries that are about to time
        // out.
        let timely = queue.queries.range((now, 0)..);
        let mut next = timely.chain(queue.queries.range(..(now, 0))).copied();
        [next.next(), next.next().filter(|_| queue.responses == 0)]
    }
}
