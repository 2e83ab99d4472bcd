//! The network: machines, a clock, and the loop that moves it.

mod counters;
mod faults;
mod machines;
mod topology;
mod event_loop;

use std::collections::BTreeMap;

use foca_core::Instant;

use crate::address_table::Slot;
use crate::link::Link;
use crate::machine::Machine;
use crate::medium::Medium;
use crate::process::{Node, Surroundings};

/// Machines that talk to each other in virtual time.
///
/// The clock starts at [`Instant::ZERO`] and moves only inside the `run_` functions, from event to
/// event. A run is a function of the seed, of the machines and of the calls made: it reads no clock,
/// no entropy, and iterates over nothing whose order is not defined.
///
/// The contract with a machine:
///
/// 1. After each call that may change it, its `poll_transmit` is called until `None`, then its `poll_timeout`.
/// 2. A deadline is served exactly at its time, or at once if it has passed.
/// 3. Datagrams that arrive at the instant of a deadline are delivered before it is served.
/// 4. Datagrams of one instant are delivered in the order in which they were sent, deadlines of one instant
///    are served in the order of addresses.
pub struct Network<M: Machine> {
    now: Instant,
    /// The machines in the order of their addresses.
    present: BTreeMap<M::Addr, Slot>,
    nodes: Vec<Option<Node<M>>>,
    medium: Medium<M::Addr>,
    socket_buffer_datagrams_max: usize,
    /// The buffer that machines write datagrams to.
    out: Box<[u8]>,
}

/// Longest datagram that a machine can send, in bytes: the largest UDP payload over IPv4.
pub const DATAGRAM_BYTES_MAX: usize = 65_507;

/// Default bound of the datagrams that wait for a paused, blocked or slow machine
/// ([`with_socket_buffer`](Network::with_socket_buffer)): about as many small ones as the default receive buffer of
/// Linux holds.
pub const SOCKET_BUFFER_DATAGRAMS_MAX: usize = 256;

/// Construction.
impl<M: Machine> Network<M> {
    /// An empty network with the default [`Link`]; equal seeds give equal runs.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            now: Instant::ZERO,
            present: BTreeMap::new(),
            nodes: Vec::new(),
            medium: Medium::new(seed),
            socket_buffer_datagrams_max: SOCKET_BUFFER_DATAGRAMS_MAX,
            out: vec![0; DATAGRAM_BYTES_MAX].into(),
        }
    }

    /// The same network over this link.
    #[must_use]
    pub fn with_link(mut self, link: Link) -> Self {
        self.set_link(link);
        self
    }

    /// The same network with this bound for the socket buffer of each paused, blocked or slow machine. More datagrams
    /// are dropped and counted in [`Stats::datagrams_overflowed`](crate::Stats::datagrams_overflowed).
    #[must_use]
    pub const fn with_socket_buffer(mut self, datagrams_max: usize) -> Self {
        self.socket_buffer_datagrams_max = datagrams_max;
        self
    }

    /// Calls `tap` for each datagram that a machine sends, with time, sender, receiver and bytes, even if it is lost
    /// later. Replaces an earlier tap.
    pub fn tap(&mut self, tap: impl FnMut(Instant, &M::Addr, &M::Addr, &[u8]) + 'static) {
        self.medium.tap = Some(Box::new(tap));
    }
}

/// Access to nodes.
impl<M: Machine> Network<M> {
    fn find(&self, addr: &M::Addr) -> Option<&Node<M>> {
        let slot = self.medium.addresses.find(addr)?;
        self.nodes.get(slot.index())?.as_ref()
    }

    /// Calls `act` with the node at this address and its surroundings.
    fn try_node<R>(
        &mut self,
        addr: &M::Addr,
        act: impl FnOnce(&mut Node<M>, &mut Surroundings<'_, M::Addr>) -> R,
    ) -> Option<R> {
        let slot = self.medium.addresses.find(addr)?;
        self.try_slot(slot, act)
    }

    fn try_slot<R>(
        &mut self,
        slot: Slot,
        act: impl FnOnce(&mut Node<M>, &mut Surroundings<'_, M::Addr>) -> R,
    ) -> Option<R> {
        let node = self.nodes.get_mut(slot.index())?.as_mut()?;
        let mut around = Surroundings {
            now: self.now,
            medium: &mut self.medium,
            out: &mut self.out,
            socket_buffer_datagrams_max: self.socket_buffer_datagrams_max,
        };
        Some(act(node, &mut around))
    }

    /// The same for callers that promised that the machine exists.
    fn expect_node<R>(
        &mut self,
        addr: &M::Addr,
        act: impl FnOnce(&mut Node<M>, &mut Surroundings<'_, M::Addr>) -> R,
    ) -> R {
        self.try_node(addr, act)
            .unwrap_or_else(|| panic!("there is no node at {addr:?}"))
    }
}
