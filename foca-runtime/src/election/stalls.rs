//! Detection of a node that keeps stalling, and so should not lead.
//!
//! Peers give a member more time once it has refuted a suspicion (CHK-11), so they would never
//! replace it. Members that all stall together have no better candidate, so it steps down only if a
//! refuted suspicion shows that peers kept running. That may be about any member, because a node
//! that stalls together with its ring neighbours is seldom probed. A suspicion alone shows nothing,
//! because its subject may have crashed.

use std::time::Duration;

use foca_core::{Config, Instant};

/// Probe periods for which a stall is remembered. Peers give extra time for as long.
const MEMORY_PERIODS: u32 = 600;

#[derive(Default)]
pub(crate) struct Stalls {
    /// The end of the latest stall.
    resumed_at: Option<Instant>,
    /// Whether that stall followed another, and no refutation has arrived since.
    is_repeated: bool,
}

impl Stalls {
    pub(crate) fn on_stall(&mut self, now: Instant, length: Duration, config: &Config) {
        if length > config.pause_tolerance {
            let memory = config.probe_period.saturating_mul(MEMORY_PERIODS);
            let previous = self.resumed_at.replace(now);
            self.is_repeated = previous.is_some_and(|at| now <= at + memory);
        }
    }

    /// Handles a refutation by any member. Returns whether it directly follows a repeated stall.
    pub(crate) fn on_refutation(&mut self, now: Instant, config: &Config) -> bool {
        // Peers that have just resumed too need longer than this to suspect a running member.
        let is_recent = |at| now <= at + config.probe_period;
        std::mem::take(&mut self.is_repeated) && self.resumed_at.is_some_and(is_recent)
    }
}
