//! Handling of ICMP port unreachable errors.
//!
//! Such an error does not prove a failure, because a firewall may send it or the peer may be
//! restarting. It only ends the wait for an `Ack` or starts probing through relays. The relays must
//! still time out too, and the suspect can still refute.

use crate::detector::probe_state::{NO_PROBE, Outstanding, Stage};
use crate::engine::state_machine::{Machine, Types};
use crate::engine::timers::Timer;
use crate::membership::reply_limit::COST_HIGH;
use crate::{Instant, Member, State};

impl<T: Types> Machine<T> {
    /// Handles an ICMP port unreachable error for the datagram that starts with `quoted`.
    pub(crate) fn on_port_unreachable(&mut self, now: Instant, quoted: &[u8]) {
        if !self.config.uses_port_unreachable() {
            return;
        }
        let sent = self.detector.sent.as_mut();
        let Some(datagram) = sent.and_then(|sent| sent.take(quoted)) else {
            return;
        };
        let target = datagram.to;
        let Some(slot) = self.members.find_active(&target) else {
            return;
        };

        // No process listens there, so this is not a pause to be tolerated.
        self.waive_tolerance(slot, now);
        self.detector.on_port_unreachable(&target);

        // If the datagram was a ping that we are waiting on, no ack will come.
        if let Some(number) = datagram.ping_number {
            if let Some(known) = self.detector.confirmations.find_by_number(&target, number) {
                known.on_port_unreachable();
                return;
            }
            if let Some(probe) = &self.detector.probe
                && probe.ping.is(&target, number)
                && let Stage::Direct(sent) = probe.stage
            {
                let next_probe = sent + probe.times.if_acked;
                return self.end_wait(now, &target, next_probe);
            }
        }

        // If the target is suspected, or we are relaying a probe to it, a peer is already
        // confirming it. One crash must not make every member start a confirmation.
        let Member {
            state, incarnation, ..
        } = self.members[slot].member;
        let is_checked = state != State::Alive || self.detector.relayed.has_target(&target);
        let is_pending = is_checked || self.detector.is_probing(&target);
        if !is_pending && self.can_confirm(&target) && self.may_reply(now, slot, COST_HIGH) {
            let mut failed = Outstanding::new(target, incarnation, NO_PROBE);
            failed.is_port_closed = true;
            self.confirm(now, failed, 0);
        }
    }

    /// Stops waiting for the current probe's direct `Ack`, because the target's port is
    /// unreachable.
    fn end_wait(&mut self, now: Instant, target: &T::I, next_probe: Instant) {
        if !self.can_confirm(target) {
            return self.start_indirect_probe(now);
        }
        if let Some(probe) = self.detector.end_probe() {
            self.schedule.set(Timer::Probe, next_probe);
            // An ICMP error carries no local health penalty.
            self.on_probe_failure(now, probe.ping, 0);
        }
    }
}
