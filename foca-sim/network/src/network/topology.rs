//! The space between machines: links, places, cuts.

use super::Network;
use crate::access_link::{Access, Door};
use crate::link::Link;
use crate::machine::Machine;

impl<M: Machine> Network<M> {
    /// Changes the link for everything sent from here on, where no other is set for a pair of
    /// places.
    ///
    /// # Panics
    ///
    /// If the range of latencies is empty.
    pub fn set_link(&mut self, link: Link) {
        link.expect_valid();
        self.medium.link = link;
    }

    /// Changes the link for everything sent from here on from machines in one place to those in
    /// another, or the same. The way back is another pair.
    ///
    /// # Panics
    ///
    /// If the range of latencies is empty.
    pub fn set_link_between(&mut self, from: u16, to: u16, link: Link) {
        link.expect_valid();
        self.medium.links.insert((from, to), link);
    }

    /// Sets the place of an address, such as a data centre. All addresses start in place 0. A machine is not needed,
    /// and the place outlives it.
    pub fn set_place(&mut self, addr: &M::Addr, place: u16) {
        let slot = self.medium.addresses.slot(addr);
        self.medium.places.set(slot, place);
    }

    /// Changes the access of an address. A machine is not needed, and the access outlives it. Datagrams in the send
    /// queue leave as planned.
    pub fn set_access(&mut self, addr: &M::Addr, access: Access) {
        let slot = self.medium.addresses.slot(addr);
        let doors = &mut self.medium.doors;
        match doors.get_mut(slot) {
            Some(door) => door.set(access),
            None => doors.set(slot, Door::new(access)),
        }
    }

    /// Blocks datagrams sent from now on wherever `blocks(from, to)` holds, which may differ by direction. Those on
    /// their way still arrive. Replaces an earlier partition.
    pub fn partition(&mut self, blocks: impl Fn(&M::Addr, &M::Addr) -> bool + 'static) {
        self.medium.partition = Some(Box::new(blocks));
    }

    /// Blocks datagrams sent from now on from any of the first addresses to any of the second; the other direction
    /// needs another cut. Those on their way still arrive. Adds to earlier cuts and to the partition.
    pub fn cut(&mut self, from: &[M::Addr], to: &[M::Addr]) {
        let addresses = &mut self.medium.addresses;
        let [from, to] = [from, to]
            .map(|side| -> Vec<_> { side.iter().map(|addr| addresses.slot(addr)).collect() });
        self.medium.cuts.add(from, to);
    }

    /// Ends the partition and all cuts.
    pub fn heal(&mut self) {
        self.medium.partition = None;
        self.medium.cuts.heal();
    }

    /// Hands a datagram from outside to a machine at once, without a link.
    ///
    /// It waits in the socket buffer of a machine that is paused, blocked or slow. Without a machine it counts as
    /// unreachable.
    pub fn inject(&mut self, to: &M::Addr, datagram: &[u8]) {
        let slot = self.medium.addresses.slot(to);
        self.medium.stats.datagrams_injected += 1;
        self.medium.trace.injected(self.now, slot, datagram);
        let datagram = self.medium.schedule.datagram(None, slot, datagram);
        self.arrive(datagram);
    }
}
