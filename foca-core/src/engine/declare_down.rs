//! Expiry of suspicions and tombstones.

use crate::engine::outbox::SizeLimit;
use crate::engine::state_machine::{Machine, Types};
use crate::engine::timers::Timer;
use crate::membership::table::Slot;
use crate::membership::update_source::Source;
use crate::{Instant, Member, Message, State, Status};

impl<T: Types> Machine<T> {
    /// Handles the earliest per-member deadline: declares a suspect down or removes a tombstone.
    pub(crate) fn member_due(&mut self, now: Instant) {
        let Some((_, slot)) = self.members.next_deadline() else {
            return;
        };
        let no_down_before = self
            .detector
            .no_down_before(now, &self.config, &self.members);
        match self.members[slot].member.state {
            State::Suspect if now < no_down_before => {
                self.members.prolong_suspicion(slot, no_down_before);
            }
            State::Suspect => {
                if !self.extend_suspicion(now, slot) {
                    self.declare_down(now, slot);
                }
            }
            State::Down | State::Left if self.local.status() == Status::Alone => {
                // Tombstones are our only rejoin targets, so keep them until a peer is active.
                let next_rejoin = self.schedule.at(Timer::Lonely);
                self.members.retain_until(slot, next_rejoin);
            }
            State::Down | State::Left => self.members.forget(&self.addressing.codec, slot),
            State::Alive => self.members.clear_deadline(slot),
        }
    }

    /// Declares a suspect down after its suspicion timeout.
    fn declare_down(&mut self, now: Instant, slot: Slot) {
        let record = &self.members[slot];
        let is_ours = record.is_ours;
        let down = Member {
            state: State::Down,
            ..record.member.clone()
        };
        let id = down.id.clone();
        self.apply(now, down, Source::Detected);
        // Notify the member only if no peer suspected it too, to avoid duplicate notifications.
        if self.config.tell_the_down && is_ours {
            self.send(id, Message::TurnUndead { echo: 0 }, SizeLimit::Full);
        }
    }
}
