//! Rounds of gossip: at a regular pace, sooner for urgent updates, and none while there is nothing to send.

use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::{Outgoing, Payload};
use crate::engine::timers::Timer;
use crate::{Broadcasts, Instant, Message, State, Status};

impl<T: Types> Machine<T> {
    /// Sets the next regular round.
    pub(crate) fn schedule_gossip(&mut self, at: Instant) {
        self.gossip.pacer.next_round = at;
        self.schedule.set(Timer::Gossip, at);
    }

    pub(crate) fn gossip_due(&mut self, now: Instant) {
        let has_left = self.local.status() == Status::Left;
        if has_left && self.continue_leave(now) {
            return;
        }
        let is_worth_a_round = self.is_worth_a_round();
        if is_worth_a_round {
            let allowed = self.gossip.updates_allowed_at(now, &self.config);
            if allowed > now {
                self.stats.gossip_postponed += 1;
                self.schedule_gossip(allowed);
                return;
            }
        }
        let every = match self.members.pace().gossip {
            // Without gossip a goodbye has no other way.
            None if has_left => self.config.probe_period,
            None => return self.schedule.stop(Timer::Gossip),
            Some(every) => every,
        };
        self.schedule_gossip(now + every);
        if !is_worth_a_round {
            return self.schedule.stop(Timer::Gossip);
        }
        let task = self.config.periodic_gossip;
        let wanted = task.map_or(self.config.indirect_probes, |task| task.members);
        self.gossip_to(now, wanted);
    }

    /// Starts the rounds again if there is something to send. They stay in phase, so that those of a cluster stay spread
    /// out.
    pub(crate) fn resume_gossip(&mut self, now: Instant) {
        if self.local.status() != Status::Joined
            || self.schedule.is_set(Timer::Gossip)
            || !self.is_worth_a_round()
        {
            return;
        }
        if let Some(every) = self.members.pace().gossip {
            let next = self.gossip.pacer.next_round.next_in_step(every, now);
            self.schedule_gossip(next);
        }
    }

    /// Whether there is enough to send for a round of gossip.
    ///
    /// Updates for which nobody waits are piggybacked on other datagrams, and anti-entropy finds members that miss them.
    /// Without either, and for a goodbye, gossip is all there is.
    fn is_worth_a_round(&self) -> bool {
        let may_piggyback = self.compares_views()
            && self.config.gossip_burst_bytes_per_second.is_some()
            // Where refutations are counted, all members have to hear of each.
            && self.config.damping().is_none()
            && self.local.status() != Status::Left;
        let updates = self.members.updates();
        let has_updates = match may_piggyback {
            true => updates.are_pressing(self.members.pace()),
            false => !updates.is_empty(),
        };
        has_updates || !self.gossip.broadcasts.is_empty()
    }

    /// Sends updates to so many random members.
    fn gossip_to(&mut self, now: Instant, wanted: usize) {
        let down = self.count_down_among(wanted);
        let table = self.members.table();
        for slot in table.draw_active(&mut self.random).take(wanted - down) {
            let to = table[slot].member.id.clone();
            let gossip = Outgoing::new(to, Message::Gossip);
            self.outbox.push(gossip, self.config.outbox_max);
        }
        for to in self.draw_inactive(now, State::Down, down) {
            self.send_with(to, Message::Gossip, Payload::Usual);
        }
    }

    /// How many of so many random members are down, if those are drawn as well (`detector.talks_to_the_down`).
    fn count_down_among(&mut self, wanted: usize) -> usize {
        let table = self.members.table();
        let (active, inactive) = (table.active_len() as u32, table.inactive_len() as u32);
        if !self.config.talks_to_the_down() || inactive == 0 {
            return 0;
        }
        let mut is_down = || self.random.below(active + inactive) >= active;
        // More do not fit into the outbox.
        let most = wanted.min(self.config.outbox_max);
        (0..most).filter(|_| is_down()).count()
    }

    /// Sends updates to a few random members at once.
    pub(crate) fn gossip_now(&mut self, now: Instant) {
        self.gossip_to(now, self.config.indirect_probes);
    }

    /// Passes urgent updates on at once, as far as `gossip_burst_bytes_per_second` allows. If every member does so, an
    /// update is everywhere after as many flights as it would take rounds.
    pub(crate) fn gossip_if_urgent(&mut self, now: Instant) {
        let may_hurry = self.members.take_urgent()
            && self.config.gossip_burst_bytes_per_second.is_some()
            && self.schedule.is_set(Timer::Gossip)
            && self.gossip.pacer.may_hurry(now)
            && self.gossip.updates_allowed_at(now, &self.config) <= now;
        if may_hurry {
            self.gossip_now(now);
        }
    }

    /// One datagram could not hold all updates: the next round comes as soon as the burst rate allows.
    pub(crate) fn hasten_gossip(&mut self) {
        let can_burst = self.config.gossip_burst_bytes_per_second.is_some();
        if can_burst && self.schedule.is_set(Timer::Gossip) && !self.notices.are_pending() {
            let at = self.gossip.pacer.early_round();
            self.schedule.set(Timer::Gossip, at);
        }
    }

    /// Queues a custom broadcast. Returns `false` if a queued one replaces it.
    pub(crate) fn queue_broadcast(
        &mut self,
        broadcast: &[u8],
        key: <T::B as Broadcasts<T::I>>::Key,
    ) -> bool {
        let sends = self.members.pace().transmissions;
        let broadcasts_max = self.config.broadcasts_max;
        self.gossip
            .broadcasts
            .push(broadcast, key, sends, broadcasts_max)
    }
}
