//! Process faults: pauses, blocked I/O, slow processing and clock jumps.

use std::time::Duration;

use super::Network;
use crate::machine::Machine;
use crate::process::Process;

impl<M: Machine> Network<M> {
    /// Suspends a machine's process, like `SIGSTOP`. Its timers do not fire, and inbound datagrams
    /// wait in a bounded socket buffer. Does nothing if it is already paused.
    ///
    /// # Panics
    ///
    /// Panics if there is no machine at `addr`.
    pub fn pause(&mut self, addr: &M::Addr) {
        self.expect_process(addr, Process::pause);
    }

    /// Resumes a paused machine, which reads its socket buffer, handles any expired timer, and then
    /// sends. Does nothing if it is not paused.
    ///
    /// # Panics
    ///
    /// Panics if there is no machine at `addr`.
    pub fn resume(&mut self, addr: &M::Addr) {
        self.expect_process(addr, Process::resume);
    }

    /// Blocks a machine's I/O, as in section V of the Lifeguard paper. Its timers still fire on
    /// time, but inbound datagrams wait in the socket buffer and nothing is sent. Does nothing if
    /// it is already blocked.
    ///
    /// # Panics
    ///
    /// Panics if there is no machine at `addr`.
    pub fn block(&mut self, addr: &M::Addr) {
        self.expect_process(addr, Process::block);
    }

    /// Unblocks a machine, which reads its socket buffer, handles any expired timer, and then
    /// sends. Does nothing if it is not blocked.
    ///
    /// # Panics
    ///
    /// Panics if there is no machine at `addr`.
    pub fn unblock(&mut self, addr: &M::Addr) {
        self.expect_process(addr, Process::unblock);
    }

    /// Sets how long a machine takes to process each datagram. Zero restores full speed.
    ///
    /// The machine receives a datagram at the end of its processing time. Meanwhile other datagrams
    /// and timers wait, as in a single-threaded process. Expired timers fire between two datagrams,
    /// unless [`Machine::reads_on`] returns `true`.
    ///
    /// # Panics
    ///
    /// Panics if there is no machine at `addr`.
    pub fn slow(&mut self, addr: &M::Addr, per_datagram: Duration) {
        self.expect_process(addr, |process, cx| process.slow(per_datagram, cx));
    }

    /// Moves a machine's clock forward, as a clock correction or a host suspend would. Jumps
    /// accumulate, and timers that expire as a result fire immediately.
    ///
    /// All later calls to the machine use its own clock. [`clock_ahead`](Self::clock_ahead) returns
    /// the offset.
    ///
    /// # Panics
    ///
    /// Panics if there is no machine at `addr`.
    pub fn jump_clock(&mut self, addr: &M::Addr, by: Duration) {
        self.expect_process(addr, |process, cx| process.jump_clock(by, cx));
    }

    /// Returns how far a machine's clock is ahead of the network's, or zero if there is no machine
    /// at `addr`.
    #[must_use]
    #[doc(alias("clock_offset"))]
    pub fn clock_ahead(&self, addr: &M::Addr) -> Duration {
        self.find(addr).map_or(Duration::ZERO, Process::ahead)
    }
}
