//! Detection of a node that keeps stalling, and so should not lead.
//!
//! Peers give a member more time once it has refuted a suspicion (CHK-11), so they would never
//! replace it. A stall counts only if it made them suspect this node, because members that stall
//! together have no better candidate.

use std::time::Duration;

use foca_core::{Config, Instant};

use crate::config::stall_threshold;

/// Probe periods for which a stall is remembered. Peers give extra time for as long.
const MEMORY_PERIODS: u32 = 600;

#[derive(Default)]
pub(crate) struct Stalls {
    /// The end of the latest stall, until a suspicion is attributed to it.
    resumed_at: Option<Instant>,
    /// When a stall most recently led to a suspicion.
    suspected_at: Option<Instant>,
}

impl Stalls {
    pub(crate) fn on_stall(&mut self, now: Instant, length: Duration, config: &Config) {
        if length > config.pause_tolerance {
            self.resumed_at = Some(now);
        }
    }

    /// Handles a suspicion of this node. Returns whether a repeated stall has caused it.
    pub(crate) fn on_suspected(&mut self, now: Instant, config: &Config) -> bool {
        let resumed_at = self.resumed_at.take();
        if resumed_at.is_none_or(|at| now > at + stall_threshold(config)) {
            return false;
        }
        let memory = config.probe_period.saturating_mul(MEMORY_PERIODS);
        let previous = self.suspected_at.replace(now);
        previous.is_some_and(|at| now <= at + memory)
    }
}
