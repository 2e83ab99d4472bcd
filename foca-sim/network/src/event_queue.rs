//! The order of coming events: arrivals of datagrams, and times at which machines wake.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use foca_core::Instant;

use crate::address_table::Slot;
use crate::timers::Alarms;

/// A datagram on its way. An injected one has no sender.
pub(crate) struct Datagram {
    pub(crate) from: Option<Slot>,
    pub(crate) to: Slot,
    /// Its number among all datagrams, copies included.
    pub(crate) number: u64,
    pub(crate) bytes: Vec<u8>,
}

/// The next event.
pub(crate) enum Due {
    Arrival(Datagram),
    Wake(Slot),
}

/// The total order of events: by time, then arrivals before alarms, arrivals in the order in which they were scheduled,
/// alarms by address.
pub(crate) struct Schedule<A> {
    arrivals: BinaryHeap<Reverse<Arrival>>,
    /// The datagrams of the arrivals, and free places.
    on_their_way: Vec<Datagram>,
    vacant: Vec<u32>,
    alarms: Alarms<A>,
    numbered: u64,
    /// Buffers for reuse.
    buffers: Vec<Vec<u8>>,
}

/// Ordered by time, then by number.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
struct Arrival {
    at: Instant,
    number: u64,
    place: u32,
}

impl<A: Ord + Clone> Schedule<A> {
    pub(crate) const fn new() -> Self {
        Self {
            arrivals: BinaryHeap::new(),
            on_their_way: Vec::new(),
            vacant: Vec::new(),
            alarms: Alarms::new(),
            numbered: 0,
            buffers: Vec::new(),
        }
    }

    /// A datagram with a number and a buffer of its own.
    pub(crate) fn datagram(&mut self, from: Option<Slot>, to: Slot, bytes: &[u8]) -> Datagram {
        let mut buffer = self.buffers.pop().unwrap_or_default();
        buffer.extend_from_slice(bytes);
        self.numbered += 1;
        Datagram {
            from,
            to,
            number: self.numbered,
            bytes: buffer,
        }
    }

    /// Takes back the buffer of a datagram.
    pub(crate) fn recycle(&mut self, datagram: Datagram) {
        if self.buffers.len() < BUFFERS_MAX {
            let mut buffer = datagram.bytes;
            buffer.clear();
            self.buffers.push(buffer);
        }
    }

    pub(crate) fn add_arrival(&mut self, at: Instant, datagram: Datagram) {
        let number = datagram.number;
        let place = if let Some(place) = self.vacant.pop() {
            self.on_their_way[place as usize] = datagram;
            place
        } else {
            self.on_their_way.push(datagram);
            u32::try_from(self.on_their_way.len() - 1).expect("fewer than 2^32 datagrams at once")
        };
        self.arrivals.push(Reverse(Arrival { at, number, place }));
    }

    /// Removes the datagrams on their way to `to` and returns their number.
    pub(crate) fn remove_arrivals(&mut self, to: Slot) -> usize {
        let before = self.arrivals.len();
        let (on_their_way, vacant) = (&self.on_their_way, &mut self.vacant);
        self.arrivals.retain(|Reverse(arrival)| {
            let stays = on_their_way[arrival.place as usize].to != to;
            if !stays {
                vacant.push(arrival.place);
            }
            stays
        });
        before - self.arrivals.len()
    }

    pub(crate) fn arrivals(&self) -> usize {
        self.arrivals.len()
    }

    /// Changes when the machine with this address wakes; `None` for never.
    pub(crate) fn set_alarm(&mut self, addr: &A, slot: Slot, at: Option<Instant>) {
        self.alarms.set(addr, slot, at);
    }

    /// Removes and returns the next event, unless it is later than `until`.
    pub(crate) fn pop(&mut self, until: Instant) -> Option<(Instant, Due)> {
        let arrival = self.arrivals.peek().map(|Reverse(next)| next.at);
        let alarm = self.alarms.next();
        match (arrival, alarm) {
            (Some(at), alarm) if at <= until && alarm.is_none_or(|(alarm, _)| at <= alarm) => {
                let Reverse(Arrival { place, .. }) = self.arrivals.pop()?;
                Some((at, Due::Arrival(self.take(place))))
            }
            (_, Some((at, slot))) if at <= until => {
                self.alarms.take_next();
                Some((at, Due::Wake(slot)))
            }
            _ => None,
        }
    }

    fn take(&mut self, place: u32) -> Datagram {
        self.vacant.push(place);
        let taken = &mut self.on_their_way[place as usize];
        Datagram {
            bytes: std::mem::take(&mut taken.bytes),
            ..*taken
        }
    }
}

/// Buffers kept for reuse: as many as a large burst needs.
const BUFFERS_MAX: usize = 4_096;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address_table::Addresses;

    const fn at(micros: u64) -> Instant {
        Instant::from_micros(micros)
    }

    /// Slots for these addresses, in this order.
    fn addresses(addrs: &[u8]) -> Addresses<u8> {
        let mut addresses = Addresses::new();
        for addr in addrs {
            addresses.slot(addr);
        }
        addresses
    }

    fn add(schedule: &mut Schedule<u8>, at: Instant, to: Slot, byte: u8) {
        let datagram = schedule.datagram(None, to, &[byte]);
        schedule.add_arrival(at, datagram);
    }

    fn drain(
        schedule: &mut Schedule<u8>,
        addresses: &Addresses<u8>,
        until: Instant,
    ) -> Vec<(u64, String)> {
        std::iter::from_fn(|| schedule.pop(until))
            .map(|(at, due)| match due {
                Due::Arrival(datagram) => (at.as_micros(), format!("arrival {:?}", datagram.bytes)),
                Due::Wake(slot) => (at.as_micros(), format!("alarm {}", addresses.addr(slot))),
            })
            .collect()
    }

    #[test]
    fn schedule_orders_time_arrivals_alarms() {
        let addresses = addresses(&[9, 4, 5]);
        let [nine, four, five] = [9, 4, 5].map(|addr| addresses.find(&addr).expect("it is there"));
        let mut schedule = Schedule::new();
        schedule.set_alarm(&9, nine, Some(at(5)));
        schedule.set_alarm(&4, four, Some(at(5)));
        schedule.set_alarm(&5, five, Some(at(3)));
        add(&mut schedule, at(5), nine, 2);
        add(&mut schedule, at(5), nine, 1);
        add(&mut schedule, at(4), nine, 3);
        assert_eq!(
            drain(&mut schedule, &addresses, at(4)),
            [(3, "alarm 5".to_owned()), (4, "arrival [3]".to_owned())]
        );
        let order: Vec<_> = drain(&mut schedule, &addresses, at(5))
            .into_iter()
            .map(|(_, due)| due)
            .collect();
        assert_eq!(order, ["arrival [2]", "arrival [1]", "alarm 4", "alarm 9"]);
    }

    #[test]
    fn moved_alarm_does_not_fire_at_its_old_time() {
        let addresses = addresses(&[1, 2, 3, 4]);
        let [one, two, three, four] =
            [1, 2, 3, 4].map(|addr| addresses.find(&addr).expect("it is there"));
        let mut schedule = Schedule::new();
        schedule.set_alarm(&1, one, Some(at(1)));
        schedule.set_alarm(&1, one, Some(at(7)));
        schedule.set_alarm(&2, two, Some(at(2)));
        schedule.set_alarm(&2, two, None);
        add(&mut schedule, at(3), three, 0);
        add(&mut schedule, at(4), four, 0);
        assert_eq!(schedule.remove_arrivals(three), 1);
        assert_eq!(schedule.arrivals(), 1);
        assert_eq!(
            drain(&mut schedule, &addresses, Instant::MAX),
            [(4, "arrival [0]".to_owned()), (7, "alarm 1".to_owned())]
        );
    }
}
