//! The log lines and counters of one group.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::mem::take;
use std::time::Duration;

use foca_core::Instant;
use tracing::{info, warn};

use crate::coordination::shards::timing::SHARD_RELEASE_TIMEOUT;
use crate::log_throttle::LogThrottle;

/// The longest time for which moves are collected into one line.
const MOVES_DELAY_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Report {
    pub(super) name: String,
    /// Shards that a peer turned out to hold too.
    pub(super) conflicts: u64,
    /// Guards that were dropped without a revocation.
    pub(super) failures: u64,
    taken: BTreeSet<u32>,
    released: BTreeSet<u32>,
    /// When to log `taken` and `released` at the latest.
    moves_due: Option<Instant>,
    /// Since when there have always been shards without a holder.
    unheld_since: Option<Instant>,
    conflict_log: LogThrottle,
    failure_log: LogThrottle,
    overdue_log: LogThrottle,
    lease_log: LogThrottle,
    count_log: LogThrottle,
    unheld_log: LogThrottle,
    weight_log: LogThrottle,
}

impl Report {
    pub(super) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..Self::default()
        }
    }

    pub(super) fn on_taken(&mut self, now: Instant, number: u32) {
        self.taken.insert(number);
        self.moves_due.get_or_insert(now + MOVES_DELAY_MAX);
    }

    pub(super) fn on_released(&mut self, now: Instant, number: u32) {
        self.released.insert(number);
        self.moves_due.get_or_insert(now + MOVES_DELAY_MAX);
    }

    /// Logs the collected moves, unless further ones are under way and may join them.
    pub(super) fn log_moves(&mut self, now: Instant, is_moving: bool, held: usize, count: u32) {
        if self
            .moves_due
            .take_if(|at| !is_moving || *at <= now)
            .is_none()
        {
            return;
        }
        let mut moves = String::new();
        for (verb, numbers) in [("took", &mut self.taken), ("released", &mut self.released)] {
            if !numbers.is_empty() {
                _ = write!(moves, "{verb} {:?}, ", Vec::from_iter(take(numbers)));
            }
        }
        info!(
            "shards of {}: {moves}now holds {held} of {count}",
            self.name
        );
    }

    pub(super) const fn poll_timeout(&self) -> Option<Instant> {
        self.moves_due
    }

    pub(super) fn on_conflict(&mut self, now: Instant, number: u32, peer: impl std::fmt::Display) {
        self.conflicts += 1;
        if self.conflict_log.admit(now) {
            warn!(
                "this member gives up shard {number} of {}, because {peer} holds it too; the \
                 metric foca_shards_conflicts_total counts all such shards",
                self.name
            );
        }
    }

    pub(super) fn on_failure(&mut self, now: Instant, number: u32, delay: Duration) {
        self.failures += 1;
        if self.failure_log.admit(now) {
            warn!(
                target: "foca_runtime::coordination::shards::failure",
                "the guard of shard {number} of {} was dropped before it was revoked, so the shard \
                 is offered again in {delay:?}",
                self.name
            );
        }
    }

    pub(super) fn on_overdue(&mut self, now: Instant, number: u32, overdue: usize, cause: &str) {
        if self.overdue_log.admit(now) {
            warn!(
                overdue,
                "shard {number} of {} cannot move: {cause}", self.name
            );
        }
    }

    pub(super) fn on_unheld(&mut self, now: Instant, shards: usize, lease: Duration) {
        if shards == 0 {
            self.unheld_since = None;
            return;
        }

        // A takeover waits for one lease, or for two if the successor must open first.
        let since = *self.unheld_since.get_or_insert(now);
        if since + 2 * lease + SHARD_RELEASE_TIMEOUT <= now && self.unheld_log.admit(now) {
            warn!(
                shards,
                "some shards of {} have no holder: stop any replica that keeps crashing, and check \
                 that not all have the tag `weight=0`",
                self.name
            );
        }
    }

    pub(super) fn on_invalid_weight(&mut self, now: Instant, member: impl std::fmt::Display) {
        if self.weight_log.admit(now) {
            warn!(
                "the tag `weight` of {member} is negative or not a number: for the shards of {}, \
                 it counts as 1",
                self.name
            );
        }
    }

    pub(super) fn on_lapse(&self) {
        warn!(
            "this member gives up its shards of {}, because its lease has ended: it was paused, or \
             too few candidates are running and respond to its pings",
            self.name
        );
    }

    pub(super) fn on_missing_lease(&mut self, now: Instant, since: Instant) {
        if since + SHARD_RELEASE_TIMEOUT <= now && self.lease_log.admit(now) {
            warn!(
                "this member takes no shard of {}, because it has no lease: too few candidates \
                 are running and respond to its pings",
                self.name
            );
        }
    }

    /// Logs that another count rules. That is no fault, because a deploy may be changing it.
    pub(super) fn on_other_count(&mut self, now: Instant, count: u32, ruling: u32) {
        if self.count_log.admit(now) {
            info!(
                "this member takes no shard of {} while its count is {count}, and the candidates \
                 have voted for {ruling}",
                self.name
            );
        }
    }
}
