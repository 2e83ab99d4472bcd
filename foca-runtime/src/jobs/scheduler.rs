//! The schedule of a running node, with the elections of its jobs and its timer.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use foca_core::Instant;

use crate::Addressable;
use crate::election::spec::ElectionSpec;
use crate::jobs::job::{Job, Leader};
use crate::jobs::schedule::{Decision, Schedule};

pub(crate) struct Scheduler<I> {
    pub(crate) schedule: Schedule<I>,
    /// The election of each job. The references are weak, so that no filter is dropped under the
    /// node lock.
    pub(crate) elections: BTreeMap<u64, Weak<ElectionSpec<I>>>,
    next_id: u64,
    /// The time of the next decision.
    pub(crate) due: Option<Instant>,
    /// Whether one of the elections has had a leader.
    pub(crate) has_seen_leader: bool,
    /// The timeout of the graceful leave that waits for the jobs.
    pub(crate) leave_timeout: Option<Duration>,
}

impl<I: Addressable> Scheduler<I> {
    pub(crate) const fn new() -> Self {
        Self {
            schedule: Schedule::new(),
            elections: BTreeMap::new(),
            next_id: 0,
            due: None,
            has_seen_leader: false,
            leave_timeout: None,
        }
    }

    /// Adds a job, and returns its ID.
    pub(crate) fn add(&mut self, job: Job<I>, election: Weak<ElectionSpec<I>>) -> u64 {
        self.next_id += 1;
        self.schedule.jobs.insert(self.next_id, job);
        self.elections.insert(self.next_id, election);
        self.next_id
    }

    pub(crate) fn remove(&mut self, id: u64) {
        self.schedule.jobs.remove(&id);
        self.elections.remove(&id);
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
            self.due.get_or_insert(now + self.schedule.delay(wall));
        }
        decision
    }

    /// Returns whether a job has a run to start or to cancel.
    pub(crate) fn has_work(&self) -> bool {
        let mut runs = self.schedule.jobs.values().filter_map(|job| job.run);
        runs.any(|run| !run.is_taken || run.has_timed_out)
    }
}
