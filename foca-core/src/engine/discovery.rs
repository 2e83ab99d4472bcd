//! Peer discovery and rejoining through periodic `Announce` messages.

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::settings::Periodic;
use crate::engine::outbox::SizeLimit;
use crate::engine::state_machine::{Machine, Types};
use crate::engine::timers::Timer;
use crate::membership::table::{DRAWS_EXTRA_MAX, Slot};
use crate::{Identity, Instant, Message, State};

impl<T: Types> Machine<T> {
    /// Queues a join request. `proof` is the token from the peer's `Challenge`, or 0.
    pub(crate) fn announce_to(&mut self, now: Instant, to: T::I, proof: u32) -> bool {
        let nonce = self.addressing.token(now, to.addr());
        self.send(to, Message::Announce { nonce, proof }, SizeLimit::Full)
    }

    /// Tries to rejoin through departed members while no peer is active.
    pub(crate) fn rejoin_due(&mut self, now: Instant) {
        self.schedule_rejoin(now);
        let wanted = self.config.indirect_probes;
        if !self.reconnect(now, State::Down, wanted) {
            // A member that left may have restarted, or its leave may have been forged.
            self.reconnect(now, State::Left, wanted);
        }
    }

    pub(crate) fn schedule_rejoin(&mut self, now: Instant) {
        // Add jitter within the second half of the backoff, so that members do not synchronize.
        let half = self.gossip.discovery.next_rejoin_backoff(&self.config) / 2;
        let at = now + half + self.random.within(half);
        // Half of the minimum backoff can round to zero.
        let at = at.max(now + Duration::from_micros(1));
        self.schedule.set(Timer::Lonely, at);
    }

    /// Announces to down members, in case they have recovered.
    pub(crate) fn announce_to_down_due(&mut self, now: Instant) {
        let Some(task) = self.config.periodic_announce_to_down else {
            return self.schedule.stop(Timer::AnnounceToDown);
        };
        self.schedule.set(Timer::AnnounceToDown, now + task.every);
        self.reconnect(now, State::Down, task.members);
    }

    /// Announces to up to `wanted` departed members in `state`, preferring recent departures.
    /// Returns whether there was any.
    fn reconnect(&mut self, now: Instant, state: State, wanted: usize) -> bool {
        let mut chosen = Vec::new();
        while chosen.len() < wanted
            && let Some(slot) = self.draw_recent(now, state, &chosen)
        {
            chosen.push(slot);
            self.announce_to(now, self.members[slot].member.id.clone(), 0);
        }
        !chosen.is_empty()
    }

    /// Returns the member that departed last, in a random sample of those in `state` that are
    /// neither `chosen` nor suppressed by flap damping.
    fn draw_recent(&mut self, now: Instant, state: State, chosen: &[Slot]) -> Option<Slot> {
        let table = self.members.table();
        let departed = table.inactive_len() as u32;
        let discovery = &mut self.gossip.discovery;
        let mut left = discovery.next_sample_len(departed, &mut self.random);
        let mut latest = None;
        let mut latest_expiry = Instant::ZERO;
        // Iterator adapters would take more flash.
        for slot in table.draw_inactive(&mut self.random) {
            if table[slot].member.state != state
                || self.members.is_suppressed(now, slot)
                || chosen.contains(&slot)
            {
                continue;
            }
            // The tombstone that expires last is the newest.
            let expiry = self.members.expires_at(slot).unwrap_or(Instant::ZERO);
            if expiry >= latest_expiry {
                latest = Some(slot);
                latest_expiry = expiry;
            }
            left -= 1;
            if left == 0 {
                break;
            }
        }
        latest
    }

    /// Returns the settings for periodically asking peers for more members, or `None` if that is
    /// disabled or anti-entropy makes it redundant.
    pub(crate) fn announce_task(&self) -> Option<Periodic> {
        self.config
            .periodic_announce
            .filter(|_| !self.has_anti_entropy())
    }

    pub(crate) fn announce_due(&mut self, now: Instant) {
        let Some(task) = self.announce_task() else {
            return self.schedule.stop(Timer::Announce);
        };
        let pause = self.gossip.discovery.retry_interval(task);
        self.schedule.set(Timer::Announce, now + pause);
        let table = self.members.table();
        let drawn = table.draw_active(&mut self.random).take(task.members);
        let targets: Vec<T::I> = drawn.map(|slot| table[slot].member.id.clone()).collect();
        for to in targets {
            self.announce_to(now, to, 0);
        }
    }

    /// Adjusts the interval between requests for more members, after a peer has sent a list
    /// (`Feed`) of `listed` members, of which `learned` were new.
    pub(crate) fn on_feed(&mut self, now: Instant, listed: usize, learned: usize) {
        let Some(task) = self.announce_task() else {
            return;
        };
        let known = self.members.table().active_len();
        let discovery = &mut self.gossip.discovery;
        if let Some(pause) = discovery.on_feed(&self.config, task, listed, learned, known) {
            let at = now + self.random.around(pause);
            self.schedule.advance_to(Timer::Announce, at);
        }
    }

    /// Picks up to `wanted` random departed members in `state`, skipping those suppressed by flap
    /// damping.
    pub(crate) fn draw_inactive(&mut self, now: Instant, state: State, wanted: usize) -> Vec<T::I> {
        let members = &self.members;
        let table = members.table();
        table
            .draw_inactive(&mut self.random)
            .take(wanted.saturating_add(DRAWS_EXTRA_MAX))
            .filter(|slot| !members.is_suppressed(now, *slot))
            .map(|slot| &table[slot].member)
            .filter(|member| member.state == state)
            .take(wanted)
            .map(|member| member.id.clone())
            .collect()
    }
}
