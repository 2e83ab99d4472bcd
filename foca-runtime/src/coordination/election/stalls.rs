//! Detection of a node that keeps stalling, and so should not lead.
//!
//! Peers give a member more time once it has refuted a suspicion (CHK-11), so they would never
//! replace it. Members that all stall together have no better candidate, so it steps down only if a
//! refuted suspicion shows that peers kept running. That may be about any member, because a node
//! that stalls together with its ring neighbours is seldom probed. A suspicion alone shows nothing,
//! because its subject may have crashed.

use std::time::Duration;

use foca_core::{Config, Instant};

/// Probe periods for which a stall is remembered. Peers give extra time for about as long.
const MEMORY_PERIODS: u32 = 600;

#[derive(Default)]
pub(crate) struct Stalls {
    /// The end of the latest stall.
    resumed_at: Option<Instant>,
    /// Whether that stall is a reason to step down, and no refutation has arrived since.
    awaits_refutation: bool,
    /// Whether the node has stepped down in this series of stalls. If the lead comes back, no other
    /// candidate is better, and each further handover would only lose jobs.
    has_stepped_down: bool,
}

impl Stalls {
    pub(crate) fn on_stall(&mut self, now: Instant, length: Duration, config: &Config) {
        let Some(previous) = self.resumed_at.replace(now) else {
            return;
        };
        let ran_for = now.duration_since(previous + length);

        let is_series = ran_for <= config.probe_period.saturating_mul(MEMORY_PERIODS);
        self.has_stepped_down &= is_series;

        // Each stall restarts the handover delay, so this node would block the election.
        let is_starved = ran_for <= config.handover_delay.saturating_mul(5) / 4;
        self.awaits_refutation = is_starved || (is_series && !self.has_stepped_down);
    }

    /// Handles a refutation by any member. Returns whether this node should step down.
    pub(crate) fn on_refutation(&mut self, now: Instant, config: &Config) -> bool {
        // Peers that have just resumed too need longer than this to suspect a running member.
        let is_recent = |at| now <= at + config.probe_period;
        let steps_down =
            std::mem::take(&mut self.awaits_refutation) && self.resumed_at.is_some_and(is_recent);
        self.has_stepped_down |= steps_down;
        steps_down
    }
}
