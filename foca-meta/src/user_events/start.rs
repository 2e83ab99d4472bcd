//! This node's start, which divides the events that it delivers from those that it only relays.

use core::time::Duration;

use foca_core::{Identity, Instant};

use crate::age::BootTime;
use crate::user_events::evicted::OrderKey;

pub(super) struct Start {
    time: BootTime,
    generation: u64,
    /// The latest event whose age has shown that it was sent before the start.
    last_earlier_event: OrderKey,
}

impl Start {
    pub(super) fn new(now: Instant, generation: u64) -> Self {
        Self {
            time: BootTime::new(now, Duration::ZERO),
            generation,
            last_earlier_event: (0, 0),
        }
    }

    pub(super) const fn uptime(&self, now: BootTime) -> Duration {
        now.since(self.time)
    }

    pub(super) fn on_earlier_event(&mut self, event: OrderKey) {
        self.last_earlier_event = self.last_earlier_event.max(event);
    }

    /// Returns whether an event may predate the start whatever its age, which a paused relay
    /// understates.
    ///
    /// A younger sender is exempt, because one that starts apart from the cluster counts its times
    /// from 0. Generations tell that: when a sender first appeared does not, because a member that
    /// was paused during the start also appears late, and brings its own old events.
    pub(super) fn may_predate(&self, event: OrderKey, sender: &impl Identity) -> bool {
        event < self.last_earlier_event && sender.generation() <= self.generation
    }
}
