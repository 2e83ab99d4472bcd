//! An agent's send queue, which models how a blocked socket stalls memberlist's probe and gossip
//! tasks.
//!
//! At most one gossip round is queued. While its socket is blocked, an agent does not suspect
//! anyone. Once the socket is unblocked, it suspects only the member that it was probing. Without
//! this stall it would suspect one member per second, and blocked agents would declare each other
//! down.

use std::collections::VecDeque;

use foca_core::{Instant, Timer};
use foca_sim_network::Machine;

use super::datagram::{GOSSIP, PING_REQ, kind};
use crate::cluster::{Id, Node};

/// Encoded datagrams that wait for the socket to become writable.
#[derive(Default)]
pub(super) struct SendQueue(VecDeque<(Id, Vec<u8>)>);

impl SendQueue {
    fn holds(&self, wanted: u8) -> bool {
        let mut kinds = self.0.iter().map(|(_, datagram)| kind(datagram));
        kinds.any(|kind| kind == Some(wanted))
    }

    /// Returns the node's next deadline, or `None` while its probe is stalled by queued datagrams.
    /// Timers that expire meanwhile fire once the queue has drained, before the agent reads any
    /// datagram.
    pub(super) fn poll_timeout(&self, member: &Node) -> Option<Instant> {
        let (at, timer) = member.foca().next_timer()?;
        let is_blocked = timer == Timer::Probe && self.holds(PING_REQ);
        (!is_blocked).then_some(at)
    }

    pub(super) fn handle_timeout(&mut self, member: &mut Node, now: Instant) {
        if self.poll_timeout(member).is_none_or(|at| at > now) {
            return;
        }
        let next = member.foca().next_timer();
        let is_surplus = matches!(next, Some((_, Timer::Gossip))) && self.holds(GOSSIP);
        member.handle_timeout(now);
        // An empty buffer makes the node skip this round and gossip its updates later.
        let capacity = if is_surplus {
            0
        } else {
            member.foca().config().datagram_bytes_max
        };
        let mut out = vec![0; capacity];
        while let Some((to, len)) = member.poll_transmit(now, &mut out) {
            self.0.push_back((to, out[..len].to_vec()));
        }
    }

    /// Writes the next outbound datagram into `out`.
    pub(super) fn poll_transmit(
        &mut self,
        member: &mut Node,
        now: Instant,
        out: &mut [u8],
    ) -> Option<(Id, usize)> {
        if self.0.is_empty() {
            self.handle_timeout(member, now);
        }
        let Some((to, datagram)) = self.0.pop_front() else {
            return member.poll_transmit(now, out);
        };
        out[..datagram.len()].copy_from_slice(&datagram);
        Some((to, datagram.len()))
    }
}
