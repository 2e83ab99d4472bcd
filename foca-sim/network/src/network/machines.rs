//! Insertion, removal and inspection of machines.

use foca_core::Instant;

use super::Network;
use crate::machine::Machine;
use crate::process::Process;

impl<M: Machine> Network<M> {
    /// Starts a machine at `addr` and sends its initial datagrams.
    ///
    /// # Panics
    ///
    /// Panics if there is already a machine at `addr`.
    pub fn insert(&mut self, addr: M::Addr, machine: M) {
        let slot = self.medium.addresses.slot(&addr);
        if self.processes.len() <= slot.index() {
            self.processes.resize_with(slot.index() + 1, || None);
        }
        let entry = &mut self.processes[slot.index()];
        assert!(entry.is_none(), "address {addr:?} is already in use");
        *entry = Some(Process::new(machine, slot));
        if self.medium.port_closed.get(slot).is_some() {
            self.medium.port_closed.set(slot, false);
        }
        self.present.insert(addr, slot);
        self.try_slot(slot, Process::flush);
    }

    /// Simulates a host crash and returns the machine, or `None` if there is none at `addr`.
    ///
    /// Datagrams in transit to the machine or in its socket buffer are lost, without ICMP errors.
    /// Datagrams that it has sent still arrive. Any pause, block, slowdown or clock jump ends with
    /// the machine, while the link settings and partitions of its address remain.
    pub fn remove(&mut self, addr: &M::Addr) -> Option<M> {
        let slot = self.present.remove(addr)?;
        let process = self.processes[slot.index()].take()?;
        self.medium.set_timer(slot, None);
        let dropped = process.buffered() + self.medium.queue.remove_arrivals(slot);
        self.medium.stats.datagrams_unreachable += dropped as u64;
        Some(process.machine)
    }

    /// Simulates a process crash on a host that stays up.
    ///
    /// Unlike after [`remove`](Self::remove), each datagram that arrives later immediately causes
    /// an ICMP port unreachable error at its sender ([`Machine::handle_refused`]).
    pub fn kill(&mut self, addr: &M::Addr) -> Option<M> {
        let machine = self.remove(addr)?;
        let slot = self.medium.addresses.slot(addr);
        self.medium.port_closed.set(slot, true);
        Some(machine)
    }

    /// Runs `command` on the machine at `addr`, then sends its datagrams. Returns `None` if there
    /// is no such machine.
    ///
    /// The command receives the time of the machine's own clock. A paused or blocked machine runs
    /// the command too, but sends nothing until the fault ends.
    pub fn with<R>(
        &mut self,
        addr: &M::Addr,
        command: impl FnOnce(&mut M, Instant) -> R,
    ) -> Option<R> {
        self.try_process(addr, |process, cx| {
            let clock = process.clock(cx.now);
            let result = command(&mut process.machine, clock);
            process.flush(cx);
            result
        })
    }

    /// Returns the machine at `addr`, if any.
    #[must_use]
    pub fn machine(&self, addr: &M::Addr) -> Option<&M> {
        self.find(addr).map(|process| &process.machine)
    }

    /// Iterates over all machines in address order, including paused machines.
    pub fn machines(&self) -> impl ExactSizeIterator<Item = (&M::Addr, &M)> {
        self.present.iter().map(|(addr, slot)| {
            let process = self.processes[slot.index()].as_ref();
            (addr, &process.expect("slot is occupied").machine)
        })
    }
}
