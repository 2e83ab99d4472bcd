//! Flap damping, which temporarily suppresses members that refute too often (RFC 2439, section 4).
//!
//! Each refutation adds a penalty that decays over time, and a member above the threshold is
//! suppressed. Without this, a member with heavy packet loss never stays down, because some of its
//! datagrams always get through.
//!
//! Refutations are gossiped, so all nodes reach the same count without coordination. A node that
//! missed a refutation learns from its peers that the flapping member is down, and catches up when
//! that member refutes again.

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::damping::Damping;
use crate::membership::table::Slot;
use crate::{Instant, Stats};

/// Flap history of a member that refuted recently.
#[derive(Clone, Copy, Debug)]
struct Flapping {
    slot: Slot,
    /// When the member's flap damping penalty will have decayed to zero. Its refutations expire one
    /// after another.
    forgiven_at: Instant,
    /// When flap damping most recently counted a refutation by this member.
    counted: Instant,
    /// Until this time, datagrams from the member and alive updates about it are ignored.
    suppressed_until: Option<Instant>,
}

impl Flapping {
    fn is_suppressed(&self, now: Instant) -> bool {
        self.was_suppressed(now, Duration::ZERO)
    }

    /// Returns whether the member is suppressed, or was less than `within` ago.
    fn was_suppressed(&self, now: Instant, within: Duration) -> bool {
        let until = self.suppressed_until;
        until.is_some_and(|until| now < until + within)
    }
}

/// Flap histories of all members that refuted recently.
#[derive(Debug, Default)]
pub(crate) struct FlapDamping {
    list: Vec<Flapping>,
    /// Number of times that a flapping member was suppressed.
    suppressed: u64,
    /// Number of times that a flapping member was spared suppression, because too many members were
    /// flapping at once.
    skipped: u64,
    /// Number of refutations that were not tracked because `watched_max` was reached.
    unwatched: u64,
    /// Number of datagrams and alive updates ignored because flap damping suppressed the member.
    pub(super) ignored: u64,
}

impl FlapDamping {
    /// Returns whether the member in `slot` is suppressed, or was less than `within` ago.
    pub(super) fn was_suppressed(&self, now: Instant, slot: Slot, within: Duration) -> bool {
        let mut known = self.list.iter();
        known.any(|entry| entry.slot == slot && entry.was_suppressed(now, within))
    }

    /// Counts a refutation by the member in `slot`, in a cluster with `active` peers. Returns
    /// whether flap damping now suppresses that member.
    ///
    /// An incarnation that jumps by several steps counts as one refutation, because the skipped
    /// ones may be hours old. Refutations less than `burst` apart also count as one, because many
    /// peers suspect the same member after a partition.
    pub(super) fn on_refutation(
        &mut self,
        now: Instant,
        slot: Slot,
        damping: Damping,
        burst: Duration,
        active: usize,
    ) -> bool {
        let every = damping.forgiven_every;
        self.list
            .retain(|entry| now < entry.forgiven_at || entry.was_suppressed(now, damping.out));
        let Some(index) = self.list.iter().position(|entry| entry.slot == slot) else {
            if self.list.len() >= damping.watched_max.into() {
                self.unwatched += 1;
                return false;
            }
            self.list.push(Flapping {
                slot,
                forgiven_at: now + every,
                counted: now,
                suppressed_until: None,
            });
            return false;
        };

        let known = &mut self.list[index];
        if known.is_suppressed(now) || now < known.counted + burst {
            return false;
        }
        let tolerated = now + every.saturating_mul(damping.refutations_max.into());
        known.counted = now;
        known.forgiven_at = (known.forgiven_at.max(now) + every).min(tolerated + every);
        if known.forgiven_at <= tolerated {
            return false;
        }

        let count = |matches: fn(&Flapping, Instant) -> bool| {
            let list = self.list.iter();
            list.filter(|known| matches(known, now)).count()
        };
        let members = active + 1 + count(Flapping::is_suppressed);
        let flapping = count(|entry, now| now < entry.forgiven_at || entry.is_suppressed(now));
        // If many members are flapping, the network is the likely cause.
        if flapping > damping.refuting_max(members) || active < 2 {
            self.skipped += 1;
            return false;
        }

        self.suppressed += 1;
        let known = &mut self.list[index];
        known.suppressed_until = Some(now + damping.out);
        // Leave room for the refutation with which the member returns, so that it is not suppressed
        // again at once.
        known.forgiven_at = now + every.saturating_mul(u32::from(damping.refutations_max) - 1);
        true
    }

    /// Ends the suppression of all flapping members.
    pub(super) fn lift(&mut self) {
        for entry in &mut self.list {
            entry.suppressed_until = None;
        }
    }

    /// Drops the flap history of a member that left, restarted or was removed.
    pub(super) fn forget(&mut self, slot: Slot) {
        self.list.retain(|entry| entry.slot != slot);
    }

    /// Copies the flap damping counters into `stats`.
    pub(super) const fn count(&self, stats: &mut Stats) {
        stats.members_damped = self.suppressed;
        stats.damped_ignored = self.ignored;
        stats.dampings_refused = self.skipped;
        stats.watches_refused = self.unwatched;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BURST: Duration = Duration::from_secs(1);

    fn at(seconds: u64) -> Instant {
        Instant::from_micros(seconds * 1_000_000)
    }

    fn damping() -> Damping {
        Damping {
            refutations_max: 2,
            forgiven_every: Duration::from_secs(100),
            out: Duration::from_secs(10),
            ..Damping::default()
        }
    }

    fn rise(flaps: &mut FlapDamping, second: u64, slot: Slot) -> bool {
        flaps.on_refutation(at(second), slot, damping(), BURST, 100)
    }

    #[test]
    fn refutations_are_forgiven_with_time() {
        let mut flaps = FlapDamping::default();
        // One refutation per hundred seconds is tolerated indefinitely.
        for second in (0..10_000).step_by(100) {
            assert!(!rise(&mut flaps, second, 7), "{second}");
        }
        // Two per hundred seconds accumulate.
        let mut seconds = (20_000..).step_by(50);
        assert_eq!(
            seconds.find(|second| rise(&mut flaps, *second, 7)),
            Some(20_150)
        );
    }

    #[test]
    fn burst_counts_once() {
        let mut flaps = FlapDamping::default();
        for now in (0..1_000).map(Instant::from_micros) {
            assert!(!flaps.on_refutation(now, 7, damping(), BURST, 100));
        }
        assert!(!rise(&mut flaps, 1, 7));
        assert!(rise(&mut flaps, 2, 7));
    }

    #[test]
    fn suppressed_member_is_not_counted() {
        let mut flaps = FlapDamping::default();
        let rises = [0, 1, 2, 4].map(|second| rise(&mut flaps, second, 7));
        assert_eq!(rises, [false, false, true, false]);
        assert_eq!(
            [11, 12].map(|second| flaps.was_suppressed(at(second), 7, Duration::ZERO)),
            [true, false]
        );
        // The first refutation is the member's return.
        assert_eq!(
            [12, 14].map(|second| rise(&mut flaps, second, 7)),
            [false, true]
        );
    }

    #[test]
    fn watched_members_are_bounded() {
        let few = Damping {
            watched_max: 2,
            ..damping()
        };
        let mut flaps = FlapDamping::default();
        let mut rise = |second, slot| flaps.on_refutation(at(second), slot, few, BURST, 100);
        for slot in 1..10 {
            assert!(!rise(u64::from(slot), slot));
        }
        // The first two entries have expired by then.
        assert!(!rise(310, 3));
        assert_eq!((flaps.unwatched, flaps.list.len()), (7, 1));
    }

    #[test]
    fn flapping_members_are_limited_by_share() {
        let damping = damping();
        let among = [1, 7, 8, 100, 1_000, usize::MAX].map(|all| damping.refuting_max(all));
        assert_eq!(among, [1, 1, 2, 25, 250, 255]);
    }

    /// Rule: DAMP-7
    #[test]
    fn released_member_is_not_suppressed_for_its_return() {
        let mut flaps = FlapDamping::default();
        assert!([0, 1, 2].map(|second| rise(&mut flaps, second, 7))[2]);
        flaps.lift();
        assert!(!flaps.was_suppressed(at(3), 7, Duration::ZERO));
        assert_eq!(
            [5, 9].map(|second| rise(&mut flaps, second, 7)),
            [false, true]
        );
    }
}
