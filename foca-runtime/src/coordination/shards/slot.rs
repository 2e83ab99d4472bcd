//! The state of one shard that this node wants or holds.

use std::time::Duration;

use foca_core::Instant;

use crate::coordination::shards::timing::SHARD_RELEASE_TIMEOUT;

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
    /// Whether a departed peer may still hold or take it.
    pub(super) is_in_doubt: bool,
    /// Whether an active peer holds or wants it.
    pub(super) is_blocked: bool,
    /// Whether an active peer holds it.
    pub(super) is_held_by_peer: bool,
}

/// What a decision does to a shard.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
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
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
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
            Stage::Wanted(_) if !situation.is_own || situation.is_in_doubt => Some(Step::Withdrawn),
            Stage::Wanted(None) => None,
            Stage::Wanted(Some(published)) => {
                if !situation.is_blocked {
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

#[cfg(test)]
mod tests {
    use super::Stage::{Dropped, Held, Offered, Revoked, Wanted};
    use super::*;
    use crate::coordination::shards::timing::tests::at;

    const SECOND: Duration = Duration::from_secs(1);

    /// At 100 s, the shard is ours, no peer claims it, and a quorum has just responded.
    const FREE: Situation = Situation {
        now: at(100),
        claim_delay: Duration::from_secs(2),
        confirmed: Some(at(99)),
        is_own: true,
        is_in_doubt: false,
        is_blocked: false,
        is_held_by_peer: false,
    };

    fn slot(stage: Stage, since: u64, failures: u32) -> Slot {
        let mut slot = Slot::new(at(since));
        (slot.stage, slot.failures) = (stage, failures);
        slot
    }

    fn free_but(change: fn(&mut Situation)) -> Situation {
        let mut situation = FREE;
        change(&mut situation);
        situation
    }

    /// Rule: SHARD-3, SHARD-4, SHARD-8
    #[test]
    fn update() {
        let unheard = free_but(|it| it.confirmed = Some(at(98)));
        let moved = free_but(|it| it.is_own = false);
        let in_doubt = free_but(|it| it.is_in_doubt = true);
        let wanted = free_but(|it| it.is_blocked = true);
        let conflict = free_but(|it| (it.is_blocked, it.is_held_by_peer) = (true, true));
        let (due, early) = (Wanted(Some(at(98))), Wanted(Some(at(99))));

        let rows = [
            (due, FREE, Some(Step::Taken), Offered),
            (due, unheard, None, due),
            (due, wanted, None, due),
            (due, conflict, None, due),
            (due, moved, Some(Step::Withdrawn), due),
            (due, in_doubt, Some(Step::Withdrawn), due),
            (
                early,
                free_but(|it| it.confirmed = Some(it.now)),
                None,
                early,
            ),
            (Wanted(None), FREE, None, Wanted(None)),
            (Wanted(None), moved, Some(Step::Withdrawn), Wanted(None)),
            (Offered, FREE, None, Offered),
            (Offered, moved, Some(Step::Released), Offered),
            (Offered, conflict, Some(Step::Released), Offered),
            (Held, FREE, None, Held),
            (Held, wanted, None, Held),
            (Held, in_doubt, None, Held),
            (Held, moved, Some(Step::Revoked), Revoked),
            (Held, conflict, Some(Step::Revoked), Revoked),
            (Revoked, FREE, None, Revoked),
            (Revoked, moved, None, Revoked),
            (Dropped, FREE, Some(Step::Failed(SECOND)), Offered),
            (Dropped, moved, Some(Step::Released), Dropped),
        ];
        for (row, (before, situation, step, after)) in rows.into_iter().enumerate() {
            let mut slot = slot(before, 98, 0);
            assert_eq!((slot.update(situation), slot.stage), (step, after), "{row}");
        }
    }

    /// Rule: SHARD-9
    #[test]
    fn failure() {
        // The work has run since `started`, and fails at 100 s.
        for (started, failures, delay, is_failing) in [
            (99, 0, 1, false),
            (99, 1, 2, true),
            (41, 4, 16, true),
            (40, 4, 1, false),
            (99, 5, 30, true),
            (99, u32::MAX, 30, true),
        ] {
            let mut slot = slot(Held, started, failures);
            assert_eq!(slot.update(FREE), None);
            assert!(!slot.on_dropped());
            let step = Step::Failed(Duration::from_secs(delay));
            assert_eq!(slot.update(FREE), Some(step), "{started}, {failures}");
            assert_eq!(slot.is_failing(), is_failing, "{started}, {failures}");
            assert!(!slot.take(at(99 + delay)) && slot.take(at(100 + delay)));
        }
        assert!(slot(Revoked, 99, 0).on_dropped());
    }

    #[test]
    fn publication() {
        for (before, is_published, after) in [
            (Wanted(None), true, Wanted(Some(at(100)))),
            (Wanted(None), false, Wanted(None)),
            (Wanted(Some(at(98))), true, Wanted(Some(at(98)))),
            (Wanted(Some(at(98))), false, Wanted(None)),
            (Held, false, Held),
        ] {
            let mut slot = slot(before, 98, 0);
            slot.on_published(at(100), is_published);
            assert_eq!(slot.stage, after, "{before:?}, {is_published}");
        }
    }

    /// Rule: SHARD-10
    #[test]
    fn deadline() {
        // Each stage began at 100 s.
        for (stage, deadline, timeout) in [
            (Wanted(None), Some((112, Awaited::Metadata)), Some(112)),
            (Wanted(Some(at(100))), Some((112, Awaited::Peer)), Some(101)),
            (Wanted(Some(at(99))), Some((112, Awaited::Peer)), Some(101)),
            (Offered, Some((110, Awaited::Start)), Some(110)),
            (Revoked, Some((110, Awaited::Cleanup)), Some(110)),
            (Held, None, None),
        ] {
            let (slot, delay) = (slot(stage, 100, 0), FREE.claim_delay);
            let deadline = deadline.map(|(seconds, awaited)| (at(seconds), awaited));
            assert_eq!(slot.deadline(delay), deadline, "{stage:?}");
            assert_eq!(slot.poll_timeout(at(100), delay), timeout.map(at));
        }

        // Only the wait for a peer makes a wish from 90 s overdue.
        let unheard = free_but(|it| it.confirmed = None);
        for (situation, deadline) in [(unheard, 112), (free_but(|it| it.is_blocked = true), 102)] {
            let mut slot = slot(Wanted(Some(at(90))), 90, 0);
            assert_eq!(slot.update(situation), None);
            let expected = (at(deadline), Awaited::Peer);
            assert_eq!(slot.deadline(FREE.claim_delay), Some(expected));
        }
    }
}
