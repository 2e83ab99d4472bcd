//! The queue of future events: datagram arrivals and timer expiries.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use foca_core::Instant;

use crate::address_table::Slot;
use crate::timers::Timers;

/// A datagram in transit. `from` is `None` if the datagram was injected with `Network::inject`
/// instead of sent by a machine.
pub(crate) struct Datagram {
    pub(crate) from: Option<Slot>,
    pub(crate) to: Slot,
    /// Sequence number among all scheduled datagrams, including duplicates.
    pub(crate) number: u64,
    pub(crate) bytes: Vec<u8>,
}

/// A datagram arrival or timer expiry that is due.
pub(crate) enum Due {
    Arrival(Datagram),
    Timer(Slot),
}

/// Pending events, ordered by time. At equal times, datagram arrivals come first, in the order in
/// which they were scheduled. Timers follow, ordered by their machine's address.
pub(crate) struct EventQueue<A> {
    arrivals: BinaryHeap<Reverse<Arrival>>,
    /// Slab of datagrams in transit. `vacant` lists its free indices.
    in_transit: Vec<Datagram>,
    vacant: Vec<u32>,
    timers: Timers<A>,
    last_sequence: u64,
    /// Pool of empty payload buffers.
    buffers: Vec<Vec<u8>>,
}

/// A heap entry, ordered by arrival time and then by sequence number.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
struct Arrival {
    at: Instant,
    number: u64,
    index: u32,
}

impl<A: Ord + Clone> EventQueue<A> {
    pub(crate) const fn new() -> Self {
        Self {
            arrivals: BinaryHeap::new(),
            in_transit: Vec::new(),
            vacant: Vec::new(),
            timers: Timers::new(),
            last_sequence: 0,
            buffers: Vec::new(),
        }
    }

    /// Copies `bytes` into a pooled buffer and assigns the next sequence number.
    pub(crate) fn datagram(&mut self, from: Option<Slot>, to: Slot, bytes: &[u8]) -> Datagram {
        let mut buffer = self.buffers.pop().unwrap_or_default();
        buffer.extend_from_slice(bytes);
        self.last_sequence += 1;
        Datagram {
            from,
            to,
            number: self.last_sequence,
            bytes: buffer,
        }
    }

    /// Returns a datagram's buffer to the pool.
    pub(crate) fn recycle(&mut self, datagram: Datagram) {
        if self.buffers.len() < BUFFERS_MAX {
            let mut buffer = datagram.bytes;
            buffer.clear();
            self.buffers.push(buffer);
        }
    }

    pub(crate) fn add_arrival(&mut self, at: Instant, datagram: Datagram) {
        let number = datagram.number;
        let index = if let Some(index) = self.vacant.pop() {
            self.in_transit[index as usize] = datagram;
            index
        } else {
            self.in_transit.push(datagram);
            u32::try_from(self.in_transit.len() - 1).expect("fewer than 2^32 datagrams at once")
        };
        self.arrivals.push(Reverse(Arrival { at, number, index }));
    }

    /// Drops all datagrams in transit to `to` and returns how many there were.
    pub(crate) fn remove_arrivals(&mut self, to: Slot) -> usize {
        let before = self.arrivals.len();
        let in_transit = &self.in_transit;
        let vacant = &mut self.vacant;
        self.arrivals.retain(|Reverse(arrival)| {
            let keep = in_transit[arrival.index as usize].to != to;
            if !keep {
                vacant.push(arrival.index);
            }
            keep
        });
        before - self.arrivals.len()
    }

    pub(crate) fn arrivals(&self) -> usize {
        self.arrivals.len()
    }

    /// Sets a machine's wake-up time, or cancels it if `at` is `None`.
    pub(crate) fn set_timer(&mut self, addr: &A, slot: Slot, at: Option<Instant>) {
        self.timers.set(addr, slot, at);
    }

    /// Removes and returns the next event, unless it is later than `until`.
    pub(crate) fn pop(&mut self, until: Instant) -> Option<(Instant, Due)> {
        let arrival = self.arrivals.peek().map(|Reverse(next)| next.at);
        let timer = self.timers.peek();
        match (arrival, timer) {
            (Some(at), timer) if at <= until && timer.is_none_or(|(timer, _)| at <= timer) => {
                let Reverse(Arrival { index, .. }) = self.arrivals.pop()?;
                Some((at, Due::Arrival(self.take(index))))
            }
            (_, Some((at, slot))) if at <= until => {
                self.timers.pop();
                Some((at, Due::Timer(slot)))
            }
            _ => None,
        }
    }

    fn take(&mut self, index: u32) -> Datagram {
        self.vacant.push(index);
        let taken = &mut self.in_transit[index as usize];
        Datagram {
            bytes: std::mem::take(&mut taken.bytes),
            ..*taken
        }
    }
}

/// Maximum number of payload buffers kept for reuse. It is enough for a large burst of datagrams.
const BUFFERS_MAX: usize = 4_096;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address_table::AddressTable;

    const fn at(micros: u64) -> Instant {
        Instant::from_micros(micros)
    }

    /// Builds an address table that assigns slots in the given order.
    fn addresses(addrs: &[u8]) -> AddressTable<u8> {
        let mut addresses = AddressTable::new();
        for addr in addrs {
            addresses.slot(addr);
        }
        addresses
    }

    fn add(queue: &mut EventQueue<u8>, at: Instant, to: Slot, byte: u8) {
        let datagram = queue.datagram(None, to, &[byte]);
        queue.add_arrival(at, datagram);
    }

    fn drain(
        queue: &mut EventQueue<u8>,
        addresses: &AddressTable<u8>,
        until: Instant,
    ) -> Vec<(u64, String)> {
        std::iter::from_fn(|| queue.pop(until))
            .map(|(at, due)| match due {
                Due::Arrival(datagram) => (at.as_micros(), format!("arrival {:?}", datagram.bytes)),
                Due::Timer(slot) => (at.as_micros(), format!("timer {}", addresses.addr(slot))),
            })
            .collect()
    }

    #[test]
    fn events_are_ordered_by_time_then_arrivals_then_timers() {
        let addresses = addresses(&[9, 4, 5]);
        let [nine, four, five] =
            [9, 4, 5].map(|addr| addresses.find(&addr).expect("known address"));
        let mut queue = EventQueue::new();
        queue.set_timer(&9, nine, Some(at(5)));
        queue.set_timer(&4, four, Some(at(5)));
        queue.set_timer(&5, five, Some(at(3)));
        add(&mut queue, at(5), nine, 2);
        add(&mut queue, at(5), nine, 1);
        add(&mut queue, at(4), nine, 3);
        assert_eq!(
            drain(&mut queue, &addresses, at(4)),
            [(3, "timer 5".to_owned()), (4, "arrival [3]".to_owned())]
        );
        let order: Vec<_> = drain(&mut queue, &addresses, at(5))
            .into_iter()
            .map(|(_, due)| due)
            .collect();
        assert_eq!(order, ["arrival [2]", "arrival [1]", "timer 4", "timer 9"]);
    }

    #[test]
    fn reset_timer_does_not_fire_at_old_deadline() {
        let addresses = addresses(&[1, 2, 3, 4]);
        let [one, two, three, four] =
            [1, 2, 3, 4].map(|addr| addresses.find(&addr).expect("known address"));
        let mut queue = EventQueue::new();
        queue.set_timer(&1, one, Some(at(1)));
        queue.set_timer(&1, one, Some(at(7)));
        queue.set_timer(&2, two, Some(at(2)));
        queue.set_timer(&2, two, None);
        add(&mut queue, at(3), three, 0);
        add(&mut queue, at(4), four, 0);
        assert_eq!(queue.remove_arrivals(three), 1);
        assert_eq!(queue.arrivals(), 1);
        assert_eq!(
            drain(&mut queue, &addresses, Instant::MAX),
            [(4, "arrival [0]".to_owned()), (7, "timer 1".to_owned())]
        );
    }
}
