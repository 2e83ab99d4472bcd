//! Comparison of the members' reports with the ground truth.

use std::time::Duration;

use foca_core::Instant;

use super::detections::{Detection, Detections};
use super::false_positives::{Class, Declarations, Tallies};
use super::join_time::Newcomer;
use super::views::Views;
use crate::scenario::identity::{Id, number};
use crate::scenario::participant::{News, Report};
use crate::scenario::reachability::Reachability;

/// Collects the membership measurements of one run.
pub(in crate::scenario) struct Recorder {
    pub(in crate::scenario) views: Views,
    pub(in crate::scenario) reachability: Reachability,
    detections: Detections,
    declarations: Declarations,
    members: Vec<Truth>,
    opened: Instant,
    /// When views first converged after the last fault.
    complete_at: Option<Instant>,
    /// When views first converged after the last fault, ignoring generations.
    complete_by_address_at: Option<Instant>,
    /// Since when views have stayed converged. `None` while they differ.
    pub(in crate::scenario) complete_since: Option<Instant>,
    /// The member whose process started most recently.
    newest_member: usize,
    /// When the most recently started process started.
    newest_started: Instant,
    pub(in crate::scenario) newcomer: Newcomer,
}

#[derive(Clone, Copy, Default)]
struct Truth {
    /// The generation with which the member's most recent process started.
    started_as: u16,
    /// The member's current generation, or its final one if it has stopped.
    generation: u16,
    departed: bool,
    paused: bool,
    /// Whether any fault has targeted the member.
    targeted: bool,
    renewed: bool,
}

/// Methods through which the scenario runner reports the true state of the members.
impl Recorder {
    pub(in crate::scenario) fn new(nodes: usize) -> Self {
        Self {
            views: Views::new(nodes),
            reachability: Reachability::default(),
            detections: Detections::default(),
            declarations: Declarations::default(),
            members: vec![Truth::default(); nodes],
            opened: Instant::ZERO,
            complete_at: None,
            complete_by_address_at: None,
            complete_since: None,
            newest_member: 0,
            newest_started: Instant::ZERO,
            newcomer: Newcomer::default(),
        }
    }

    /// Starts measuring, and discards what was counted during the warm-up.
    pub(in crate::scenario) fn open(&mut self, now: Instant) {
        self.declarations.reset(now);
        self.detections = Detections::default();
        self.opened = now;
    }

    pub(in crate::scenario) fn started(&mut self, now: Instant, n: usize, generation: u16) {
        let targeted = self.members[n].targeted;
        self.members[n] = Truth {
            started_as: generation,
            generation,
            targeted,
            ..Truth::default()
        };
        self.views.start(n, generation);
        self.detections.returned(n);
        self.newest_member = n;
        self.newest_started = now;
        self.newcomer = Newcomer::default();
        self.forget_completeness(now);
    }

    pub(in crate::scenario) fn stopped(&mut self, now: Instant, n: usize, graceful: bool) {
        let generation = self.members[n].generation;
        self.members[n].departed = graceful;
        // The stopped member may have been the last one that listed another.
        for subject in 0..self.members.len() {
            let before = self.views.listed(n, subject);
            self.detections.unlisted(now, subject, before);
        }
        self.views.stop(n);
        self.declarations.gone(now, n);
        let all_members = 0..self.members.len();
        let listed_by = all_members
            .filter(|observer| self.views.listed(*observer, n).is_some())
            .count();
        let since_warm_up = now.duration_since(self.opened);
        self.detections.record_stop(
            (now, since_warm_up),
            n,
            generation,
            graceful,
            listed_by as u64,
        );
        self.note_newcomer(now);
        self.note_completeness(now);
    }

    pub(in crate::scenario) fn set_paused(&mut self, n: usize, paused: bool) {
        self.members[n].paused = paused;
    }

    /// Marks a member as targeted by a fault, so that it no longer counts as healthy.
    pub(in crate::scenario) fn targeted(&mut self, n: usize) {
        self.members[n].targeted = true;
    }

    /// Restarts the convergence measurement because a fault started or ended.
    pub(in crate::scenario) fn fault(&mut self, now: Instant) {
        self.forget_completeness(now);
    }

    /// Records an event reported by a member.
    pub(in crate::scenario) fn take(&mut self, report: &Report) {
        let Report { at, observer, news } = *report;
        // Ignore reports from a member that is leaving.
        if !self.views.is_running(observer) {
            return;
        }
        match news {
            News::Up(id) | News::Renamed { to: id, .. } => self.up(at, observer, id, news),
            News::Down(id) => self.down(at, observer, id),
            News::Left(id) => self.left(at, observer, id),
            News::Suspect(id) => {
                let running = number(&id.addr).is_some_and(|n| self.views.is_running(n));
                self.declarations.tallies.suspicions_of_running += u64::from(running);
            }
            News::Renewed(id) => self.renewed(observer, id.generation),
            News::Defunct => self.declarations.tallies.defunct += 1,
            News::Refuted(_) | News::Missed => {}
        }
        self.note_completeness(at);
    }

    /// Replaces the recorded view of `observer` with its actual member list. This is needed after
    /// the observer has dropped events.
    pub(in crate::scenario) fn resync(&mut self, at: Instant, observer: usize, listed: &[Id]) {
        let mut generations = vec![None; self.members.len()];
        for id in listed {
            if let Some(generation) = number(&id.addr).and_then(|n| generations.get_mut(n)) {
                *generation = Some(id.generation);
            }
        }
        for (subject, generation) in generations.into_iter().enumerate() {
            self.list(at, observer, subject, generation);
        }
        self.note_completeness(at);
    }
}

/// Handlers for the members' reports.
impl Recorder {
    fn up(&mut self, at: Instant, observer: usize, id: Id, news: News) {
        let Some(subject) = self.known(&id) else {
            return;
        };
        // A `Renamed` event does not add a member that was not listed.
        if matches!(news, News::Renamed { .. }) && self.views.listed(observer, subject).is_none() {
            return;
        }
        self.list(at, observer, subject, Some(id.generation));
    }

    fn down(&mut self, at: Instant, observer: usize, id: Id) {
        let Some(subject) = self.known(&id) else {
            return;
        };
        let truth = self.members[subject];
        let is_running = self.views.is_running(subject);
        let tallies = &mut self.declarations.tallies;
        if !is_running {
            tallies.downs_of_departed += u64::from(truth.departed);
            self.detections.reported(at, subject);
        } else if id.generation < truth.started_as {
            tallies.downs_of_earlier_lives += 1;
        } else {
            let class = if !self.reachability.is_connected(observer, subject) {
                Class::OfUnreachable
            } else if truth.paused {
                Class::OfPaused
            } else {
                Class::False
            };
            let healthy = !self.members[observer].targeted;
            self.declarations
                .down(at, (observer, healthy), subject, class);
        }
        self.list(at, observer, subject, None);
    }

    fn left(&mut self, at: Instant, observer: usize, id: Id) {
        let Some(subject) = self.known(&id) else {
            return;
        };
        if self.views.is_running(subject) {
            self.declarations.tallies.goodbyes_heard_late += 1;
        } else {
            self.detections.reported(at, subject);
        }
        self.list(at, observer, subject, None);
    }

    fn renewed(&mut self, n: usize, generation: u16) {
        let truth = &mut self.members[n];
        let first = !std::mem::replace(&mut truth.renewed, true);
        let healthy = !truth.targeted;
        truth.generation = generation;
        self.views.renew(n, generation);
        let tallies = &mut self.declarations.tallies;
        tallies.identity_changes += 1;
        tallies.identity_changes_of_healthy += u64::from(healthy);
        tallies.healthy_members_renewed += u64::from(healthy && first);
    }

    fn list(&mut self, at: Instant, observer: usize, subject: usize, generation: Option<u16>) {
        let before = self.views.set(observer, subject, generation);
        self.detections.relisted(at, subject, before, generation);
        if generation.is_some() {
            self.declarations.corrected(at, observer, subject);
        }
        if [observer, subject].contains(&self.newest_member) {
            self.note_newcomer(at);
        }
    }

    fn known(&self, id: &Id) -> Option<usize> {
        number(&id.addr).filter(|n| *n < self.members.len())
    }

    fn forget_completeness(&mut self, now: Instant) {
        self.complete_at = None;
        self.complete_by_address_at = None;
        self.note_completeness(now);
    }

    fn note_newcomer(&mut self, at: Instant) {
        let seconds = at.duration_since(self.newest_started).as_secs_f64();
        if self.views.knows_all(self.newest_member) {
            self.newcomer.knows_all_seconds.get_or_insert(seconds);
        }
        if self.views.is_known_by_all(self.newest_member) {
            self.newcomer.known_by_all_seconds.get_or_insert(seconds);
        }
    }

    fn note_completeness(&mut self, at: Instant) {
        if self.complete_by_address_at.is_none() && self.views.are_complete_by_address() {
            self.complete_by_address_at = Some(at);
        }
        if self.views.are_complete() {
            self.complete_at.get_or_insert(at);
            self.complete_since.get_or_insert(at);
        } else {
            self.complete_since = None;
        }
    }
}

/// Accessors for the measured results.
impl Recorder {
    /// Returns when views first converged after the last fault.
    pub(in crate::scenario) const fn complete_at(&self) -> Option<Instant> {
        self.complete_at
    }

    /// Returns when views first converged after the last fault, ignoring generations.
    pub(in crate::scenario) const fn complete_by_address_at(&self) -> Option<Instant> {
        self.complete_by_address_at
    }

    /// Returns whether all members have learned of every permanent crash or leave.
    pub(in crate::scenario) fn all_detections_done(&self) -> bool {
        self.detections.are_done()
    }

    pub(in crate::scenario) const fn tallies(&self) -> &Tallies {
        &self.declarations.tallies
    }

    pub(in crate::scenario) const fn wrongly_down(&self) -> u64 {
        self.declarations.false_ongoing()
    }

    /// Returns a member's current generation, or its final one if it has stopped.
    pub(in crate::scenario) fn generation(&self, n: usize) -> u16 {
        self.members[n].generation
    }

    /// Returns the time since the end of the warm-up.
    pub(in crate::scenario) fn since_opened(&self, now: Instant) -> Duration {
        now.duration_since(self.opened)
    }

    pub(in crate::scenario) fn finish(self, now: Instant) -> (Tallies, Vec<Detection>) {
        (self.declarations.finish(now), self.detections.into_all())
    }
}
