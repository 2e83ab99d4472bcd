//! The schedule of a running node, with its timer and the commands that it defers.

use std::time::Duration;

use foca_core::Instant;

use crate::Addressable;
use crate::jobs::job::{Job, Leader};
use crate::jobs::schedule::{Decision, Schedule};

pub(crate) struct Scheduler<I> {
    pub(crate) schedule: Schedule<I>,
    next_id: u64,
    /// The time of the next decision.
    pub(crate) due: Option<Instant>,
    /// The timeout of the graceful leave that waits for the jobs.
    pub(crate) leave_timeout: Option<Duration>,
}

impl<I: Addressable> Scheduler<I> {
    pub(crate) const fn new() -> Self {
        Self {
            schedule: Schedule::new(),
            next_id: 0,
            due: None,
            leave_timeout: None,
        }
    }

    /// Adds a job, and returns its ID.
    pub(crate) fn add(&mut self, job: Job<I>) -> u64 {
        self.next_id += 1;
        self.schedule.jobs.insert(self.next_id, job);
        self.next_id
    }

    /// Leaves the time of a step-down to the schedule. Returns `false` if there are no jobs.
    pub(crate) fn defer_step_down(&mut self, now: Instant) -> bool {
        if self.schedule.jobs.is_empty() {
            return false;
        }
        self.schedule.step_down();
        self.due = Some(now);
        true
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

    /// Advances the jobs to the current time and their `leaders`, and decides.
    pub(crate) fn step(
        &mut self,
        now: Instant,
        wall: Duration,
        leaders: Vec<(u64, Leader<I>)>,
    ) -> Decision {
        for (id, leader) in leaders {
            if let Some(job) = self.schedule.jobs.get_mut(&id) {
                job.update(now, wall, leader);
            }
        }
        let decision = self.schedule.decide(now);

        // A command may have asked for an earlier decision while the leaders were being read.
        if !decision.may_leave && !self.schedule.jobs.is_empty() {
            let next = now + self.schedule.delay(wall);
            self.due.get_or_insert(next);
        }
        decision
    }

    /// Returns what the tasks of the jobs wait for: each run's tick, and whether it has timed out.
    pub(crate) fn runs(&self) -> Vec<Option<(u64, bool)>> {
        let runs = self.schedule.jobs.values().map(|job| job.run);
        runs.map(|run| run.map(|run| (run.tick, run.has_timed_out)))
            .collect()
    }
}
