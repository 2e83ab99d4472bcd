//! The socket of an agent. While it is blocked, so are the tasks of memberlist that probe and gossip.
//!
//! So only one round of gossip waits in it. And a blocked agent suspects no member until its anomaly ends, and afterwards
//! only the one that it was about to probe. Otherwise it would suspect a member every second, and slow agents would detect
//! each other.

use std::collections::VecDeque;

use foca_core::{Instant, Timer};
use foca_sim_network::Machine;

use super::datagram::{GOSSIP, PING_REQ, kind};
use crate::cluster::{Id, Node};

/// Datagrams that wait to be sent, as their task wrote them.
#[derive(Default)]
pub(super) struct Socket(VecDeque<(Id, Vec<u8>)>);

impl Socket {
    fn holds(&self, wanted: u8) -> bool {
        let mut kinds = self.0.iter().map(|(_, datagram)| kind(datagram));
        kinds.any(|kind| kind == Some(wanted))
    }

    /// When the member has something to do. A probe does not end while its last datagrams wait. What is due after that is
    /// done when they have left, before the agent reads any datagram.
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
        // A member drops what does not fit, and gossips it later.
        let room = match is_surplus {
            true => 0,
            false => member.foca().config().datagram_bytes_max,
        };
        let mut out = vec![0; room];
        while let Some((to, len)) = member.poll_transmit(now, &mut out) {
            self.0.push_back((to, out[..len].to_vec()));
        }
    }

    /// Writes the next datagram to the front of `out`.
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
