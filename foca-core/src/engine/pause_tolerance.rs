//! Extension of suspicions by `pause_tolerance`.
//!
//! A paused process is silent, while a crashed one on a live host causes ICMP port unreachable
//! errors. So a suspicion that times out is extended, unless there is more evidence than silence.
//! Nothing about this is on the wire: peers learn of that evidence from the resulting `Down`.

use foca_base::micros;

use crate::engine::outbox::SizeLimit;
use crate::engine::state_machine::{Machine, Types};
use crate::membership::suspicion::Tolerance;
use crate::membership::table::Slot;
use crate::{Instant, Message};

/// Number of `Ping`s that a suspect gets during the last probe period of its extension. Their acks
/// replace a refutation that this node has missed, for example because it was paused too.
const FINAL_PINGS: u32 = 3;

impl<T: Types> Machine<T> {
    /// Starts or continues the extension of a suspicion whose deadline has passed. Returns `false`
    /// if the suspect is to be declared down instead.
    pub(crate) fn extend_suspicion(&mut self, now: Instant, slot: Slot) -> bool {
        let Some(tolerance) = self.config.tolerated_pause() else {
            return false;
        };

        let period = self.config.probe_period;
        let final_interval = tolerance.min(period) / FINAL_PINGS;
        let (pings_left, wait) = match self.members.suspicions.tolerance(slot) {
            Tolerance::Unused { is_local } => {
                // Suspects get little other traffic, so the first accuser pings once per period.
                // Otherwise a process that is killed during its pause would cause no ICMP error.
                let before_final = tolerance - final_interval * FINAL_PINGS;
                let periods = micros(before_final) / micros(period);
                let early_pings =
                    u32::from(is_local) * u32::from(u16::try_from(periods).unwrap_or(u16::MAX));
                (
                    early_pings + FINAL_PINGS,
                    before_final.saturating_sub(period * early_pings),
                )
            }
            Tolerance::Running { pings_left: 0 } | Tolerance::Waived => return false,
            Tolerance::Running { pings_left } => {
                let suspect = self.members[slot].member.id.clone();
                let number = self.draw_probe_number();
                self.send(suspect, Message::Ping { number }, SizeLimit::Full);
                let is_final = pings_left <= FINAL_PINGS;
                (
                    pings_left - 1,
                    if is_final { final_interval } else { period },
                )
            }
        };

        self.members
            .suspicions
            .set_tolerance(slot, Tolerance::Running { pings_left });
        self.members.prolong_suspicion(slot, now + wait);
        true
    }

    /// Denies a suspect the extension, and ends one that is running at `end`. Does nothing if the
    /// member in `slot` is not suspected.
    pub(crate) fn waive_tolerance(&mut self, slot: Slot, end: Instant) {
        if self.config.tolerated_pause().is_none() {
            return;
        }
        let was_running = self.members.suspicions.is_extended(slot);
        self.members
            .suspicions
            .set_tolerance(slot, Tolerance::Waived);
        if was_running {
            self.members.end_suspicion_by(slot, end);
        }
    }
}
