//! A common type for simulated nodes that run the bare protocol, a runtime node or the full driver.

use std::fmt;
use std::net::SocketAddr;

use foca_core::{
    AnnounceError, Broadcasts, Codec, Event, Foca, Instant, Member, NoBroadcasts, Status,
};
use foca_runtime::Peer;
use foca_runtime::protocol::Node;

use super::DriverMachine;
use crate::Machine;

/// A simulated node that runs the bare protocol, a runtime node or the full driver, with the
/// accessors and commands common to all three.
#[allow(
    clippy::large_enum_variant,
    reason = "there is one for each simulated member"
)]
pub enum Level<I: Peer, C: Codec<I>, B: Broadcasts<I> = NoBroadcasts> {
    /// The bare protocol state machine.
    Foca(Foca<I, C, B>),
    /// A runtime node: the protocol plus retries of join requests to the seed members.
    Node(Node<I, C, B>),
    /// The production I/O loop around a node.
    Driver(DriverMachine<I, C, B>),
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Level<I, C, B> {
    /// Sends a single join request to `addr`.
    ///
    /// # Errors
    ///
    /// Fails if the request cannot be sent.
    pub fn join(&mut self, now: Instant, addr: &I::Addr) -> Result<(), AnnounceError> {
        match self {
            Self::Foca(foca) => foca.announce(now, addr),
            Self::Node(node) => node.join(now, addr),
            Self::Driver(driver) => driver.command(now, |handle| handle.join(addr.clone())),
        }
    }

    /// Starts a graceful leave. `Event::Left` follows once the leave notice has been sent.
    pub fn leave(&mut self, now: Instant) {
        match self {
            Self::Foca(foca) => foca.leave(now),
            Self::Node(node) => node.leave(now),
            Self::Driver(driver) => driver.command(now, |handle| handle.leave()),
        }
    }

    /// Returns the next membership event, if any.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event<I>> {
        match self {
            Self::Foca(foca) => foca.poll_event(),
            Self::Node(node) => node.poll_event(),
            Self::Driver(driver) => driver.handle().events().try_next(),
        }
    }

    /// Returns this node's current identity.
    #[must_use]
    pub fn identity(&self) -> I {
        match self {
            Self::Foca(foca) => foca.identity().clone(),
            Self::Node(node) => node.identity().clone(),
            Self::Driver(driver) => driver.handle().identity(),
        }
    }

    /// Returns this node's membership status.
    #[must_use]
    pub fn status(&self) -> Status {
        match self {
            Self::Foca(foca) => foca.status(),
            Self::Node(node) => node.status(),
            Self::Driver(driver) => driver.handle().status(),
        }
    }

    /// Returns the active peers, in no particular order.
    #[must_use]
    pub fn members(&self) -> Vec<Member<I>> {
        match self {
            Self::Foca(foca) => foca.members().cloned().collect(),
            Self::Node(node) => node.members().cloned().collect(),
            Self::Driver(driver) => driver.handle().members(),
        }
    }

    /// Returns the number of active peers, excluding this node.
    #[must_use]
    pub fn members_count(&self) -> usize {
        match self {
            Self::Foca(foca) => foca.members().len(),
            Self::Node(node) => node.members().len(),
            Self::Driver(driver) => driver.handle().members().len(),
        }
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Machine for Level<I, C, B> {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        match self {
            Self::Foca(foca) => Machine::handle_datagram(foca, now, datagram),
            Self::Node(node) => Machine::handle_datagram(node, now, datagram),
            Self::Driver(driver) => driver.handle_datagram(now, datagram),
        }
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        match self {
            Self::Foca(foca) => foca.handle_port_unreachable(now, datagram),
            Self::Node(node) => node.handle_refused(now, datagram),
            Self::Driver(driver) => driver.handle_refused(now, datagram),
        }
    }

    fn handle_timeout(&mut self, now: Instant) {
        match self {
            Self::Foca(foca) => foca.handle_timeout(now),
            Self::Node(node) => node.handle_timeout(now),
            Self::Driver(driver) => driver.handle_timeout(now),
        }
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        match self {
            Self::Foca(foca) => {
                let (to, len) = Machine::poll_transmit(foca, now, out)?;
                Some((to.into(), len))
            }
            Self::Node(node) => node.poll_transmit(now, out),
            Self::Driver(driver) => driver.poll_transmit(now, out),
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        match self {
            Self::Foca(foca) => foca.poll_timeout(),
            Self::Node(node) => node.poll_timeout(),
            Self::Driver(driver) => driver.poll_timeout(),
        }
    }

    fn reads_on(&self) -> bool {
        match self {
            Self::Foca(foca) => foca.reads_on(),
            Self::Node(node) => node.reads_on(),
            Self::Driver(driver) => driver.reads_on(),
        }
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Level<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::Foca(_) => "Foca",
            Self::Node(_) => "Node",
            Self::Driver(_) => "Driver",
        };
        f.debug_struct(name)
            .field("identity", &self.identity())
            .finish_non_exhaustive()
    }
}
