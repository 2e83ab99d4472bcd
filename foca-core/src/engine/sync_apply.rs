//! Merging of member records received in anti-entropy requests and responses.

use core::time::Duration;

use crate::engine::outbox::Payload;
use crate::engine::state_machine::{Machine, Types};
use crate::membership::reply_limit::COST_HIGH;
use crate::membership::table::Slot;
use crate::membership::update_source::Source;
use crate::wire::accuser::Accuser;
use crate::wire::anti_entropy::FOREVER_SECONDS;
use crate::{Identity, Instant, Member, Message, State};

/// Probe periods that a member has to refute a `Down` learned through anti-entropy.
const PERIODS_TO_REFUTE: u32 = 2;

impl<T: Types> Machine<T> {
    /// Applies the anti-entropy records in the inbox. Returns how many changed local state.
    pub(crate) fn apply_sync_records(&mut self, now: Instant, from: Slot) -> u16 {
        let mut members = core::mem::take(&mut self.inbox.members);
        let mut applied = 0_u16;
        for (number, (member, _)) in members.drain(..).enumerate() {
            let forget_seconds = self.inbox.sync_body.forget_seconds[number];
            let changed = self.apply_sync_record(now, from, member, forget_seconds);
            applied = applied.saturating_add(changed.into());
        }
        self.inbox.members = members;
        applied
    }

    /// Applies one anti-entropy record. Returns whether it changed local state.
    fn apply_sync_record(
        &mut self,
        now: Instant,
        from: Slot,
        mut member: Member<T::I>,
        forget_seconds: u32,
    ) -> bool {
        // An earlier record may have made this node defunct.
        if self.local.has_stopped() {
            return false;
        }
        if member.id.addr() == self.local.id().addr() {
            return self.handle_local_record(now, &member, Source::Reported(Accuser::UNKNOWN));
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
            // After a partition, each side lists the other as down. Downgrade to a suspicion so
            // that a live member can refute it.
            member.state = State::Suspect;
            disputed = Some((member.id.clone(), member.incarnation));
        }
        let forget_after =
            (forget_seconds != FOREVER_SECONDS).then(|| Duration::from_secs(forget_seconds.into()));
        let changed = self.apply(now, member, Source::AntiEntropy { forget_after });
        self.stats.members_compared += u64::from(changed);
        if let Some(disputed) = disputed {
            self.request_refutation(now, from, disputed, changed);
        }
        changed
    }

    /// Notifies a suspect that the peer `from` lists it as down, and shortens its suspicion
    /// timeout.
    ///
    /// Each notification counts against the limit on replies to `from`. Beyond that limit, a
    /// suspect keeps the normal timeout, or an extension by `pause_tolerance` that is already
    /// running, and learns of the suspicion from a later datagram.
    fn request_refutation(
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
        if !is_suspect {
            return;
        }
        // The deadline of an extended suspicion is only that of its next `Ping`.
        let is_extended = self.members.suspicions.is_extended(slot);
        let has_reason = is_new || is_extended || self.members.is_suspected_beyond(slot, end);
        let may_notify = has_reason && self.may_reply(now, from, COST_HIGH);
        if may_notify || !is_extended {
            self.waive_tolerance(slot, end);
        }
        if !may_notify {
            return;
        }
        self.members.end_suspicion_by(slot, end);
        let payload = if self.config.detector.buddy {
            // The suspicion is written first; the other updates help partitions merge.
            Payload::Usual
        } else {
            // An old suspicion may no longer be in the update queue.
            Payload::ReceiverRecord
        };
        self.send_with(id, Message::Gossip, payload);
    }
}
