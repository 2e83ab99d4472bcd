//! The probe cycle: direct ping, indirect pings on timeout, and probe completion.

use alloc::vec::Vec;

use crate::config::settings::{Accept, Wire};
use crate::detector::probe_state::{Outstanding, Probe, Stage};
use crate::detector::relay_selection::choose_relays;
use crate::engine::outbox::{Outgoing, SizeLimit};
use crate::engine::state_machine::{Machine, Types};
use crate::engine::timers::Timer;
use crate::log::debug;
use crate::membership::table::Slot;
use crate::{Instant, Message, Status};

impl<T: Types> Machine<T> {
    /// Advances the current probe when its timer fires, and starts the next one once it has ended.
    pub(crate) fn probe_due(&mut self, now: Instant) {
        self.schedule.stop(Timer::Probe);
        match self.detector.probe.as_ref().map(|probe| probe.stage) {
            // The timeout starts when the `Ping` is sent.
            Some(Stage::Unsent) => return,
            Some(Stage::Direct(_)) => return self.start_indirect_probe(now),
            Some(Stage::Indirect { .. }) => self.fail_probe(now),
            Some(Stage::Acked(_)) => {
                #[cfg(feature = "extensions")]
                if let Some(probe) = &self.detector.probe
                    && !probe.has_direct_ack
                {
                    self.last_relayed_probe = Some(probe.ping.target.clone());
                }
                self.detector.end_probe();
                self.detector.on_probe_succeeded();
            }
            None => {}
        }
        self.start_probe(now);
    }

    fn start_probe(&mut self, now: Instant) {
        let Some(slot) = self.next_to_probe(now) else {
            return;
        };
        #[cfg(not(foca_small))]
        self.members.unsteady.on_probe();

        let member = &self.members[slot].member;
        let to = member.id.clone();
        let incarnation = member.incarnation;
        let number = self.draw_probe_number();
        let if_sent = self.config.detector.sent_probes_only;
        self.detector.probe = Some(Probe {
            stage: if if_sent {
                Stage::Unsent
            } else {
                Stage::Direct(now)
            },
            scheduled: Stage::Unsent,
            needs_relay: false,
            #[cfg(feature = "extensions")]
            has_direct_ack: false,
            ping: Outstanding::new(to.clone(), incarnation, number),
            times: self.detector.probe_times(now, &self.config, &self.members),
        });
        let ping = Outgoing::new(to, Message::Ping { number });
        if if_sent {
            // `on_sent` in `transmit.rs` sets the timer. The next probe starts only after that, or
            // after this one is abandoned, so at most one such `Ping` is queued.
            return self.outbox.push_probe(ping);
        }
        self.stats.probes_started += 1;
        self.schedule_probe();
        self.outbox.push(ping, self.config.outbox_max);
    }

    /// Picks the next probe target, alternating between a random member and one of the two members
    /// that follow this node on the ring of address hashes.
    ///
    /// Probing ring successors ensures that every member is probed regularly. Random targets cover
    /// a member whose predecessors on the ring failed along with it.
    fn next_to_probe(&mut self, now: Instant) -> Option<Slot> {
        let which = self.detector.take_turn();
        let is_regular = self.has_anti_entropy()
            && self.config.confirmation_settings().is_some()
            && !self.detector.is_isolated(now, &self.config, &self.members);
        let confirmations = &self.detector.confirmations;
        which
            .filter(|_| is_regular)
            .and_then(|which| {
                self.members
                    .ring_successor(which, |id| !confirmations.contains(id))
            })
            .or_else(|| self.members.next_to_probe(&mut self.random))
    }

    /// Returns a random probe number for matching acks.
    pub(crate) fn draw_probe_number(&mut self) -> u32 {
        // `Wire::Foca2` carries only eight bits of the number.
        let own_wire_only =
            self.config.accept() == Accept::Own && self.config.wire() == Wire::Native;
        self.random.word() & if own_wire_only { u32::MAX } else { 0xff }
    }

    /// Sets the probe timer for the current stage.
    pub(crate) fn schedule_probe(&mut self) {
        let probe = self.detector.probe.as_mut();
        if let Some(due) = probe.and_then(Probe::take_due) {
            self.schedule.set(Timer::Probe, due);
        }
    }

    /// Probes the target through relays after the direct ping has timed out or failed.
    pub(crate) fn start_indirect_probe(&mut self, now: Instant) {
        let Some(mut probe) = self.detector.probe.take() else {
            return;
        };
        let target = &probe.ping.target;
        // One relay is enough if a failure would be confirmed through more relays anyway. This
        // spares slow relays extra load.
        let wanted = if self.can_confirm(target) {
            1
        } else {
            self.config.indirect_probes
        };
        // Use no relays if the target has departed or restarted.
        let relays = match self.members.find_active(target) {
            Some(_) => {
                let random = &mut self.random;
                let proven = self.detector.proven_relay;
                choose_relays(
                    &self.members,
                    random,
                    &probe.ping,
                    proven,
                    &|_| true,
                    wanted,
                )
            }
            None => Vec::new(),
        };
        probe.on_relays_chosen(now, &self.config, &relays);
        self.send_ping_reqs(relays, &probe.ping);
        self.detector.probe = Some(probe);
        self.schedule_probe();
    }

    pub(crate) fn send_ping_reqs(&mut self, relays: Vec<T::I>, ping: &Outstanding<T::I>) {
        for to in relays {
            let message = Message::PingReq {
                target: ping.target.clone(),
                number: ping.number,
            };
            self.send(to, message, SizeLimit::Full);
        }
    }

    /// Ends a probe that got no ack. The probe is inconclusive if it needed relays but no `PingReq`
    /// was sent.
    fn fail_probe(&mut self, now: Instant) {
        let Some(probe) = self.detector.end_probe() else {
            return;
        };
        let ping = probe.ping;
        let needs_relay = probe.needs_relay;
        // If the target has restarted since, the failure says nothing about its new generation.
        let is_active = self.members.find_active(&ping.target).is_some();
        if needs_relay && ping.relays.is_empty() || !is_active {
            self.stats.probes_void += 1;
            return;
        }
        let health_cost = self.detector.on_probe_failed(&self.config, &ping);
        self.on_probe_failure(now, ping, health_cost);
    }

    /// Counts a failed probe and starts confirming it. `health_cost` is the local health penalty
    /// that it incurred.
    pub(crate) fn on_probe_failure(
        &mut self,
        now: Instant,
        ping: Outstanding<T::I>,
        health_cost: u8,
    ) {
        debug!(target = ?ping.target, "probe failed");
        self.stats.probes_failed += 1;
        self.last_probe_failure = Some(ping.target.clone());
        self.confirm(now, ping, health_cost);
    }

    /// Schedules a probe if the node has peers and no probe is running or scheduled.
    pub(crate) fn schedule_idle_probe(&mut self, now: Instant) {
        let is_idle = self.detector.probe.is_none() && !self.schedule.is_set(Timer::Probe);
        if is_idle && self.local.status() == Status::Joined {
            let next = now + self.config.probe_period;
            self.schedule.set(Timer::Probe, next);
        }
    }

    /// Abandons the current probe and the retries of failed ones. Called after an identity change,
    /// because their acks would be addressed to the old identity.
    pub(crate) fn restart_probes(&mut self, now: Instant) {
        self.detector.abandon();
        self.schedule.stop(Timer::Check);
        // Keep an earlier deadline, or peers could postpone the next probe indefinitely.
        let next = now + self.config.probe_period;
        self.schedule.advance_to(Timer::Probe, next);
    }
}
