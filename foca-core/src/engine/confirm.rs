//! Confirms a failed probe with relays before anybody hears of a suspicion. Settings, counters and [`Timer::Check`] call
//! that a check.
//!
//! One lost probe says little: the network may have lost it, and the target or we may be slow. If several relays get no
//! answer either, the target is probably down. One answer to any of them ends the matter. So a crash is known within
//! seconds at any cluster size, and a slow member finds no relay that agrees with it.

use core::time::Duration;

use crate::config::confirmation::Check;
use crate::detector::probe_state::{Confirmation, Next, Outstanding};
use crate::detector::relay_selection::choose_relays;
use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::Outgoing;
use crate::engine::timers::Timer;
use crate::log::debug;
use crate::membership::table::Slot;
use crate::membership::update_source::Source;
use crate::{Identity, Instant, Member, Message, State};

impl<T: Types> Machine<T> {
    /// Whether a failed probe of `target` is being confirmed, or could be.
    pub(crate) fn can_confirm(&self, target: &T::I) -> bool {
        let confirmations = &self.detector.confirmations;
        let has_room = confirmations.0.len() < self.config.checks_max;
        self.config.confirmation_settings().is_some()
            && (has_room || confirmations.contains(target))
    }

    /// Begins to confirm a failed probe, which took so much from our local health. The target is suspected at once if that
    /// cannot be confirmed.
    pub(crate) fn confirm(&mut self, now: Instant, failed: Outstanding<T::I>, health_cost: u8) {
        if !self.can_confirm(&failed.target) {
            self.stats.checks_refused += u64::from(self.config.confirmation_settings().is_some());
            return self.suspect(now, &failed);
        }
        if let Some(known) = self.detector.confirmations.find(&failed.target) {
            known.health_cost = known.health_cost.saturating_add(health_cost);
            return;
        }
        self.stats.checks_started += 1;
        let number = self.draw_probe_number();
        let confirmation = Confirmation::new(now, failed, number, health_cost);
        self.detector.confirmations.0.push(confirmation);
        self.schedule.set(Timer::Check, now);
    }

    /// The next round of a confirmation is due.
    pub(crate) fn confirmation_due(&mut self, now: Instant) {
        self.schedule.stop(Timer::Check);
        let Some(check) = self.config.confirmation_settings() else {
            return self.detector.confirmations.0.clear();
        };
        // Each at most once: at `Instant::MAX` the next round would always be due.
        for _ in 0..self.detector.confirmations.0.len() {
            let Some(mut confirmation) = self.detector.confirmations.take_due(now) else {
                break;
            };
            if self.run_round(now, check, &mut confirmation) {
                self.detector.confirmations.0.push(confirmation);
            }
        }
        if let Some(next) = self.detector.confirmations.next_round() {
            self.schedule.set(Timer::Check, next);
        }
    }

    /// Does the next round. Returns whether another one follows.
    fn run_round(&mut self, now: Instant, check: Check, it: &mut Confirmation<T::I>) -> bool {
        let Some(slot) = self.find_silent(it) else {
            return false;
        };
        let pause = self.round_pause(now, check, slot);
        if self.outbox.holds_ping(&it.ping.target, it.ping.number) {
            // A socket that takes nothing accuses nobody, and must not pile up questions.
            it.next_round = now + pause;
            return true;
        }
        let relays = self.count_relays(&it.ping);
        loop {
            match it.next(now, check, pause, relays) {
                Next::Ask => {
                    self.ask_again(check, it);
                    return true;
                }
                // The loop goes on: the suspect is asked again.
                Next::SuspectUntil(end) => {
                    self.stats.checks_agreed += 1;
                    self.detector.give_back_health(it);
                    self.suspect(now, &it.ping);
                    // Then `member_due` declares it down.
                    self.members.end_suspicion_by(slot, end);
                }
                Next::Suspect => {
                    self.suspect(now, &it.ping);
                    return false;
                }
                Next::End => return false,
            }
        }
    }

    /// Time between two rounds.
    fn round_pause(&mut self, now: Instant, check: Check, slot: Slot) -> Duration {
        // The failed probe cost our local health one. That alone is no reason to be slow.
        let times = u32::from(self.detector.health.0).max(1);
        let period = self.config.probe_period;
        let pause = period.saturating_mul(times) / check.rounds_per_period.into();
        let patience = self.members.patience_factor(now, &self.config, slot);
        pause.saturating_mul(patience).max(Duration::from_micros(1))
    }

    /// Where the target is, if we have heard nothing newer of it than the failed probe.
    fn find_silent(&mut self, it: &mut Confirmation<T::I>) -> Option<Slot> {
        let slot = self.members.table().find(it.ping.target.addr())?;
        let known = &self.members[slot].member;
        if known.id != it.ping.target {
            return None;
        }
        if known.state == State::Down && !it.is_agreed() {
            self.detector.give_back_health(it);
        }
        (known.state.is_active() && known.incarnation <= it.ping.incarnation).then_some(slot)
    }

    /// How many members could agree: those that are alive and did not fail a probe themselves.
    fn count_relays(&self, ping: &Outstanding<T::I>) -> usize {
        let table = self.members.table();
        let is_alive = |ping: &&Outstanding<T::I>| {
            let slot = table.find(ping.target.addr());
            slot.is_some_and(|slot| table[slot].member.state == State::Alive)
        };
        let others = self.detector.confirmations.0.iter().map(|it| &it.ping);
        let silent = others.chain([ping]);
        let alive = self.members.alive_len();
        alive.saturating_sub(silent.filter(is_alive).count())
    }

    /// Suspects a member that did not answer.
    fn suspect(&mut self, now: Instant, ping: &Outstanding<T::I>) {
        debug!(target = ?ping.target, agree = ping.nacks.len(), "suspected");
        let suspect = Member {
            id: ping.target.clone(),
            incarnation: ping.incarnation,
            state: State::Suspect,
        };
        self.apply(now, suspect, Source::Detected);
    }

    /// Asks the target, and relays about it.
    fn ask_again(&mut self, check: Check, it: &Confirmation<T::I>) {
        let (pings, observers) = it.questions(check);
        for _ in 0..pings {
            let number = it.ping.number;
            let ping = Outgoing::new(it.ping.target.clone(), Message::Ping { number });
            self.outbox.push_front(ping, self.config.outbox_max);
        }
        let confirmations = &self.detector.confirmations;
        let relays = choose_relays(
            &self.members,
            &mut self.random,
            &it.ping,
            &|id| !confirmations.contains(id),
            observers,
        );
        self.send_ping_reqs(relays, &it.ping);
    }
}
