//! The search for members: asks active ones for more, and looks for those that are down.

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::settings::Periodic;
use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::SizeLimit;
use crate::engine::timers::Timer;
use crate::membership::table::DRAWS_EXTRA_MAX;
use crate::{Identity, Instant, Message, State};

impl<T: Types> Machine<T> {
    /// Asks `to` to take us in. `proof` is the token of its `Challenge`, or 0.
    pub(crate) fn announce_to(&mut self, now: Instant, to: T::I, proof: u32) -> bool {
        let nonce = self.addressing.token(now, to.addr());
        self.send(to, Message::Announce { nonce, proof }, SizeLimit::Full)
    }

    /// The next search while no active member is known.
    pub(crate) fn search_due(&mut self, now: Instant) {
        self.schedule_search(now);
        let wanted = self.config.indirect_probes;
        let mut sought = self.draw_inactive(now, State::Down, wanted);
        if sought.is_empty() {
            // A member that left may be back, or may never have sent the goodbye that we heard.
            sought = self.draw_inactive(now, State::Left, wanted);
        }
        for to in sought {
            self.announce_to(now, to, 0);
        }
    }

    pub(crate) fn schedule_search(&mut self, now: Instant) {
        // In the second half of the pause, so that members do not move in step.
        let half = self.gossip.discovery.next_alone_pause(&self.config) / 2;
        let at = now + half + self.random.within(half);
        // Half of the shortest pause rounds to nothing.
        let at = at.max(now + Duration::from_micros(1));
        self.schedule.set(Timer::Lonely, at);
    }

    /// Looks for members that returned after they were declared down.
    pub(crate) fn announce_to_down_due(&mut self, now: Instant) {
        let Some(task) = self.config.periodic_announce_to_down else {
            return self.schedule.stop(Timer::AnnounceToDown);
        };
        self.schedule.set(Timer::AnnounceToDown, now + task.every);
        for to in self.draw_inactive(now, State::Down, task.members) {
            self.announce_to(now, to, 0);
        }
    }

    /// The task that asks active members for more. Where views are compared, that finds all members.
    pub(crate) fn announce_task(&self) -> Option<Periodic> {
        self.config
            .periodic_announce
            .filter(|_| !self.compares_views())
    }

    pub(crate) fn announce_due(&mut self, now: Instant) {
        let Some(task) = self.announce_task() else {
            return self.schedule.stop(Timer::Announce);
        };
        let pause = self.gossip.discovery.pause_without_answer(task);
        self.schedule.set(Timer::Announce, now + pause);
        let table = self.members.table();
        let drawn = table.draw_active(&mut self.random).take(task.members);
        let asked: Vec<T::I> = drawn.map(|slot| table[slot].member.id.clone()).collect();
        for to in asked {
            self.announce_to(now, to, 0);
        }
    }

    /// A `Feed` listed so many members, of which so many were new.
    pub(crate) fn on_feed(&mut self, now: Instant, listed: usize, learnt: usize) {
        let Some(task) = self.announce_task() else {
            return;
        };
        let known = self.members.table().active_len();
        let discovery = &mut self.gossip.discovery;
        if let Some(pause) = discovery.on_feed(&self.config, task, (listed, learnt, known)) {
            let at = now + self.random.around(pause);
            self.schedule.hasten(Timer::Announce, at);
        }
    }

    /// Random members in this state, not active and not suppressed.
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
