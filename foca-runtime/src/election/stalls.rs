//! Detection of a node that keeps stalling, and so should not lead.
//!
//! Peers give a member more time once it has refuted a suspicion (CHK-11), so they would never
//! replace it. It steps down only after a stall that made them suspect it, because members that
//! stall together have no better candidate.

use std::time::Duration;

use foca_core::{Config, Instant};

use crate::config::stall_threshold;

/// Probe periods for which a stall is remembered. Peers give extra time for as long.
const MEMORY_PERIODS: u32 = 600;

#[derive(Default)]
pub(crate) struct Stalls {
    /// The end of the latest stall.
    resumed_at: Option<Instant>,
    /// Whether that stall followed another, and has not led to a suspicion yet.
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

    /// Handles a suspicion of this node. Returns whether a repeated stall has caused it.
    pub(crate) fn on_suspected(&mut self, now: Instant, config: &Config) -> bool {
        let is_recent = |at| now <= at + stall_threshold(config);
        std::mem::take(&mut self.is_repeated) && self.resumed_at.is_some_and(is_recent)
    }
}
