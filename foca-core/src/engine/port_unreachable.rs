//! Datagrams that the host at their destination refused: no process listens there.
//!
//! That is no proof. A firewall refuses as well, and a process may restart. So it only ends the wait for an `Ack`, or
//! makes us ask: relays confirm as always, and the suspect can refute.

use crate::detector::probe_state::{NO_PROBE, Outstanding, Stage};
use crate::engine::machine::{Machine, Types};
use crate::engine::timers::Timer;
use crate::membership::reply_limit::COST_HIGH;
use crate::{Instant, Member, State};

impl<T: Types> Machine<T> {
    /// The host at its destination refused a datagram that begins like this.
    pub(crate) fn on_refused(&mut self, now: Instant, quoted: &[u8]) {
        if !self.config.hears_refusals() {
            return;
        }
        let sent = self.detector.sent.as_mut();
        let Some(refused) = sent.and_then(|sent| sent.take(quoted)) else {
            return;
        };
        let target = refused.to;
        let Some(slot) = self.members.find_active(&target) else {
            return;
        };
        if let Some(number) = refused.question {
            if self.detector.confirmations.on_refused(&target, number) {
                return;
            }
            if let Some(probe) = &self.detector.probe
                && probe.ping.is(&target, number)
                && let Stage::Direct(sent) = probe.stage
            {
                let next_probe = sent + probe.times.if_answered;
                return self.end_wait(now, &target, next_probe);
            }
        }
        // Another member confirms it already if it is suspected, or if we were asked about it. One crash must not make all
        // members ask.
        let Member {
            state, incarnation, ..
        } = self.members[slot].member;
        let is_checked = state != State::Alive || self.detector.relayed.is_about(&target);
        let is_asked = is_checked || self.detector.is_asked(&target);
        if !is_asked && self.can_confirm(&target) && self.may_reply(now, slot, COST_HIGH) {
            self.confirm(now, Outstanding::new(target, incarnation, NO_PROBE), 0);
        }
    }

    /// No `Ack` will come from the target of the probe.
    fn end_wait(&mut self, now: Instant, target: &T::I, next_probe: Instant) {
        if !self.can_confirm(target) {
            return self.ask_relays(now);
        }
        if let Some(probe) = self.detector.end_probe() {
            self.schedule.set(Timer::Probe, next_probe);
            // Our own health has no part in it.
            self.on_silent(now, probe.ping, 0);
        }
    }
}
