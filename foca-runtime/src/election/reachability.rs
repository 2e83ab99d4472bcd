//! Reachability checks for elections with a quorum.
//!
//! The failure detector probes one member per period, and slows down when it suspects its own
//! network, so the minority side of a partition would need minutes to declare the majority down.
//! After a failed probe, this node therefore pings all election participants at once. It sends no
//! pings while probes succeed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::{replace, take};

use foca_core::{Broadcasts, Codec, Instant};
use foca_meta::{PING_QUERY, QueryError};

use crate::Addressable;
use crate::election::HANDOVER_DELAY;
use crate::election::member_key::MemberKey;
use crate::election::ranking::{Records, Turn};
use crate::node::Node;

/// Number of consecutive pings that a peer must miss before the first candidate stops waiting for
/// it. One would turn a burst of packet loss into a change of leader.
const MISSED_PINGS_MAX: u32 = 2;

pub(crate) struct ReachabilityCheck<I> {
    /// Pings in flight, by query ID.
    pending: BTreeMap<u32, I>,
    /// The number of consecutive pings that each active participant has missed, if any.
    missed: BTreeMap<MemberKey, u32>,
    /// Peers that are reachable again, and when they count again. They may have elected another
    /// leader meanwhile, which needs the handover delay to demote this node.
    returned: VecDeque<(Instant, MemberKey)>,
    /// Total number of failed probes when this node most recently pinged the election participants.
    /// A higher total triggers new pings.
    probe_failures: u64,
    pub(crate) turn: Option<Turn>,
    /// Whether `turn` has started since the previous run.
    is_new_turn: bool,
    was_probing_indirectly: bool,
}

impl<I: Addressable> ReachabilityCheck<I> {
    pub(crate) const fn new() -> Self {
        Self {
            pending: BTreeMap::new(),
            missed: BTreeMap::new(),
            returned: VecDeque::new(),
            probe_failures: 0,
            turn: None,
            is_new_turn: false,
            was_probing_indirectly: false,
        }
    }

    /// Pings all election participants if this node has a reason to doubt its quorum. Returns
    /// whether a returned peer counts again.
    pub(crate) fn run<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &mut Node<I, C, B>,
        records: &Records<I>,
    ) -> bool {
        let failures = node.probe_failures.total;
        let has_failed = replace(&mut self.probe_failures, failures) != failures;
        // A first candidate that reaches its peers only through relays blocks the election.
        let is_indirect = self.turn.is_some() && node.foca.is_probing_indirectly();
        let needs_relay = !replace(&mut self.was_probing_indirectly, is_indirect) && is_indirect;
        if take(&mut self.is_new_turn) || has_failed || needs_relay {
            let in_flight: BTreeSet<_> = self.pending.values().map(MemberKey::new).collect();
            for (addr, peer) in &records.peers {
                if !in_flight.contains(addr) {
                    self.ping(now, node, peer.id.clone());
                }
            }
        }
        let expired = self.returned.partition_point(|(at, _)| *at <= now);
        self.returned.drain(..expired).count() > 0
    }

    /// Records that this node is first in line.
    pub(crate) fn on_turn(&mut self, mut turn: Turn) {
        // A successor may be on the minority side of a partition without knowing it yet.
        self.is_new_turn |= self.turn.is_none();
        turn.has_led |= self.turn.as_ref().is_some_and(|turn| turn.has_led);
        self.turn = Some(turn);
    }

    /// Returns whether this node has led in its turn, and still has its quorum.
    pub(crate) fn is_leading(&self, records: &Records<I>) -> bool {
        self.turn.as_ref().is_some_and(|turn| {
            let unreachable = self.unreachable();
            turn.has_led && turn.is_met(records, |addr| !unreachable.contains(addr))
        })
    }

    /// Returns whether enough candidates are active for a quorum, but this node cannot reach them.
    /// Another candidate may, and they all wait for this node as long as it is first in line.
    pub(crate) fn is_blocking(&self, records: &Records<I>) -> bool {
        let may_respond = |addr: &MemberKey| self.missed.get(addr) < Some(&MISSED_PINGS_MAX);
        let is_blocking =
            |turn: &Turn| turn.is_met(records, |_| true) && !turn.is_met(records, may_respond);
        self.turn.as_ref().is_some_and(is_blocking)
    }

    /// Handles a completed ping. Returns whether it was missed.
    pub(crate) fn on_response<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &mut Node<I, C, B>,
        query_id: u32,
        error: Option<&QueryError>,
    ) -> bool {
        let Some(peer) = self.pending.remove(&query_id) else {
            return false;
        };
        let addr = MemberKey::new(&peer);
        let is_missed = error == Some(&QueryError::NoAnswer) && self.ping(now, node, peer);
        if is_missed {
            *self.missed.entry(addr).or_default() += 1;
        } else if self.missed.contains_key(&addr) {
            self.on_up(now, addr, true);
        }
        is_missed
    }

    /// Handles a peer that is new, or `has_returned` after being unreachable or down.
    pub(crate) fn on_up(&mut self, now: Instant, addr: MemberKey, has_returned: bool) {
        self.missed.remove(&addr);
        if has_returned {
            self.returned.push_back((now + HANDOVER_DELAY, addr));
        }
    }

    pub(crate) fn on_departed(&mut self, addr: MemberKey) {
        self.missed.remove(&addr);
    }

    /// Returns the active peers that do not count towards a quorum.
    pub(crate) fn unreachable(&self) -> BTreeSet<MemberKey> {
        let returned = self.returned.iter().map(|(_, addr)| addr);
        self.missed.keys().chain(returned).copied().collect()
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.returned.front().map(|(at, _)| *at)
    }

    /// Pings a peer. Returns `false` if the ping could not be sent, as for a departed peer.
    fn ping<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &mut Node<I, C, B>,
        peer: I,
    ) -> bool {
        // Long enough for two retransmissions.
        let timeout = node.config().probe_period * 3 / 2;
        let Ok(query_id) = node.query(now, &peer, (PING_QUERY, &[]), timeout) else {
            return false;
        };
        self.pending.insert(query_id, peer);
        true
    }
}
