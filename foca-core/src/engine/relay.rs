//! Relaying of indirect probes for peers.
//!
//! A relay that gets no ack sends a `Nack` before the requester's probe ends. This lets the
//! requester distinguish a failed target from an unreachable relay (Lifeguard, section IV-A).

use core::time::Duration;

use crate::config::settings::Wire;
use crate::config::size_scaling::scale;
use crate::detector::relayed_probes::RelayedProbe;
use crate::engine::state_machine::{Machine, Types};
use crate::membership::reply_limit::COST_LOW;
use crate::membership::table::Slot;
use crate::{Identity, Instant, Message};

impl<T: Types> Machine<T> {
    /// Handles a `PingReq` of `request_bytes` from the member in `slot` by pinging `target`.
    pub(crate) fn relay_probe(
        &mut self,
        now: Instant,
        slot: Slot,
        (requester, target, number): (T::I, T::I, u32),
        request_bytes: usize,
    ) {
        let limit = self.reply_size(slot, request_bytes);
        let message = Message::IndirectPing {
            origin: requester.clone(),
            number,
        };
        let is_sent = self.find_contact(&target).is_some()
            && self.reply(now, slot, target.clone(), message, limit);
        if let Some(wait) = self.nack_wait(now).filter(|_| is_sent) {
            let probe = RelayedProbe {
                requester,
                target,
                number,
                due: now + wait,
                request_bytes,
            };
            let relays_max = self.config.relays_max;
            if !self.detector.relayed.insert(probe, relays_max) {
                self.stats.relays_forgotten += 1;
            }
        }
    }

    /// Forwards an ack from `target`, the member in `slot`, to the `requester` of the indirect
    /// probe.
    pub(crate) fn relay_ack(
        &mut self,
        now: Instant,
        slot: Slot,
        (requester, target, number): (T::I, T::I, u32),
        datagram_bytes: usize,
    ) {
        self.detector.relayed.remove(&requester, &target, number);
        if let Some(to) = self.find_contact(&requester) {
            let limit = self.reply_size(to, datagram_bytes);
            let message = Message::ForwardedAck {
                origin: target,
                number,
            };
            self.reply(now, slot, requester, message, limit);
        }
    }

    /// Sends a `Nack` to the requester of a relayed probe that has timed out.
    pub(crate) fn nack_due(&mut self, now: Instant) {
        let Some(probe) = self.detector.relayed.pop_due(now) else {
            return;
        };
        let Some(slot) = self.members.find_active(&probe.requester) else {
            return;
        };
        if self.config.wire() == Wire::Native && self.may_reply(now, slot, COST_LOW) {
            let message = Message::Nack {
                origin: probe.target,
                number: probe.number,
            };
            let limit = self.reply_size(slot, probe.request_bytes);
            self.stats.nacks_sent += 1;
            self.send(probe.requester, message, limit);
        }
    }

    /// Returns how long a relay waits before sending a `Nack`, or `None` if nacks are disabled.
    fn nack_wait(&self, now: Instant) -> Option<Duration> {
        let percent = self.config.nack_percent()?;
        let times = self.detector.probe_times(now, &self.config, &self.members);
        Some(scale(times.rtt, percent.into(), 100))
    }

    /// Returns the slot of the active member at this address. Relaying is limited to active
    /// members, so that peers cannot direct traffic at arbitrary hosts.
    fn find_contact(&mut self, id: &T::I) -> Option<Slot> {
        let table = self.members.table();
        let slot = table
            .find(id.addr())
            .filter(|slot| table[*slot].member.state.is_active());
        self.stats.relays_refused += u64::from(slot.is_none());
        slot
    }
}
