//! Evidence that probes fail because of packet loss, rather than delay (CHK-13).
//!
//! Both raise the local health score, but they need different remedies. A longer timeout lets a
//! late ack arrive, whereas only another attempt replaces a lost one. As in TCP's Eifel detection
//! (RFC 3522), the ack tells them apart: one for the failed probe itself shows delay, and a prompt
//! one for its retry shows loss.

use crate::Check;

/// Number of lost probes from which loss is evident. One or two also result from a short outage, or
/// from light loss, which the usual number of rounds survives.
const LOST_PROBES_MIN: u8 = 3;

/// Limit of the count of lost probes. The margin above [`LOST_PROBES_MIN`] outlasts a few lucky
/// probes, while the evidence still ends within six healthy ones.
const LOST_PROBES_MAX: u8 = 8;

/// The highest local health score that scales a probe's timeouts under loss. Some backoff must
/// remain, because congestion and collisions cause loss too, and faster probes would feed them.
pub(super) const LOSSY_SCORE_MAX: u8 = 2;

/// Factor by which a confirmation has more rounds under loss. With the presets, that causes fewer
/// false `Down`s at 40 % loss than longer rounds do, in about half their time.
const ROUNDS_FACTOR: u8 = 4;

/// Factor by which a confirmation outlasts the longest recent one that was acked. It covers heavier
/// loss, and bursts. If a share p of the confirmations needs more than n rounds, p³ need over 3n.
const ROUNDS_NEEDED_FACTOR: u8 = 3;

/// Limit of the rounds that are remembered as needed. Three times as many take about as long as the
/// presets' five rounds at the highest score, so the limit keeps loss from being the slower case.
const ROUNDS_NEEDED_MAX: u8 = 13;

/// Number of probes after which one needed round is forgotten. Long confirmations are rare, so each
/// must count for minutes. It divides 256, at which the count of probes wraps.
const PROBES_PER_FORGOTTEN_ROUND: u8 = 32;

/// What recent confirmations have shown about packet loss.
#[derive(Default)]
pub(crate) struct LossEvidence {
    /// Number of failed probes since the last late ack whose retry was acked promptly.
    lost_probes: u8,
    /// The most rounds that a recent confirmation needed to get an ack.
    rounds_needed: u8,
}

impl LossEvidence {
    /// Returns whether enough probes were lost, with no sign of delay since.
    pub(super) const fn is_sufficient(&self) -> bool {
        self.lost_probes >= LOST_PROBES_MIN
    }

    /// Returns the settings that replace the `usual` ones for a confirmation under loss, after it
    /// has started `rounds`.
    pub(crate) fn adapt(&self, usual: Check, rounds: u8) -> Check {
        let needed = self.rounds_needed * ROUNDS_NEEDED_FACTOR;
        // Nearly all confirmations end within the added rounds, so asking every relay there would
        // congest a slow uplink. The usual rounds follow in full, for members that few peers reach.
        let is_added = rounds < usual.rounds.saturating_mul(ROUNDS_FACTOR - 1);
        Check {
            rounds: needed.max(usual.rounds.saturating_mul(ROUNDS_FACTOR)),
            observers: if is_added { 1 } else { usual.observers },
            ..usual
        }
    }

    /// Discards the lost probes, because short timeouts are unsafe as soon as there is any delay.
    pub(super) const fn on_late_ack(&mut self) {
        self.lost_probes = 0;
    }

    /// Records the ack that ended a confirmation after `rounds`. All rounds share a probe number,
    /// so an ack that is not prompt may be a late one for an earlier round, and proves no loss.
    pub(super) fn on_retry_acked(&mut self, rounds: u8, is_prompt: bool) {
        self.lost_probes = LOST_PROBES_MAX.min(self.lost_probes + u8::from(is_prompt));
        self.rounds_needed = self.rounds_needed.max(rounds).min(ROUNDS_NEEDED_MAX);
    }

    /// Records an acked probe that left the local health score at 0.
    pub(super) const fn on_healthy_probe(&mut self) {
        self.lost_probes = self.lost_probes.saturating_sub(1);
    }

    /// Ages the needed rounds. `turn` is the number of earlier probes, modulo 256.
    pub(super) const fn on_probe_started(&mut self, turn: u8) {
        if turn.is_multiple_of(PROBES_PER_FORGOTTEN_ROUND) {
            self.rounds_needed = self.rounds_needed.saturating_sub(1);
        }
    }
}
