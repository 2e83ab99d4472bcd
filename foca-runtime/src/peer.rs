//! Identities with a socket address.

use std::net::SocketAddr;

use foca_core::Identity;

/// An identity whose address is a socket address. Implemented for every [`Identity`] whose `Addr`
/// converts into [`SocketAddr`].
pub trait Peer: Identity<Addr: Into<SocketAddr>> {
    /// Returns the socket address at which this member receives datagrams.
    fn peer_addr(&self) -> SocketAddr {
        self.addr().clone().into()
    }
}

impl<I: Identity<Addr: Into<SocketAddr>>> Peer for I {}
