//! Accounting of false Down declarations.

use std::collections::{BTreeMap, BTreeSet};

use foca_core::Instant;
use serde::Serialize;

/// Failure detector accuracy counters for one run, excluding the warm-up.
///
/// An *event* is one report by one observer. A *declaration* groups all events about one member
/// that overlap in time. A *healthy* member is one that no fault has targeted.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Tallies {
    /// Number of `Down` events about a member that was running, reachable and not paused, summed
    /// over all observers.
    pub downs_false: u64,
    /// Number of `Down` events about a running, reachable member, counting only observers that no
    /// fault has targeted.
    pub downs_false_at_healthy: u64,
    /// Number of times a running, reachable member was wrongly declared down. Overlapping reports
    /// about one member count once.
    pub declarations_false: u64,
    /// Number of false Down declarations whose first report came from a member that no fault has
    /// targeted.
    pub declarations_false_by_healthy: u64,
    /// Total seconds during which at least one member wrongly listed another as down.
    pub wrongly_down_seconds: f64,
    /// Number of `Down` events about a paused member.
    pub downs_of_paused: u64,
    /// Number of times a paused member was declared down. Overlapping reports about one member
    /// count once.
    pub declarations_of_paused: u64,
    /// Number of `Down` events about a running member that was partitioned from the observer.
    pub downs_of_unreachable: u64,
    /// Number of `Down` events about an earlier generation of a member that has since restarted.
    pub downs_of_earlier_lives: u64,
    /// Number of `Down` events about a member that left gracefully.
    pub downs_of_departed: u64,
    /// Number of `Left` events about an earlier generation of a member that has since restarted.
    pub goodbyes_heard_late: u64,
    /// Number of `Suspect` events about a running member.
    pub suspicions_of_running: u64,
    /// Number of times a member renewed its identity without restarting.
    pub identity_changes: u64,
    /// Number of identity renewals by members that no fault has targeted.
    pub identity_changes_of_healthy: u64,
    /// Number of members that renewed their identity at least once although no fault had targeted
    /// them.
    pub healthy_members_renewed: u64,
    /// Number of times a member was declared down and could not rejoin.
    pub defunct: u64,
}

/// The true state of a running member that was reported as down.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(in crate::scenario) enum Class {
    False,
    OfPaused,
    OfUnreachable,
}

/// Tracks Down declarations about members that are actually running. A declaration lasts as long as
/// some observer still lists the member as down.
#[derive(Default)]
pub(in crate::scenario) struct Declarations {
    pub(in crate::scenario) tallies: Tallies,
    ongoing: BTreeMap<usize, Declaration>,
    false_ongoing: u64,
    wrong_since: Instant,
}

struct Declaration {
    class: Class,
    observers: BTreeSet<usize>,
}

impl Declarations {
    /// Records that an observer reported a running member as down.
    pub(in crate::scenario) fn down(
        &mut self,
        at: Instant,
        (observer, observer_is_healthy): (usize, bool),
        subject: usize,
        class: Class,
    ) {
        if class == Class::OfUnreachable {
            self.tallies.downs_of_unreachable += 1;
            return;
        }
        // Later events keep the class of the ongoing declaration, even if conditions have changed.
        let ongoing = self.ongoing.entry(subject);
        let is_new = matches!(ongoing, std::collections::btree_map::Entry::Vacant(_));
        let declaration = ongoing.or_insert_with(|| Declaration {
            class,
            observers: BTreeSet::new(),
        });
        declaration.observers.insert(observer);
        match declaration.class {
            Class::False => {
                self.tallies.downs_false += 1;
                self.tallies.downs_false_at_healthy += u64::from(observer_is_healthy);
            }
            Class::OfPaused | Class::OfUnreachable => self.tallies.downs_of_paused += 1,
        }
        match (is_new, declaration.class) {
            (true, Class::False) => {
                self.tallies.declarations_false += 1;
                self.tallies.declarations_false_by_healthy += u64::from(observer_is_healthy);
                self.false_ongoing += 1;
                if self.false_ongoing == 1 {
                    self.wrong_since = at;
                }
            }
            (true, _) => self.tallies.declarations_of_paused += 1,
            (false, _) => {}
        }
    }

    /// Records that `observer` no longer lists `subject` as down.
    pub(in crate::scenario) fn corrected(&mut self, at: Instant, observer: usize, subject: usize) {
        if let Some(declaration) = self.ongoing.get_mut(&subject)
            && declaration.observers.remove(&observer)
            && declaration.observers.is_empty()
        {
            self.over(at, subject);
        }
    }

    /// Records that `member` stopped. This ends any ongoing Down declaration about the member, and
    /// the member no longer counts as listing others as down.
    pub(in crate::scenario) fn gone(&mut self, at: Instant, member: usize) {
        self.over(at, member);
        let subjects: Vec<usize> = self.ongoing.keys().copied().collect();
        for subject in subjects {
            self.corrected(at, member, subject);
        }
    }

    /// Resets the counters. Down declarations that are still in effect continue to be tracked.
    pub(in crate::scenario) fn reset(&mut self, at: Instant) {
        self.tallies = Tallies::default();
        self.wrong_since = at;
    }

    /// Returns the number of members that are currently wrongly listed as down.
    pub(in crate::scenario) const fn false_ongoing(&self) -> u64 {
        self.false_ongoing
    }

    /// Returns the final counters. False Down declarations that are still in effect count as ending
    /// at `at`.
    pub(in crate::scenario) fn finish(mut self, at: Instant) -> Tallies {
        if self.false_ongoing > 0 {
            self.tallies.wrongly_down_seconds += at.duration_since(self.wrong_since).as_secs_f64();
        }
        self.tallies
    }

    fn over(&mut self, at: Instant, subject: usize) {
        let Some(declaration) = self.ongoing.remove(&subject) else {
            return;
        };
        if declaration.class == Class::False {
            self.false_ongoing -= 1;
            if self.false_ongoing == 0 {
                self.tallies.wrongly_down_seconds +=
                    at.duration_since(self.wrong_since).as_secs_f64();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::from_micros(seconds * 1_000_000)
    }

    #[test]
    fn overlapping_downs_are_one_declaration() {
        let mut declarations = Declarations::default();
        declarations.down(at(10), (1, true), 7, Class::False);
        declarations.down(at(11), (2, false), 7, Class::False);
        declarations.corrected(at(12), 1, 7);
        declarations.down(at(13), (3, true), 7, Class::False);
        declarations.corrected(at(14), 2, 7);
        declarations.corrected(at(15), 3, 7);
        // All members had corrected it in between, so it is a new declaration.
        declarations.down(at(20), (1, true), 7, Class::False);
        declarations.down(at(22), (1, true), 8, Class::False);
        declarations.gone(at(23), 7);
        declarations.gone(at(24), 1);
        let tallies = declarations.finish(at(30));
        assert_eq!(tallies.downs_false, 5);
        assert_eq!(tallies.downs_false_at_healthy, 4);
        assert_eq!(tallies.declarations_false, 3);
        assert_eq!(tallies.wrongly_down_seconds, 5.0 + 4.0);
    }

    #[test]
    fn downs_of_paused_and_unreachable_count_apart() {
        let mut declarations = Declarations::default();
        declarations.down(at(1), (1, true), 7, Class::OfPaused);
        // Reported after the pause ended, but still the same declaration.
        declarations.down(at(2), (2, true), 7, Class::False);
        declarations.down(at(3), (1, true), 8, Class::OfUnreachable);
        let tallies = declarations.finish(at(30));
        assert_eq!(
            (tallies.downs_of_paused, tallies.declarations_of_paused),
            (2, 1)
        );
        assert_eq!(tallies.downs_of_unreachable, 1);
        assert_eq!((tallies.downs_false, tallies.declarations_false), (0, 0));
        assert_eq!(tallies.wrongly_down_seconds, 0.0);
    }
}
