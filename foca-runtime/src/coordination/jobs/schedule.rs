//! All jobs of a member. A handover moves them together, so it needs a moment that suits all.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::{Arc, Weak};
use std::time::Duration;

use foca_core::Instant;

use crate::coordination::election::record::{JOB_RECEIPTS_MAX, Receipts};
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::jobs::job::{Job, Leader};

/// Time between decisions during a run or a handover.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Time for which the application may still take a run after the handover. This bounds a leave.
const LAST_OFFER_MAX: Duration = Duration::from_secs(1);

/// What a member must do now, besides its runs.
#[derive(Default)]
pub(crate) struct Decision {
    pub(crate) step_down: bool,
    pub(crate) may_leave: bool,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum Stage {
    Running,
    /// The jobs keep ticking until none is running, or until this time.
    Leaving(Instant),
    /// The member has handed over, and starts no further run.
    Stopped,
    /// Its last runs have ended too.
    Left,
}

pub(crate) struct Schedule<I> {
    pub(super) jobs: BTreeMap<u64, Job<I>>,
    stage: Stage,
    /// Since when another member would be a better leader.
    unfit_since: Option<Instant>,
    pub(super) ticks_skipped: u64,
    pub(super) runs_failed: u64,
}

impl<I> Schedule<I> {
    pub(crate) const fn new() -> Self {
        Self {
            jobs: BTreeMap::new(),
            stage: Stage::Running,
            unfit_since: None,
            ticks_skipped: 0,
            runs_failed: 0,
        }
    }

    /// Returns the elections that have jobs.
    pub(crate) fn elections(&self) -> Vec<Weak<ElectionSpec<I>>> {
        let mut elections: Vec<Weak<_>> = Vec::new();
        for job in self.jobs.values() {
            if !elections.iter().any(|other| other.ptr_eq(&job.election)) {
                elections.push(job.election.clone());
            }
        }
        elections
    }

    pub(crate) fn jobs_of(
        &mut self,
        spec: &Arc<ElectionSpec<I>>,
    ) -> impl Iterator<Item = &mut Job<I>> {
        let jobs = self.jobs.values_mut();
        jobs.filter(|job| job.election.as_ptr() == Arc::as_ptr(spec))
    }

    /// Returns the receipts for this member's record.
    pub(crate) fn receipts(&mut self) -> Receipts {
        let jobs = self.jobs.values_mut().take(JOB_RECEIPTS_MAX);
        Arc::new(jobs.map(|job| (job.key, job.publish())).collect())
    }

    /// Asks to stop.
    pub(crate) fn leave(&mut self, now: Instant) {
        if self.stage != Stage::Running {
            return;
        }
        self.stage = Stage::Leaving(now + self.longest_timeout());
        for job in self.jobs.values().filter(|job| job.is_awaited()) {
            let (name, seconds) = (&job.name, job.timeout.as_secs_f64());
            tracing::info!("leaving waits for job {name}, for at most {seconds} s");
        }
    }

    pub(crate) fn has_left(&self) -> bool {
        self.stage == Stage::Left
    }

    /// Starts the runs that are due, and returns the other actions. Update all jobs first.
    pub(crate) fn decide(&mut self, now: Instant) -> Decision {
        let decision = self.decide_handover(now);
        for job in self.jobs.values_mut() {
            self.ticks_skipped += take(&mut job.skipped);
            self.runs_failed += take(&mut job.failed);
        }
        decision
    }

    /// Returns the time until the next decision. `wall` is the Unix time.
    pub(crate) fn delay(&self, wall: Duration) -> Duration {
        // Waking at every full second also notices a step of the clock, and a suspend.
        let until_second = Duration::from_micros(1_000_000 - u64::from(wall.subsec_micros()));
        let is_busy = self.any(|job| job.run.is_some()) || self.unfit_since.is_some();
        if is_busy || self.stage != Stage::Running {
            until_second.min(POLL_INTERVAL)
        } else {
            until_second
        }
    }

    fn decide_handover(&mut self, now: Instant) -> Decision {
        // Jobs that overlap may never be idle together. Their last runs then end after the handover.
        let is_running = self.any(Job::is_awaited);
        match self.stage {
            Stage::Leaving(deadline) if now >= deadline || !is_running => {
                // A leave first flushes, which would delay the successor.
                return self.stop(now, self.any(|job| job.leader != Leader::Peer));
            }
            Stage::Stopped | Stage::Left => {
                return self.stop(now, self.any(|job| job.leader == Leader::Me));
            }
            Stage::Running | Stage::Leaving(_) => {}
        }

        // A member that stays could overlap with its successor again and again, so it always waits
        // for its runs. To keep the bound of a leave, it starts none that might end after that.
        let problem = self.problem();
        self.unfit_since = problem.as_ref().map(|_| self.unfit_since.unwrap_or(now));
        let longest = self.longest_timeout();
        let unfit_until = self.unfit_since.map(|since| since + longest + longest);
        let ends_in_time = |job: &Job<I>| unfit_until.is_none_or(|end| now + job.timeout <= end);
        if let Some(problem) = problem.filter(|_| !is_running) {
            tracing::warn!("this member steps down, because {problem}");
            return Decision {
                step_down: true,
                may_leave: false,
            };
        }

        for job in self.jobs.values_mut().filter(|job| ends_in_time(job)) {
            job.start(now);
        }
        Decision::default()
    }

    /// Starts no further run, and lets the leave proceed once the last ones have ended.
    fn stop(&mut self, now: Instant, step_down: bool) -> Decision {
        for job in self.jobs.values_mut() {
            job.expire_offer(now, LAST_OFFER_MAX);
        }
        let may_leave = !self.any(Job::is_awaited);
        self.stage = if may_leave {
            Stage::Left
        } else {
            Stage::Stopped
        };
        Decision {
            step_down,
            may_leave,
        }
    }

    /// Returns the time for which a leave may wait before the handover, and again after it.
    fn longest_timeout(&self) -> Duration {
        let timeouts = self.jobs.values().map(|job| job.timeout);
        timeouts.max().unwrap_or_default()
    }

    /// Returns why another member would be a better leader, if there is a reason.
    fn problem(&self) -> Option<String> {
        if self.any(|job| job.clock_went_back) {
            return Some("its clock went back".to_owned());
        }
        let failing = self.jobs.values().filter(|job| job.keeps_failing);
        let names: Vec<_> = failing.map(|job| job.name.as_str()).collect();
        (!names.is_empty()).then(|| format!("a job keeps failing: {}", names.join(", ")))
    }

    fn any(&self, predicate: impl Fn(&Job<I>) -> bool) -> bool {
        self.jobs.values().any(predicate)
    }
}
