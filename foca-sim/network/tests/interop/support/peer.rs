//! The common test interface of all implementations.

use std::net::SocketAddr;

use foca_core::{Config, Instant, Member};
use foca_sim_network::Machine;

use super::broadcast_store::BroadcastStore;

/// The library that a node runs.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Implementation {
    /// This workspace's `foca-core`.
    Ours,
    /// A published version of `foca`.
    Published,
}

impl Implementation {
    pub const fn other(self) -> Self {
        match self {
            Self::Ours => Self::Published,
            Self::Published => Self::Ours,
        }
    }
}

/// The events that both implementations report.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum MemberEvent<I> {
    Up(I),
    Down(I),
    Renamed {
        from: I,
        to: I,
    },
    /// The local node was declared down and rejoined under this new identity.
    Renewed(I),
    /// The local node was declared down and cannot rejoin.
    Defunct,
}

/// A node in a mixed cluster, independent of its implementation.
pub trait Peer<I>: Machine<Addr = SocketAddr> {
    fn implementation(&self) -> Implementation;
    fn identity(&self) -> I;

    /// Returns the identities of the active peers.
    fn active(&self) -> Vec<I>;
    /// Returns the record for `addr`, in any state.
    fn member(&self, addr: SocketAddr) -> Option<Member<I>>;
    /// Returns the store of received custom broadcasts.
    fn store(&self) -> &BroadcastStore;
    /// Drains the pending membership events.
    fn take_events(&mut self) -> Vec<MemberEvent<I>>;
    /// Returns descriptions of rejected datagrams and timer misuse.
    fn errors(&self) -> Vec<String>;

    fn announce(&mut self, now: Instant, to: SocketAddr);
    fn leave(&mut self, now: Instant);
    /// Rejoins under a new identity after a graceful leave.
    fn rejoin(&mut self, now: Instant, identity: I);
    fn broadcast(&mut self, now: Instant, item: &[u8]);

    /// Replaces the configuration. Panics for the published crate, which cannot migrate.
    fn set_config(&mut self, now: Instant, config: &Config);
}
