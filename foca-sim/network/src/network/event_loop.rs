//! The event loop that advances virtual time.

use std::time::Duration;

use foca_core::Instant;

use super::Network;
use crate::event_queue::{Datagram, Due};
use crate::machine::Machine;
use crate::process::Process;

impl<M: Machine> Network<M> {
    /// Returns the current virtual time.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// Runs the simulation for `duration`.
    pub fn run_for(&mut self, duration: Duration) {
        self.run_until(self.now + duration);
    }

    /// Runs the simulation up to and including `deadline`. Does nothing if that is in the past.
    pub fn run_until(&mut self, deadline: Instant) {
        let _never = self.run_until_condition(deadline, |_| false);
    }

    /// Runs the simulation until `condition` holds or `deadline` is reached, and returns whether
    /// the condition holds.
    ///
    /// The condition is checked at the start and after each event. The clock stops at the event
    /// that made it true.
    #[must_use]
    pub fn run_until_condition(
        &mut self,
        deadline: Instant,
        mut condition: impl FnMut(&Self) -> bool,
    ) -> bool {
        loop {
            if condition(self) {
                return true;
            }
            if !self.step(deadline) {
                self.now = self.now.max(deadline);
                return false;
            }
        }
    }

    /// Handles the next event. Returns `false` if there is none up to `until`.
    fn step(&mut self, until: Instant) -> bool {
        let medium = &mut self.medium;
        let Some((at, due)) = medium.queue.pop(until) else {
            return false;
        };
        debug_assert!(at >= self.now, "event is in the past");
        self.now = at;
        self.medium.stats.events += 1;
        match due {
            Due::Arrival(datagram) => self.arrive(datagram),
            Due::Timer(slot) => {
                let woken = self.try_slot(slot, Process::wake);
                debug_assert!(woken.is_some(), "timer fired for a removed machine");
            }
        }
        true
    }

    pub(super) fn arrive(&mut self, datagram: Datagram) {
        let to = datagram.to;
        if self.processes.get(to.index()).is_some_and(Option::is_some) {
            self.try_slot(to, |process, cx| process.arrive(datagram, cx));
        } else {
            self.medium.stats.datagrams_unreachable += 1;
            if let Some(from) = self.medium.icmp_recipient(&datagram) {
                self.try_slot(from, |process, cx| process.handle_refused(&datagram, cx));
            }
            self.medium.queue.recycle(datagram);
        }
    }
}
