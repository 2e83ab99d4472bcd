//! More time for members that respond late, before a confirmation declares them down.

use foca_base::micros;

use crate::detector::probe_state::Confirmation;
use crate::engine::state_machine::{Machine, Types};
use crate::membership::table::Slot;
use crate::{Instant, State};

/// Minimum length of the confirmation of an unsteady member, in tenths of a probe period. Its last
/// retry thus comes five periods after the failed probe began.
const UNSTEADY_TENTHS: u64 = 41;

impl<T: Types> Machine<T> {
    /// Lengthens a confirmation that starts now, if its target has recently survived a silence.
    pub(crate) fn extend_if_unsteady(
        &self,
        now: Instant,
        slot: Slot,
        confirmation: &mut Confirmation<T::I>,
    ) {
        let is_unsteady = self.config.detector.patience && self.members.unsteady.contains(slot);
        if is_unsteady && confirmation.is_new() {
            // In microseconds, because arithmetic on a `Duration` takes much more flash.
            let length = (micros(self.config.probe_period) / 10).saturating_mul(UNSTEADY_TENTHS);
            let length = length.saturating_sub(micros(self.config.pause_tolerance));
            confirmation.silent_until =
                Instant::from_micros(now.as_micros().saturating_add(length));
        }
    }

    /// Gives a member more time if its `Ack` shows that it is slow rather than down.
    #[inline(never)] // Saves flash.
    pub(crate) fn note_late_ack(&mut self, now: Instant, slot: Slot, from: &T::I, number: u32) {
        let confirmation = self.detector.confirmations.find(from);
        let Some(confirmation) = confirmation.filter(|known| known.is_late_ack(number)) else {
            return;
        };
        let is_agreed = confirmation.is_agreed();
        self.members.unsteady.insert(slot);

        // The refutation may be as slow as this `Ack`.
        if is_agreed && self.members[slot].member.state == State::Suspect {
            let end = now + self.members.pace().suspicion;
            self.members.prolong_suspicion(slot, end);
        }
    }
}
