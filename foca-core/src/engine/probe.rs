//! Probes one member after the other: sends the `Ping`, asks relays if no `Ack` comes, and ends the probe.

use alloc::vec::Vec;

use crate::config::settings::{Accept, Wire};
use crate::detector::probe_state::{Outstanding, Probe, Stage};
use crate::detector::relay_selection::choose_relays;
use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::{Outgoing, SizeLimit};
use crate::engine::timers::Timer;
use crate::log::debug;
use crate::membership::table::Slot;
use crate::{Instant, Message, Status};

impl<T: Types> Machine<T> {
    /// The next stage of the probe is due.
    pub(crate) fn probe_due(&mut self, now: Instant) {
        self.schedule.stop(Timer::Probe);
        match self.detector.probe.as_ref().map(|probe| probe.stage) {
            // The clock starts when the `Ping` leaves.
            Some(Stage::Unsent) => return,
            Some(Stage::Direct(_)) => return self.ask_relays(now),
            Some(Stage::Indirect { .. }) => self.fail_probe(now),
            Some(Stage::Answered(_)) => {
                self.detector.end_probe();
                self.detector.on_probe_succeeded();
            }
            None => {}
        }
        self.begin_probe(now);
    }

    fn begin_probe(&mut self, now: Instant) {
        let Some(slot) = self.next_to_probe(now) else {
            return;
        };
        let member = &self.members[slot].member;
        let (to, incarnation) = (member.id.clone(), member.incarnation);
        let number = self.draw_probe_number();
        let if_sent = self.config.detector.sent_probes_only;
        self.detector.probe = Some(Probe {
            stage: match if_sent {
                true => Stage::Unsent,
                false => Stage::Direct(now),
            },
            scheduled: Stage::Unsent,
            needs_relay: false,
            ping: Outstanding::new(to.clone(), incarnation, number),
            times: self.detector.probe_times(now, &self.config, &self.members),
        });
        let ping = Outgoing::new(to, Message::Ping { number });
        if if_sent {
            // The deadline is set when it leaves (`on_sent` in `transmit.rs`). The next probe begins after that or when it
            // was given up, so there is never more than one.
            return self.outbox.push_probe(ping);
        }
        self.stats.probes_started += 1;
        self.schedule_probe();
        self.outbox.push(ping, self.config.outbox_max);
    }

    /// Every second time one of two neighbours, so that chance leaves nobody without a visitor for long. Otherwise a random
    /// member: both regular visitors of a member may have failed with it.
    fn next_to_probe(&mut self, now: Instant) -> Option<Slot> {
        let which = self.detector.take_turn();
        let is_regular = self.compares_views()
            && self.config.confirmation_settings().is_some()
            && !self.detector.is_isolated(now, &self.config, &self.members);
        let confirmations = &self.detector.confirmations;
        which
            .filter(|_| is_regular)
            .and_then(|which| {
                self.members
                    .neighbour(which, |it| !confirmations.contains(it))
            })
            .or_else(|| self.members.next_to_probe(&mut self.random))
    }

    /// A random number, which the answers repeat.
    pub(crate) fn draw_probe_number(&mut self) -> u32 {
        // An answer on the wire of the published crate has room for eight bits.
        let own_wire_only =
            self.config.accept() == Accept::Own && self.config.wire() == Wire::Native;
        self.random.word() & if own_wire_only { u32::MAX } else { 0xff }
    }

    /// Sets the deadline of the stage that the probe has reached.
    pub(crate) fn schedule_probe(&mut self) {
        let probe = self.detector.probe.as_mut();
        if let Some(due) = probe.and_then(Probe::take_due) {
            self.schedule.set(Timer::Probe, due);
        }
    }

    /// No `Ack` came in time, or none can come: relays may reach the target.
    pub(crate) fn ask_relays(&mut self, now: Instant) {
        let Some(mut probe) = self.detector.probe.take() else {
            return;
        };
        let target = &probe.ping.target;
        // One is enough where more relays confirm a failed probe: every request makes a slow relay slower.
        let wanted = match self.can_confirm(target) {
            true => 1,
            false => self.config.indirect_probes,
        };
        // None if the target is not active any more, or has another identity.
        let relays = match self.members.find_active(target) {
            Some(_) => {
                let random = &mut self.random;
                choose_relays(&self.members, random, &probe.ping, &|_| true, wanted)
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

    /// The probe ended without an answer. That says nothing if relays were needed and none was asked.
    fn fail_probe(&mut self, now: Instant) {
        let Some(probe) = self.detector.end_probe() else {
            return;
        };
        let (ping, needs_relay) = (probe.ping, probe.needs_relay);
        // A later generation of the target is another process.
        let is_active = self.members.find_active(&ping.target).is_some();
        if needs_relay && ping.relays.is_empty() || !is_active {
            self.stats.probes_void += 1;
            return;
        }
        let health_cost = self.detector.on_probe_failed(&self.config, &ping);
        self.on_silent(now, ping, health_cost);
    }

    /// A probe failed, which took so much from our local health.
    pub(crate) fn on_silent(&mut self, now: Instant, ping: Outstanding<T::I>, health_cost: u8) {
        debug!(target = ?ping.target, "no answer");
        self.stats.probes_failed += 1;
        self.silent = Some(ping.target.clone());
        self.confirm(now, ping, health_cost);
    }

    /// Makes sure that a next probe is due while there are members to probe.
    pub(crate) fn schedule_idle_probe(&mut self, now: Instant) {
        let is_idle = self.detector.probe.is_none() && !self.schedule.is_set(Timer::Probe);
        if is_idle && self.local.status() == Status::Joined {
            let next = now + self.config.probe_period;
            self.schedule.set(Timer::Probe, next);
        }
    }

    /// Gives up the probe and all confirmations: the answers are for the identity that we had.
    pub(crate) fn restart_probes(&mut self, now: Instant) {
        self.detector.abandon();
        self.schedule.stop(Timer::Check);
        // An earlier deadline stays, or others could put off the next probe again and again.
        let next = now + self.config.probe_period;
        self.schedule.hasten(Timer::Probe, next);
    }
}
