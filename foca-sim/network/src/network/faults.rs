//! Faults in the process of a machine.

use std::time::Duration;

use super::Network;
use crate::machine::Machine;
use crate::process::Node;

impl<M: Machine> Network<M> {
    /// Stops the process of a machine: its timers are not served, and datagrams that arrive wait in
    /// a bounded socket buffer. Does nothing if it is paused already.
    ///
    /// # Panics
    ///
    /// If there is no machine at this address.
    pub fn pause(&mut self, addr: &M::Addr) {
        self.expect_node(addr, Node::pause);
    }

    /// Continues a paused machine as a driver that wakes late: it reads its socket buffer, then serves a passed
    /// deadline, then sends. Does nothing if it is not paused.
    ///
    /// # Panics
    ///
    /// If there is no machine at this address.
    pub fn resume(&mut self, addr: &M::Addr) {
        self.expect_node(addr, Node::resume);
    }

    /// Blocks the input and output of a machine, as the experiments of the Lifeguard paper (section V) do. Its timers
    /// are served on time, arriving datagrams wait in the socket buffer, and nothing is sent. Does nothing if it is
    /// blocked already.
    ///
    /// # Panics
    ///
    /// If there is no machine at this address.
    pub fn block(&mut self, addr: &M::Addr) {
        self.expect_node(addr, Node::block);
    }

    /// Ends the block: the machine reads its socket buffer, then serves a passed deadline, then sends. Does nothing if
    /// it is not blocked.
    ///
    /// # Panics
    ///
    /// If there is no machine at this address.
    pub fn unblock(&mut self, addr: &M::Addr) {
        self.expect_node(addr, Node::unblock);
    }

    /// Sets the time that the machine needs for each datagram from now on; zero ends it.
    ///
    /// The machine sees a datagram at the end of that time. Until then other datagrams wait in the socket buffer, and
    /// deadlines wait as well, as in a process with one thread. Between two datagrams a passed deadline is served,
    /// unless the machine [reads on](Machine::reads_on).
    ///
    /// # Panics
    ///
    /// If there is no machine at this address.
    pub fn slow(&mut self, addr: &M::Addr, per_datagram: Duration) {
        self.expect_node(addr, |node, around| node.slow(per_datagram, around));
    }

    /// Moves the clock of a machine ahead, on top of earlier jumps, as a correction of the time or the sleep of its
    /// host does. Deadlines that passed are served at once.
    ///
    /// Every call to the machine uses its own clock from then on; [`clock_ahead`](Self::clock_ahead) is the difference.
    ///
    /// # Panics
    ///
    /// If there is no machine at this address.
    pub fn jump_clock(&mut self, addr: &M::Addr, by: Duration) {
        self.expect_node(addr, |node, around| node.jump_clock(by, around));
    }

    /// How far the clock of a machine is ahead of the network's; zero if there is no machine.
    #[must_use]
    pub fn clock_ahead(&self, addr: &M::Addr) -> Duration {
        self.find(addr).map_or(Duration::ZERO, Node::ahead)
    }
}
