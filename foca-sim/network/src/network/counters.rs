//! Traffic counters and the trace hash.

use super::Network;
use crate::machine::Machine;
use crate::process::Process;
use crate::stats::{NodeStats, Stats};

impl<M: Machine> Network<M> {
    /// Returns the counters of the whole network.
    #[must_use]
    pub const fn stats(&self) -> Stats {
        self.medium.stats
    }

    /// Returns the counters of the machine at `addr`, if there is one.
    #[must_use]
    pub fn node_stats(&self, addr: &M::Addr) -> Option<NodeStats> {
        self.find(addr).map(|process| process.stats)
    }

    /// Returns the number of datagrams in transit or waiting in a socket buffer.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        let processes = self.processes.iter().flatten();
        self.medium.queue.arrivals() + processes.map(Process::buffered).sum::<usize>()
    }

    /// Returns a hash of the time, sender, receiver and content of all traffic so far.
    ///
    /// The same seed, machines and calls give the same hash on every platform. Each event
    /// contributes these 64-bit words:
    ///
    /// 1. The time in microseconds.
    /// 2. The sender's index in the upper half and the receiver's in the lower half. Addresses are
    ///    indexed in order of first use. A missing sender is all ones.
    /// 3. `3 * n + kind`. For a sent (0) or injected (2) datagram, `n` is its length, and its bytes
    ///    follow as little-endian words, padded with one to eight zeros. For a delivered (1)
    ///    datagram, `n` is its sequence number among all scheduled datagrams, duplicates included.
    ///
    /// The hash starts at 0. For each word it is rotated left by 23 bits, XORed with the word and
    /// multiplied by `0x9E3779B97F4A7C15`. The XOR of the two halves of the 128-bit product is the
    /// next hash.
    #[must_use]
    pub const fn trace_hash(&self) -> u64 {
        self.medium.trace.hash()
    }
}
