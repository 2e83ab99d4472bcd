//! The state of one shard that this node wants or holds.

use std::time::Duration;

use foca_core::Instant;

use crate::shards::timing::SHARD_RELEASE_TIMEOUT;

/// The delay until failed work first restarts. It doubles with each further failure.
const RESTART_DELAY_MIN: Duration = Duration::from_secs(1);
const RESTART_DELAY_MAX: Duration = Duration::from_secs(30);

/// How long a guard must last for the earlier failures to be forgotten.
const RECOVERY_TIME: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Stage {
    /// The wish has been published since this time, if the metadata has room for it.
    Wanted(Option<Instant>),
    /// The node holds the shard, and the application has yet to take its guard.
    Offered,
    /// The application has the guard.
    Held,
    /// The application has the guard, and must drop it.
    Revoked,
    /// The application has dropped the guard since the previous decision.
    Dropped,
}

/// What the group knows about a shard at a decision.
#[derive(Clone, Copy)]
pub(super) struct Situation {
    pub(super) now: Instant,
    pub(super) claim_delay: Duration,
    /// A quorum has responded to requests that this node sent at this time or later.
    pub(super) confirmed: Option<Instant>,
    /// Whether the division gives the shard to this node.
    pub(super) is_own: bool,
    /// Whether a peer holds or wants it.
    pub(super) is_blocked: bool,
    /// Whether an active peer does. The wait for any other claim ends by itself.
    pub(super) awaits_peer: bool,
    /// Whether an active peer holds it.
    pub(super) is_held_by_peer: bool,
}

/// What a decision does to a shard.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Step {
    /// The node now holds it.
    Taken,
    Revoked,
    /// Its work has ended without a revocation, and restarts after this delay.
    Failed(Duration),
    /// The node no longer holds it, so the slot must be removed.
    Released,
    /// The node no longer wants it, so the slot must be removed.
    Withdrawn,
}

/// Whom an overdue shard waits for.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) enum Awaited {
    Metadata,
    Peer,
    Start,
    Cleanup,
}

pub(super) struct Slot {
    stage: Stage,
    /// The start of the stage, or of a wish's wait for a peer. After a failure, that of an offer is
    /// in the future.
    since: Instant,
    /// The number of failures since the work last ran for [`RECOVERY_TIME`].
    failures: u32,
    has_conflict: bool,
}

impl Slot {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            stage: Stage::Wanted(None),
            since: now,
            failures: 0,
            has_conflict: false,
        }
    }

    pub(super) fn update(&mut self, situation: Situation) -> Option<Step> {
        let Situation {
            now, claim_delay, ..
        } = situation;
        let may_hold = situation.is_own && !situation.is_held_by_peer;

        match self.stage {
            Stage::Wanted(_) if !situation.is_own => Some(Step::Withdrawn),
            Stage::Wanted(None) => None,
            Stage::Wanted(Some(published)) => {
                if !situation.awaits_peer {
                    self.since = now;
                }

                // A lease outlasts the start of a cut, in which no peer would hear of the wish.
                let is_heard = situation.confirmed >= Some(published + claim_delay / 2);
                let is_due = published + claim_delay <= now;
                (is_heard && is_due && !situation.is_blocked).then(|| {
                    self.enter(Stage::Offered, now);
                    Step::Taken
                })
            }
            Stage::Offered | Stage::Dropped if !may_hold => Some(Step::Released),
            Stage::Held if !may_hold => {
                self.enter(Stage::Revoked, now);
                Some(Step::Revoked)
            }
            Stage::Held => {
                if self.since + RECOVERY_TIME <= now {
                    self.failures = 0;
                }
                None
            }
            Stage::Dropped => {
                let factor = 2_u32.saturating_pow(self.failures);
                let delay = (RESTART_DELAY_MIN * factor).min(RESTART_DELAY_MAX);
                self.failures = self.failures.saturating_add(1);
                self.enter(Stage::Offered, now + delay);
                Some(Step::Failed(delay))
            }
            Stage::Offered | Stage::Revoked => None,
        }
    }

    const fn enter(&mut self, stage: Stage, since: Instant) {
        self.stage = stage;
        self.since = since;
    }

    /// Records whether the metadata has this node's current claim.
    pub(super) fn on_published(&mut self, now: Instant, is_published: bool) {
        if let Stage::Wanted(published) = self.stage
            && published.is_some() != is_published
        {
            self.enter(Stage::Wanted(is_published.then_some(now)), now);
        }
    }

    /// Handles a peer's claim to hold the shard. Returns whether that is a new conflict.
    pub(super) const fn on_held_by_peer(&mut self) -> bool {
        let is_new = self.is_held() && !self.has_conflict;
        self.has_conflict |= is_new;
        is_new
    }

    /// Gives the application the guard, if it is on offer.
    pub(super) fn take(&mut self, now: Instant) -> bool {
        let is_offered = self.is_offered(now);
        if is_offered {
            self.enter(Stage::Held, now);
        }
        is_offered
    }

    /// Handles the drop of the guard. Returns whether that releases the shard.
    pub(super) fn on_dropped(&mut self) -> bool {
        debug_assert!(self.has_guard());
        std::mem::replace(&mut self.stage, Stage::Dropped) == Stage::Revoked
    }

    /// Returns whether the claim lists the shard as held.
    pub(super) const fn is_held(&self) -> bool {
        !matches!(self.stage, Stage::Wanted(_))
    }

    pub(super) fn is_offered(&self, now: Instant) -> bool {
        self.stage == Stage::Offered && self.since <= now
    }

    pub(super) const fn has_guard(&self) -> bool {
        matches!(self.stage, Stage::Held | Stage::Revoked)
    }

    pub(super) fn is_revoked(&self) -> bool {
        self.stage == Stage::Revoked
    }

    pub(super) const fn is_failing(&self) -> bool {
        self.failures > 1
    }

    /// Returns whether the shard is on its way to or from this node.
    pub(super) fn is_moving(&self) -> bool {
        !self.is_held() || self.is_revoked()
    }

    /// Returns when the shard is overdue, and whom it waits for (SHARD-10).
    pub(super) fn deadline(&self, claim_delay: Duration) -> Option<(Instant, Awaited)> {
        let deadline = self.since + SHARD_RELEASE_TIMEOUT;
        match self.stage {
            Stage::Wanted(None) => Some((deadline + claim_delay, Awaited::Metadata)),
            Stage::Wanted(Some(_)) => Some((deadline + claim_delay, Awaited::Peer)),
            Stage::Offered => Some((deadline, Awaited::Start)),
            Stage::Revoked => Some((deadline, Awaited::Cleanup)),
            Stage::Held | Stage::Dropped => None,
        }
    }

    /// Returns the time from which a wish needs the responses of a quorum.
    pub(super) fn needs_responses_from(&self, claim_delay: Duration) -> Option<Instant> {
        let Stage::Wanted(published) = self.stage else {
            return None;
        };
        Some(published? + claim_delay / 2)
    }

    pub(super) fn poll_timeout(&self, now: Instant, claim_delay: Duration) -> Option<Instant> {
        let responses = self.needs_responses_from(claim_delay);
        let times = [
            Some(self.since),
            responses,
            responses.map(|at| at + claim_delay.saturating_sub(claim_delay / 2)),
            self.deadline(claim_delay).map(|(at, _)| at),
        ];
        times.into_iter().flatten().filter(|at| *at > now).min()
    }
}
