//! Applies what another member lists in a comparison of views, as its question or as its answer.

use core::time::Duration;

use crate::engine::machine::{Machine, Types};
use crate::engine::outbox::Payload;
use crate::membership::reply_limit::COST_HIGH;
use crate::membership::table::Slot;
use crate::membership::update_source::Source;
use crate::wire::accuser::Accuser;
use crate::wire::anti_entropy::FOR_EVER_SECONDS;
use crate::{Identity, Instant, Member, Message, State};

/// Probe periods in which a member can refute a `Down` that a comparison brought up.
const PERIODS_TO_REFUTE: u32 = 2;

impl<T: Types> Machine<T> {
    /// Applies the statements of a comparison. Returns how many changed something.
    pub(crate) fn apply_compared(&mut self, now: Instant, from: Slot) -> u16 {
        let mut members = core::mem::take(&mut self.inbox.members);
        let mut applied = 0_u16;
        for (number, (member, _)) in members.drain(..).enumerate() {
            let forget_seconds = self.inbox.comparison.forget_seconds[number];
            let changed = self.apply_found(now, from, member, forget_seconds);
            applied = applied.saturating_add(changed.into());
        }
        self.inbox.members = members;
        applied
    }

    /// Applies a statement that a comparison brought up. Returns whether it changed something.
    fn apply_found(
        &mut self,
        now: Instant,
        from: Slot,
        mut member: Member<T::I>,
        forget_seconds: u32,
    ) -> bool {
        // The statement before may have ended us.
        if self.local.has_stopped() {
            return false;
        }
        if member.id.addr() == self.local.id().addr() {
            return self.on_record_of_us(now, &member, Source::Reported(Accuser::UNKNOWN));
        }
        if !member.state.is_active() && forget_seconds == 0 {
            return false;
        }
        let mut disputed = None;
        if member.state == State::Down
            && let Some(slot) = self.members.find_active(&member.id)
        {
            if self.may_be_suppressed_elsewhere(now, slot) {
                return false;
            }
            // After a partition both halves list each other as down. A living member has to be able to refute that.
            member.state = State::Suspect;
            disputed = Some((member.id.clone(), member.incarnation));
        }
        let forget_after = (forget_seconds != FOR_EVER_SECONDS)
            .then(|| Duration::from_secs(forget_seconds.into()));
        let changed = self.apply(now, member, Source::Compared { forget_after });
        self.stats.members_compared += u64::from(changed);
        if let Some(disputed) = disputed {
            self.ask_to_refute(now, from, disputed, changed);
        }
        changed
    }

    /// Another member says that a suspect of ours is down: the suspect learns of it now, and has less time to refute.
    ///
    /// The reply limit of the other member bounds how many suspects are told at once. The rest learn of it with the next
    /// datagram that they get, and have the usual time.
    fn ask_to_refute(
        &mut self,
        now: Instant,
        from: Slot,
        (id, incarnation): (T::I, u32),
        is_new: bool,
    ) {
        let Some(slot) = self.members.table().find(id.addr()) else {
            return;
        };
        let known = &self.members[slot].member;
        let is_suspect = known.state == State::Suspect && known.incarnation == incarnation;
        let end = now + self.config.probe_period.saturating_mul(PERIODS_TO_REFUTE);
        let has_reason = is_suspect && (is_new || self.members.is_suspected_beyond(slot, end));
        if !has_reason || !self.may_reply(now, from, COST_HIGH) {
            return;
        }
        self.members.end_suspicion_by(slot, end);
        let payload = match self.config.detector.buddy {
            // The suspicion comes first. The other updates help two halves to merge.
            true => Payload::Usual,
            // An old suspicion may not be among the updates any more.
            false => Payload::ReceiverRecord,
        };
        self.send_with(id, Message::Gossip, payload);
    }
}
