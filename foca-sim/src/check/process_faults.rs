//! Overlapping pause, block and slowdown faults on a process.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{Machine, Network};

/// How a fault affects a process.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Stop {
    /// The process does not run at all.
    Paused,
    /// Timers keep running, but the process can neither receive nor send.
    Blocked,
    /// Handling each datagram takes this long.
    Slow(Duration),
}

/// Active process faults, by fault index. Each ends independently of the others.
pub(crate) struct Stops<A = u16>(BTreeMap<usize, (A, Stop)>);

impl<A> Default for Stops<A> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<A: Copy + Eq> Stops<A> {
    pub(crate) fn is_paused(&self, addr: A) -> bool {
        self.0.values().any(|stop| *stop == (addr, Stop::Paused))
    }

    /// Drops the faults of a process that has exited.
    pub(crate) fn clear(&mut self, addr: A) {
        self.0.retain(|_, (stopped, _)| *stopped != addr);
    }

    pub(crate) fn begin(
        &mut self,
        network: &mut Network<impl Machine<Addr = A>>,
        fault: usize,
        addr: A,
        stop: Stop,
    ) {
        self.0.insert(fault, (addr, stop));
        self.apply(network, addr);
    }

    pub(crate) fn end(&mut self, network: &mut Network<impl Machine<Addr = A>>, fault: usize) {
        if let Some((addr, _)) = self.0.remove(&fault) {
            self.apply(network, addr);
        }
    }

    /// Applies the combined effect of all active faults to the process at `addr`, if any.
    fn apply(&self, network: &mut Network<impl Machine<Addr = A>>, addr: A) {
        if network.machine(&addr).is_none() {
            return;
        }
        let here = || self.0.values().filter(|(at, _)| *at == addr);
        let is = |wanted: Stop| here().any(|(_, stop)| *stop == wanted);
        let per_datagram = here().filter_map(|(_, stop)| match stop {
            Stop::Slow(per_datagram) => Some(*per_datagram),
            Stop::Paused | Stop::Blocked => None,
        });
        // Resume last, so that a process that is still blocked or slow does not read early.
        network.slow(&addr, per_datagram.max().unwrap_or_default());
        match is(Stop::Blocked) {
            true => network.block(&addr),
            false => network.unblock(&addr),
        }
        match is(Stop::Paused) {
            true => network.pause(&addr),
            false => network.resume(&addr),
        }
    }
}
