//! The transmission medium, which drops, delays or duplicates each datagram and keeps the counters.

use std::collections::BTreeMap;
use std::hash::Hash;

use foca_core::Instant;

use crate::access_link::Interface;
use crate::address_table::{AddressTable, PerSlot, Slot};
use crate::burst_loss::PathStates;
use crate::event_queue::{Datagram, EventQueue};
use crate::link::{Delivery, Link};
use crate::partition::Cuts;
use crate::random::{Dice, Random};
use crate::stats::Stats;
use crate::trace_hash::TraceHash;

type PartitionFn<A> = Box<dyn Fn(&A, &A) -> bool>;
type Tap<A> = Box<dyn FnMut(Instant, &A, &A, &[u8])>;

pub(crate) struct Medium<A> {
    pub(crate) addresses: AddressTable<A>,
    pub(crate) link: Link,
    pub(crate) links: BTreeMap<(u16, u16), Link>,
    pub(crate) places: PerSlot<u16>,
    pub(crate) interfaces: PerSlot<Interface>,
    /// Addresses of killed processes, whose hosts respond with ICMP port unreachable.
    pub(crate) port_closed: PerSlot<bool>,
    /// Bandwidth that each datagram uses in addition to its payload.
    pub(crate) header_bytes: usize,
    pub(crate) cuts: Cuts,
    pub(crate) partition: Option<PartitionFn<A>>,
    pub(crate) tap: Option<Tap<A>>,
    pub(crate) queue: EventQueue<A>,
    pub(crate) stats: Stats,
    pub(crate) trace: TraceHash,
    paths: PathStates,
    random: Random,
}

/// The reason why a datagram was dropped in transit.
enum DropReason {
    Congested,
    Blocked,
    Expired,
    Lost,
}

impl<A: Ord + Clone + Hash> Medium<A> {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            addresses: AddressTable::new(),
            link: Link::default(),
            links: BTreeMap::new(),
            places: PerSlot::new(),
            interfaces: PerSlot::new(),
            port_closed: PerSlot::new(),
            header_bytes: 0,
            cuts: Cuts::new(),
            partition: None,
            tap: None,
            queue: EventQueue::new(),
            stats: Stats::default(),
            trace: TraceHash::new(),
            paths: PathStates::new(seed),
            random: Random::new(seed),
        }
    }

    /// Counts an outbound datagram and schedules its arrival unless it is dropped.
    pub(crate) fn send(&mut self, now: Instant, from: Slot, to: &A, bytes: &[u8]) {
        let to = self.addresses.slot(to);
        self.stats.datagrams_sent += 1;
        self.stats.bytes_sent += bytes.len() as u64;
        self.trace.sent(now, from, to, bytes);
        if let Some(tap) = &mut self.tap {
            tap(
                now,
                self.addresses.addr(from),
                self.addresses.addr(to),
                bytes,
            );
        }
        // Always draw, so that a partition does not change the latency of other datagrams.
        let dice = self.random.dice();
        match self.route(now, from, to, bytes.len() + self.header_bytes, dice) {
            Ok((departure, Delivery::Once(latency))) => {
                self.schedule_arrival(departure + latency, from, to, bytes);
            }
            Ok((departure, Delivery::Twice(first, second))) => {
                self.stats.datagrams_duplicated += 1;
                self.schedule_arrival(departure + first, from, to, bytes);
                self.schedule_arrival(departure + second, from, to, bytes);
            }
            Ok((_, Delivery::Lost)) | Err(DropReason::Lost) => self.stats.datagrams_lost += 1,
            Err(DropReason::Congested) => self.stats.datagrams_congested += 1,
            Err(DropReason::Blocked) => self.stats.datagrams_blocked += 1,
            Err(DropReason::Expired) => self.stats.datagrams_expired += 1,
        }
    }

    /// Records the delivery of a datagram in the counters and the trace hash.
    pub(crate) fn delivered(&mut self, now: Instant, datagram: &Datagram) {
        self.stats.datagrams_delivered += 1;
        self.trace.delivered(now, datagram);
    }

    /// Sets a machine's wake-up time, or cancels it if `at` is `None`.
    pub(crate) fn set_timer(&mut self, slot: Slot, at: Option<Instant>) {
        let addr = self.addresses.addr(slot);
        self.queue.set_timer(addr, slot, at);
    }

    /// Applies the send queue, partitions, TTL and loss to a datagram. Returns its departure time
    /// and how the link delivers it, or the reason why it was dropped.
    fn route(
        &mut self,
        now: Instant,
        from: Slot,
        to: Slot,
        bytes: usize,
        dice: Dice,
    ) -> Result<(Instant, Delivery), DropReason> {
        // The send queue comes first because a datagram dropped later has still used bandwidth.
        let mut departure = now;
        let mut ttl = DEFAULT_TTL;
        let mut access_dice = dice.aside(ACCESS_STREAM);
        if let Some(interface) = self.interfaces.get_mut(from) {
            departure = interface.enqueue(now, bytes).ok_or(DropReason::Congested)?;
            ttl = interface.access.ttl;
            if access_dice.happens(interface.access.loss_out_per_million) {
                return Err(DropReason::Lost);
            }
        }

        if self.is_blocked(from, to) {
            return Err(DropReason::Blocked);
        }
        let link = self.link_between(from, to);
        if link.hops >= ttl {
            return Err(DropReason::Expired);
        }

        let fate = link.draw(dice);
        let bursts = link.bursts;
        if let Some(bursts) = bursts
            && self.paths.is_bad(now, from, to, bursts)
            && dice.aside(BURST_STREAM).happens(bursts.loss_per_million)
        {
            return Err(DropReason::Lost);
        }
        if let Some(interface) = self.interfaces.get(to)
            && access_dice.happens(interface.access.loss_in_per_million)
        {
            return Err(DropReason::Lost);
        }

        Ok((departure, fate))
    }

    /// Returns the sender that receives an ICMP port unreachable error for this datagram, if any.
    pub(crate) fn icmp_recipient(&self, datagram: &Datagram) -> Option<Slot> {
        let from = datagram.from?;
        let port_closed = self
            .port_closed
            .get(datagram.to)
            .copied()
            .unwrap_or_default();
        (port_closed && !self.is_blocked(datagram.to, from)).then_some(from)
    }

    fn is_blocked(&self, from: Slot, to: Slot) -> bool {
        let addr = |slot| self.addresses.addr(slot);
        let partition = self.partition.as_ref();
        self.cuts.blocks(from, to) || partition.is_some_and(|blocks| blocks(addr(from), addr(to)))
    }

    fn link_between(&self, from: Slot, to: Slot) -> &Link {
        if self.links.is_empty() {
            return &self.link;
        }
        let place = |slot| self.places.get(slot).copied().unwrap_or_default();
        self.links
            .get(&(place(from), place(to)))
            .unwrap_or(&self.link)
    }

    fn schedule_arrival(&mut self, at: Instant, from: Slot, to: Slot, bytes: &[u8]) {
        let datagram = self.queue.datagram(Some(from), to, bytes);
        self.queue.add_arrival(at, datagram);
    }
}

/// TTL used by machines without a configured access link.
const DEFAULT_TTL: u8 = 64;
const ACCESS_STREAM: u64 = 3;
const BURST_STREAM: u64 = 4;
