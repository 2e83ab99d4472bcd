//! Reachability checks for elections with a quorum.
//!
//! The failure detector probes one member per period, and slows down when it suspects its own
//! network, so the minority side of a partition would need minutes to declare the majority down.
//! After a failed probe, this node therefore pings all election participants at once. It sends no
//! pings while probes succeed.

use std::collections::{BTreeMap, BTreeSet};

use foca_core::{Broadcasts, Codec, Instant};
use foca_meta::{PING_QUERY, QueryError};

use crate::Addressable;
use crate::election::member_key::MemberKey;
use crate::node::Node;

pub(crate) struct ReachabilityCheck<I> {
    /// Pings in flight, by query ID.
    pending: BTreeMap<u32, I>,
    /// Active election participants that did not respond to their most recent ping.
    pub(crate) unreachable: BTreeSet<MemberKey>,
    /// Total number of failed probes when this node most recently pinged the election participants.
    /// A higher total triggers new pings.
    probe_failures: u64,
}

impl<I: Addressable> ReachabilityCheck<I> {
    pub(crate) const fn new() -> Self {
        Self {
            pending: BTreeMap::new(),
            unreachable: BTreeSet::new(),
            probe_failures: 0,
        }
    }

    /// Pings all election participants if a failure detector probe has failed since the previous
    /// call.
    pub(crate) fn run<'a, C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &mut Node<I, C, B>,
        participants: impl Iterator<Item = &'a I>,
    ) where
        I: 'a,
    {
        let failures = node.probe_failures.total;
        if std::mem::replace(&mut self.probe_failures, failures) == failures {
            return;
        }
        let in_flight: BTreeSet<_> = self.pending.values().map(MemberKey::new).collect();
        for peer in participants.filter(|peer| !in_flight.contains(&MemberKey::new(*peer))) {
            self.ping(now, node, peer.clone());
        }
    }

    /// Handles a completed ping. Returns whether the set of unreachable participants changed.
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
        match error == Some(&QueryError::NoAnswer) && self.ping(now, node, peer) {
            true => self.unreachable.insert(addr),
            false => self.unreachable.remove(&addr),
        }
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
