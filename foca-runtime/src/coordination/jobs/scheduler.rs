//! The schedule of a running node, with its timer and the leave that it defers.

use std::mem::take;
use std::sync::{Arc, Weak};
use std::time::Duration;

use foca_core::Instant;

use crate::coordination::election::record::Receipts;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::jobs::job::{Job, Progress, Run, Standing};
use crate::coordination::jobs::schedule::{Decision, Schedule};

pub(crate) struct Scheduler<I> {
    schedule: Schedule<I>,
    next_id: u64,
    /// The time of the next decision.
    due: Option<Instant>,
    /// Whether a tick waits for the response to a ping.
    awaits_quorum: bool,
    /// Whether a run waits for its receipt to be sent.
    awaits_send: bool,
    /// The timeout of the graceful leave that waits for the jobs.
    leave_timeout: Option<Duration>,
}

/// The jobs and the timer.
impl<I> Scheduler<I> {
    pub(crate) const fn new() -> Self {
        Self {
            schedule: Schedule::new(),
            next_id: 0,
            due: None,
            awaits_quorum: false,
            awaits_send: false,
            leave_timeout: None,
        }
    }

    /// Adds a job, and returns its ID.
    pub(crate) fn add(&mut self, mut job: Job<I>) -> u64 {
        // Jobs with equal names and periods are told apart by their order, which members share.
        let jobs = &mut self.schedule.jobs;
        while jobs.values().any(|other| other.key == job.key) {
            job.key = job.key.wrapping_add(1);
        }

        self.next_id += 1;
        jobs.insert(self.next_id, job);
        self.next_id
    }

    pub(crate) fn remove(&mut self, id: u64) {
        if let Some(job) = self.schedule.jobs.remove(&id) {
            job.abandon();
        }
    }

    /// Removes all jobs, because the node has stopped.
    pub(crate) fn clear(&mut self) {
        take(&mut self.schedule.jobs)
            .into_values()
            .for_each(Job::abandon);
    }

    pub(crate) fn jobs(&self) -> impl ExactSizeIterator<Item = &Job<I>> {
        self.schedule.jobs.values()
    }

    pub(crate) fn job_mut(&mut self, id: u64) -> Option<&mut Job<I>> {
        self.schedule.jobs.get_mut(&id)
    }

    pub(crate) const fn ticks_skipped(&self) -> u64 {
        self.schedule.ticks_skipped
    }

    pub(crate) const fn runs_failed(&self) -> u64 {
        self.schedule.runs_failed
    }

    /// Has the driver read the elections and decide again.
    pub(crate) const fn wake(&mut self, now: Instant) {
        self.due = Some(now);
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.due.is_some_and(|due| due <= now)
    }

    pub(crate) const fn is_leaving(&self) -> bool {
        self.leave_timeout.is_some()
    }

    pub(crate) fn has_left(&self) -> bool {
        self.schedule.has_left()
    }

    /// Returns the timeout of the deferred leave, once.
    pub(crate) const fn take_leave_timeout(&mut self) -> Option<Duration> {
        self.leave_timeout.take()
    }

    /// Leaves the start of a graceful leave to the schedule. Returns `false` if there are no jobs.
    pub(crate) fn defer_leave(&mut self, now: Instant, timeout: Duration) -> bool {
        if self.schedule.jobs.is_empty() {
            return false;
        }
        self.schedule.leave(now);
        self.leave_timeout = Some(self.leave_timeout.map_or(timeout, |it| it.min(timeout)));
        self.due = Some(now);
        true
    }

    /// Handles a change of an election or of a peer's receipts.
    pub(crate) fn on_change(&mut self, now: Instant) {
        if !self.schedule.jobs.is_empty() {
            self.due = Some(now);
        }
    }

    /// Handles a completed query, which may be the ping that a tick waits for.
    pub(crate) const fn on_response(&mut self, now: Instant) {
        if self.awaits_quorum {
            self.due = Some(now);
        }
    }

    /// Handles the sending of all queued datagrams. Returns whether to wake the tasks of the jobs.
    pub(crate) fn on_sent(&mut self) -> bool {
        if self.awaits_send {
            self.schedule.jobs.values_mut().for_each(Job::offer);
        }
        take(&mut self.awaits_send)
    }
}

/// The steps of a decision, in their order.
impl<I> Scheduler<I> {
    /// Clears the timer, and returns the elections that have jobs.
    pub(crate) fn begin(&mut self) -> Vec<Weak<ElectionSpec<I>>> {
        self.due = None;
        self.awaits_quorum = false;
        self.schedule.elections()
    }

    /// Advances the jobs of an election to the current time and standing.
    pub(crate) fn update(
        &mut self,
        now: Instant,
        wall: Duration,
        spec: &Arc<ElectionSpec<I>>,
        standing: &Standing,
    ) {
        for job in self.schedule.jobs_of(spec) {
            job.update(now, wall, standing);
        }
    }

    /// Returns `None` if an election has no pending tick. Otherwise returns whether one has become
    /// due since the last pings, and so needs a new check of the quorum (JOB-4).
    pub(crate) fn poll_check(&mut self, spec: &Arc<ElectionSpec<I>>) -> Option<bool> {
        let mut is_new = None;
        for job in self.schedule.jobs_of(spec) {
            if job.backlog.pending().is_some() {
                *is_new.get_or_insert(false) |= job.needs_pings();
            }
        }
        is_new
    }

    /// Lets the pending ticks of an election begin, if its quorum has responded.
    pub(crate) fn on_check(&mut self, spec: &Arc<ElectionSpec<I>>, is_confirmed: bool) {
        self.awaits_quorum |= !is_confirmed;
        for job in self.schedule.jobs_of(spec) {
            job.is_confirmed = is_confirmed;
        }
    }

    /// Decides, and sets the timer.
    pub(crate) fn decide(&mut self, now: Instant, wall: Duration) -> Decision {
        // The jobs of a dropped election have had no update.
        let jobs = self.schedule.jobs.values_mut();
        for job in jobs.filter(|job| job.election.strong_count() == 0) {
            job.update(now, wall, &Standing::default());
        }

        let decision = self.schedule.decide(now);
        let mut runs = self.schedule.jobs.values().filter_map(|job| job.run);
        self.awaits_send = runs.any(|run| run.progress == Progress::Announcing);

        // A command may have asked for an earlier decision while the elections were being read.
        if !decision.may_leave && !self.schedule.jobs.is_empty() {
            let next = now + self.schedule.delay(wall);
            self.due.get_or_insert(next);
        }
        decision
    }

    /// Returns the receipts for this member's record.
    pub(crate) fn receipts(&mut self) -> Receipts {
        self.schedule.receipts()
    }

    /// Returns the runs that the tasks of the jobs can see.
    pub(crate) fn runs(&self) -> Vec<Run> {
        let runs = self.schedule.jobs.values().filter_map(|job| job.run);
        runs.filter(|run| run.progress != Progress::Announcing)
            .collect()
    }
}
