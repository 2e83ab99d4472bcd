//! Network topology: links, locations and partitions.

use super::Network;
use crate::access_link::{Access, Interface};
use crate::link::Link;
use crate::machine::Machine;

impl<M: Machine> Network<M> {
    /// Sets the default link for datagrams sent from now on. Links set with
    /// [`set_link_between`](Self::set_link_between) take precedence.
    ///
    /// # Panics
    ///
    /// Panics if the latency range is empty.
    pub fn set_link(&mut self, link: Link) {
        link.assert_valid();
        self.medium.link = link;
    }

    /// Sets the link from location `from` to location `to`, which may be the same location. It
    /// applies to datagrams sent after this call. The reverse direction is set separately.
    ///
    /// # Panics
    ///
    /// Panics if the latency range is empty.
    pub fn set_link_between(&mut self, from: u16, to: u16, link: Link) {
        link.assert_valid();
        self.medium.links.insert((from, to), link);
    }

    /// Assigns an address to a location, such as a data centre. The default location is 0.
    ///
    /// The setting belongs to the address, whether or not a machine is running there.
    #[doc(alias("set_location", "set_zone"))]
    pub fn set_place(&mut self, addr: &M::Addr, place: u16) {
        let slot = self.medium.addresses.slot(addr);
        self.medium.places.set(slot, place);
    }

    /// Sets the access link of an address. Queued datagrams keep their departure times.
    ///
    /// The setting belongs to the address, whether or not a machine is running there.
    pub fn set_access(&mut self, addr: &M::Addr, access: Access) {
        let slot = self.medium.addresses.slot(addr);
        let interfaces = &mut self.medium.interfaces;
        match interfaces.get_mut(slot) {
            Some(interface) => interface.set(access),
            None => interfaces.set(slot, Interface::new(access)),
        }
    }

    /// Partitions the network, replacing any earlier partition. A datagram sent after this call is
    /// dropped if `blocks(from, to)` returns `true`. The predicate may be asymmetric. Datagrams
    /// already in transit still arrive.
    pub fn partition(&mut self, blocks: impl Fn(&M::Addr, &M::Addr) -> bool + 'static) {
        self.medium.partition = Some(Box::new(blocks));
    }

    /// Adds a one-way partition (a cut) that drops datagrams from any address in `from` to any
    /// address in `to`. Earlier cuts and any partition set with `partition` stay in effect.
    /// Datagrams already in transit still arrive.
    #[doc(alias("partition_one_way"))]
    pub fn cut(&mut self, from: &[M::Addr], to: &[M::Addr]) {
        let addresses = &mut self.medium.addresses;
        let [from, to] = [from, to]
            .map(|side| -> Vec<_> { side.iter().map(|addr| addresses.slot(addr)).collect() });
        self.medium.cuts.add(from, to);
    }

    /// Removes all partitions, whether they were set with `partition` or `cut`.
    pub fn heal(&mut self) {
        self.medium.partition = None;
        self.medium.cuts.heal();
    }

    /// Delivers a datagram to the machine at `to` immediately, bypassing all links.
    ///
    /// If the machine is paused, blocked or slow, the datagram waits in its socket buffer. If there
    /// is no machine, it is counted as unreachable.
    pub fn inject(&mut self, to: &M::Addr, datagram: &[u8]) {
        let slot = self.medium.addresses.slot(to);
        self.medium.stats.datagrams_injected += 1;
        self.medium.trace.injected(self.now, slot, datagram);
        let datagram = self.medium.queue.datagram(None, slot, datagram);
        self.arrive(datagram);
    }
}
