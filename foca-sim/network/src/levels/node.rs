//! [`Machine`] implementation for the runtime's [`Node`].

use std::net::SocketAddr;

use foca_core::{Broadcasts, Codec, Instant};
use foca_runtime::Peer;
use foca_runtime::protocol::Node;

use crate::Machine;

/// Runs a runtime node on the simulated network. Datagrams that the node rejects are counted in its
/// own `stats()`.
impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Machine for Node<I, C, B> {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        // The node counts rejected datagrams itself.
        let _ = Self::handle_datagram(self, now, datagram);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        Self::handle_refused(self, now, datagram);
    }

    fn handle_timeout(&mut self, now: Instant) {
        Self::handle_timeout(self, now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        Self::poll_transmit(self, now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Self::poll_timeout(self)
    }
}
