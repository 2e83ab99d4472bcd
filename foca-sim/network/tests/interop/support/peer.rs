//! The interface between the tests and members of any implementation.

use std::net::SocketAddr;

use foca_core::{Config, Instant, Member};
use foca_sim_network::Machine;

use super::broadcast_store::Board;

/// The implementation of a member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Make {
    /// `foca-core`.
    Ours,
    /// A published version of `foca`.
    Theirs,
}

impl Make {
    pub const fn other(self) -> Self {
        match self {
            Self::Ours => Self::Theirs,
            Self::Theirs => Self::Ours,
        }
    }
}

/// The events that both implementations report.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum News<I> {
    Up(I),
    Down(I),
    Renamed {
        from: I,
        to: I,
    },
    /// The member itself was declared down and returned as this later generation.
    Renewed(I),
    /// The member itself was declared down and cannot return.
    Defunct,
}

/// A member of a mixed cluster.
pub trait Peer<I>: Machine<Addr = SocketAddr> {
    fn make(&self) -> Make;
    fn identity(&self) -> I;

    /// All active members that it lists, without itself.
    fn active(&self) -> Vec<I>;
    /// Its record of an address, in any state.
    fn member(&self, addr: SocketAddr) -> Option<Member<I>>;
    /// Its custom broadcasts.
    fn board(&self) -> &Board;
    /// All events since the last call.
    fn news(&mut self) -> Vec<News<I>>;
    /// Rejected datagrams and wrong uses of its timers.
    fn complaints(&self) -> Vec<String>;

    fn announce(&mut self, now: Instant, to: SocketAddr);
    fn leave(&mut self, now: Instant);
    /// Joins again after it has left.
    fn rejoin(&mut self, now: Instant, identity: I);
    fn broadcast(&mut self, now: Instant, item: &[u8]);

    /// Changes the configuration; members of the published crate cannot migrate.
    fn set_config(&mut self, now: Instant, config: &Config);
}
