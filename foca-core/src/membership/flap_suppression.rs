//! Application of flap damping to the member table. Does nothing unless `detector.damping` is set.

use core::time::Duration;

use crate::log::info;
use crate::membership::members::Members;
use crate::membership::precedence::Order;
use crate::membership::table::Slot;
use crate::membership::update_source::{Context, Source};
use crate::{Codec, Identity, Instant, Member, State};

impl<I: Identity> Members<I> {
    /// Returns whether flap damping currently suppresses the member in `slot`.
    pub(crate) fn is_suppressed(&self, now: Instant, slot: Slot) -> bool {
        self.was_suppressed(now, slot, Duration::ZERO)
    }

    /// Returns whether flap damping suppresses the member in `slot`, or did so less than `within`
    /// ago. In the second case peers may still be suppressing it.
    pub(crate) fn was_suppressed(&self, now: Instant, slot: Slot, within: Duration) -> bool {
        let damping = self.damping.as_ref().filter(|_| !cfg!(foca_small));
        damping.is_some_and(|damping| damping.was_suppressed(now, slot, within))
    }

    /// Returns whether an update that would revive a member must be ignored because of flap
    /// damping.
    ///
    /// The update's higher incarnation is still stored. Our `Down` record then overrides the record
    /// of peers that list the member as alive, so they suspect it and count its refutations too.
    pub(super) fn suppresses<C: Codec<I>>(
        &mut self,
        context: &Context<'_, C>,
        slot: Slot,
        update: &Member<I>,
    ) -> bool {
        if !self.is_suppressed(context.now, slot) {
            return false;
        }
        let known = &self.table[slot].member;
        if update.id.generation() != known.id.generation() {
            return false;
        }
        if let Some(damping) = &mut self.damping {
            damping.ignored += 1;
        }
        if update.incarnation > known.incarnation
            && let Some(record) = self.table.get_mut(slot)
        {
            record.member.incarnation = update.incarnation;
            self.index_member(context.codec, slot);
        }
        true
    }

    /// Counts a refutation for flap damping if a record change raised the member's incarnation. A
    /// member that has refuted too often is declared down and suppressed.
    pub(super) fn damp<C: Codec<I>>(
        &mut self,
        context: &Context<'_, C>,
        slot: Slot,
        was: &Member<I>,
        source: Source,
    ) {
        let now = context.now;
        let config = context.config;
        let Some(settings) = config.damping() else {
            return;
        };
        let damping = self.damping.get_or_insert_default();
        let member = &self.table[slot].member;
        if member.id.generation() != was.id.generation() || member.state == State::Left {
            return damping.forget(slot);
        }

        let has_refuted = member.incarnation > was.incarnation
            && !matches!(source, Source::Restored)
            && Order::for_identity(config, &member.id) == Order::Greater;
        let burst = config.probe_period;
        let active = self.table.active_len();
        if !has_refuted || !damping.on_refutation(now, slot, settings, burst, active) {
            return;
        }

        info!(?member, "damped");
        if member.state.is_active() {
            let down = Member {
                state: State::Down,
                ..member.clone()
            };
            self.replace(context, slot, down, Source::Detected);
        }

        // The tombstone's lifetime starts when the suppression ends.
        if let Some(after) = config.forget_after {
            let end = now + settings.out;
            self.deadlines.set_memory(slot, end + after);
        }
    }

    pub(super) fn lift_suppressions(&mut self) {
        if let Some(damping) = self.damping.as_mut().filter(|_| !cfg!(foca_small)) {
            damping.lift();
        }
    }
}
