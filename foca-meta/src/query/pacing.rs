//! Pacing of queries to all peers, so that their responses fit into the socket's receive buffer.

use alloc::collections::{BTreeSet, VecDeque};
use core::ops::Bound::{Excluded, Unbounded};
use core::time::Duration;

use foca_core::Instant;

/// Maximum number of queries that have just had their turn.
const BURST_MAX: usize = 64;

/// How long a query without a response counts towards [`BURST_MAX`]. Distant, slow and failed peers
/// therefore cannot lower the rate below that many queries in this time.
const BURST_TIME: Duration = Duration::from_millis(10);

pub(super) enum Turn<A> {
    /// The query with this ID, which has a reserved name.
    Reserved(u32),
    /// The next query to this peer.
    Peer(A),
}

pub(super) struct Pacer<A> {
    /// The IDs of waiting pings. They go first, because elections and round-trip times must not
    /// depend on other queries. Some may have ended, like those in `reserved`.
    pub(super) pings: VecDeque<u32>,
    /// The IDs of other waiting queries with reserved names. They get every other turn.
    pub(super) reserved: VecDeque<u32>,
    is_peers_turn: bool,
    /// The peers with a waiting query and room for it.
    pub(super) ready: BTreeSet<A>,
    /// The peer that had the latest turn.
    previous: Option<A>,
    /// The queries that count towards [`BURST_MAX`], and until when.
    burst: VecDeque<(u32, Instant)>,
}

impl<A: Clone + Ord> Pacer<A> {
    pub(super) const fn new() -> Self {
        Self {
            pings: VecDeque::new(),
            reserved: VecDeque::new(),
            is_peers_turn: false,
            ready: BTreeSet::new(),
            previous: None,
            burst: VecDeque::new(),
        }
    }

    /// Returns whose turn it is, if a query may be transmitted.
    pub(super) fn next(&mut self, now: Instant) -> Option<Turn<A>> {
        self.burst.retain(|(_, until)| *until > now);
        if self.burst.len() >= BURST_MAX {
            return None;
        }
        if let Some(id) = take_first(&mut self.pings) {
            return Some(Turn::Reserved(id));
        }
        self.is_peers_turn = !self.is_peers_turn && !self.ready.is_empty();
        if !self.is_peers_turn
            && let Some(id) = take_first(&mut self.reserved)
        {
            return Some(Turn::Reserved(id));
        }
        let start = self.previous.as_ref().map_or(Unbounded, Excluded);
        let later = self.ready.range((start, Unbounded)).next();
        self.previous = later.or_else(|| self.ready.first()).cloned();
        self.previous.clone().map(Turn::Peer)
    }

    pub(super) fn on_turn(&mut self, now: Instant, id: u32) {
        self.burst.push_back((id, now + BURST_TIME));
    }

    pub(super) fn on_response(&mut self, id: u32) {
        self.burst.retain(|(other, _)| *other != id);
    }

    /// Returns when the next turn is due.
    pub(super) fn due(&self) -> Instant {
        if self.pings.is_empty() && self.reserved.is_empty() && self.ready.is_empty() {
            return Instant::MAX;
        }
        let oldest = self.burst.front().filter(|_| self.burst.len() >= BURST_MAX);
        oldest.map_or(Instant::ZERO, |(_, until)| *until)
    }
}

/// Removes the first ID of a queue, and frees the memory of one that has drained.
fn take_first(queue: &mut VecDeque<u32>) -> Option<u32> {
    if queue.is_empty() {
        queue.shrink_to(BURST_MAX);
    }
    queue.pop_front()
}
