//! The schedule of a running node, with its timer and the leave that it defers.

use std::mem::take;
use std::time::Duration;

use foca_core::Instant;

use crate::jobs::job::{Job, Progress, Run};
use crate::jobs::schedule::{Decision, Schedule};

pub(crate) struct Scheduler<I> {
    pub(crate) schedule: Schedule<I>,
    next_id: u64,
    /// The time of the next decision.
    pub(crate) due: Option<Instant>,
    /// Whether a tick waits for the response to a ping.
    pub(crate) awaits_quorum: bool,
    /// Whether a run waits for its receipt to be sent.
    awaits_send: bool,
    /// The timeout of the graceful leave that waits for the jobs.
    pub(crate) leave_timeout: Option<Duration>,
}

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

    /// Decides, and sets the timer. Update all jobs first.
    pub(crate) fn decide(&mut self, now: Instant, wall: Duration) -> Decision {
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

    /// Returns the runs that the tasks of the jobs can see.
    pub(crate) fn runs(&self) -> Vec<Run> {
        let runs = self.schedule.jobs.values().filter_map(|job| job.run);
        runs.filter(|run| run.progress != Progress::Announcing)
            .collect()
    }
}
