//! The lease under which a member holds the shards of one group.
//!
//! It counts from when the member *sent* the requests that a quorum has responded to, so it starts
//! before any cut. Peers count from when they declare the member failed, which is after the cut.
//! Only durations cross the network, so the clocks need not agree.

use std::time::Duration;

use foca_core::Instant;

use crate::coordination::shards::timing::{Timing, earlier};

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Lease {
    /// The member has never been a candidate.
    Unneeded,
    /// The member is no longer a candidate, and so would not notice a partition.
    Resigned,
    /// The member has waited for its first lease since this time.
    Awaited(Instant),
    Held {
        until: Instant,
        /// When the member may start to take shards.
        opens_at: Instant,
    },
    /// The lease ended at this time.
    Lapsed(Instant),
}

impl Lease {
    /// Advances the lease of a candidate. A quorum has responded to requests from `confirmed` or
    /// later. The member `is_alone` if no peer has a claim.
    pub(super) fn update(
        &mut self,
        now: Instant,
        timing: Timing,
        confirmed: Option<Instant>,
        is_alone: bool,
    ) {
        let renewed = confirmed.map(|at| at + timing.lease).filter(|it| now < *it);

        // A peer may have taken shards unseen by this member, and then been cut off (SHARD-7).
        let after_peers = now + timing.lease + timing.claim_delay;
        let held = |until, opens_at| Self::Held { until, opens_at };
        *self = match (*self, renewed) {
            (Self::Unneeded, None) => Self::Awaited(now),
            (Self::Resigned, None) => Self::Lapsed(now),
            (Self::Unneeded | Self::Resigned, Some(until)) => held(until, now),
            (Self::Awaited(since), Some(until)) if now < since + timing.lease => held(until, now),
            (Self::Awaited(_) | Self::Lapsed(_), Some(until)) => held(until, after_peers),
            (Self::Awaited(_) | Self::Lapsed(_), None) => *self,
            (Self::Held { until, opens_at }, _) if now < until => {
                held(renewed.map_or(until, |it| it.max(until)), opens_at)
            }
            // Responses after a pause do not undo a takeover during it, unless none was possible.
            (Self::Held { opens_at, .. }, Some(until)) if is_alone => held(until, opens_at),
            (Self::Held { .. }, _) => Self::Lapsed(now),
        };
    }

    /// Advances the lease of a member that is no candidate.
    pub(super) const fn resign(&mut self) {
        if !matches!(self, Self::Unneeded) {
            *self = Self::Resigned;
        }
    }

    /// Accounts for a system suspend, which the clock skips.
    pub(super) fn on_suspension(&mut self, length: Duration) {
        if let Self::Held { until, .. } = self {
            *until = earlier(*until, length);
        }
    }

    pub(super) const fn is_held(self) -> bool {
        matches!(self, Self::Held { .. })
    }

    /// Returns whether the member may hold shards.
    pub(super) fn is_open(self, now: Instant) -> bool {
        matches!(self, Self::Held { until, opens_at } if (opens_at..until).contains(&now))
    }

    /// Returns since when a candidate has had no lease.
    pub(super) const fn missing_since(self) -> Option<Instant> {
        match self {
            Self::Awaited(since) | Self::Lapsed(since) => Some(since),
            Self::Unneeded | Self::Resigned | Self::Held { .. } => None,
        }
    }

    pub(super) fn poll_timeout(self, now: Instant) -> Option<Instant> {
        match self {
            Self::Held { until, opens_at } if now < opens_at => Some(until.min(opens_at)),
            Self::Held { until, .. } => Some(until),
            Self::Unneeded | Self::Resigned | Self::Awaited(_) | Self::Lapsed(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Lease::{Awaited, Lapsed, Resigned, Unneeded};
    use super::*;
    use crate::coordination::shards::timing::tests::{at, lan};

    fn held(until: u64, opens_at: u64) -> Lease {
        let (until, opens_at) = (at(until), at(opens_at));
        Lease::Held { until, opens_at }
    }

    /// Rule: SHARD-5, SHARD-7
    #[test]
    fn update() {
        // Each update is at 100 s. A lease lasts 7 s, and opens after 8 s if it must wait.
        for (before, confirmed, is_alone, after) in [
            (Unneeded, None, false, Awaited(at(100))),
            (Unneeded, Some(93), false, Awaited(at(100))),
            (Unneeded, Some(94), false, held(101, 100)),
            (Awaited(at(94)), None, false, Awaited(at(94))),
            (Awaited(at(94)), Some(99), false, held(106, 100)),
            (Awaited(at(93)), Some(99), false, held(106, 108)),
            (Resigned, None, false, Lapsed(at(100))),
            (Resigned, Some(93), false, Lapsed(at(100))),
            (Resigned, Some(94), false, held(101, 100)),
            (held(103, 50), None, false, held(103, 50)),
            (held(103, 50), Some(95), false, held(103, 50)),
            (held(103, 50), Some(99), false, held(106, 50)),
            (held(103, 104), Some(99), false, held(106, 104)),
            (held(100, 50), Some(99), false, Lapsed(at(100))),
            (held(100, 50), Some(99), true, held(106, 50)),
            (held(100, 50), None, true, Lapsed(at(100))),
            (Lapsed(at(99)), None, false, Lapsed(at(99))),
            (Lapsed(at(99)), Some(99), true, held(106, 108)),
        ] {
            let mut lease = before;
            lease.update(at(100), lan(), confirmed.map(at), is_alone);
            assert_eq!(lease, after, "{before:?}, {confirmed:?}, {is_alone}");
        }
    }

    #[test]
    fn resignation_and_suspension() {
        for (before, resigned, suspended) in [
            (Unneeded, Unneeded, Unneeded),
            (Resigned, Resigned, Resigned),
            (Awaited(at(90)), Resigned, Awaited(at(90))),
            (held(103, 50), Resigned, held(98, 50)),
            (Lapsed(at(90)), Resigned, Lapsed(at(90))),
        ] {
            let mut after = [before; 2];
            after[0].resign();
            after[1].on_suspension(Duration::from_secs(5));
            assert_eq!(after, [resigned, suspended]);
        }
    }

    #[test]
    fn queries() {
        for (lease, is_open, missing_since, timeout) in [
            (Unneeded, false, None, None),
            (Resigned, false, None, None),
            (Awaited(at(90)), false, Some(90), None),
            (Lapsed(at(90)), false, Some(90), None),
            (held(103, 100), true, None, Some(103)),
            (held(100, 50), false, None, Some(100)),
            (held(103, 101), false, None, Some(101)),
            (held(103, 108), false, None, Some(103)),
        ] {
            assert_eq!(lease.is_open(at(100)), is_open, "{lease:?}");
            assert_eq!(lease.missing_since(), missing_since.map(at), "{lease:?}");
            assert_eq!(lease.poll_timeout(at(100)), timeout.map(at), "{lease:?}");
        }
    }
}
