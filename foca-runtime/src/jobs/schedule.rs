//! All jobs of a member. A handover moves them together, so it needs a moment that suits all.

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use foca_core::{Event, Instant};

use crate::Addressable;
use crate::jobs::job::{Job, Leader};

/// Time between decisions while a tick, a run or a handover is pending.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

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
}

pub(crate) struct Schedule<I> {
    pub(crate) jobs: BTreeMap<u64, Job<I>>,
    stage: Stage,
    wants_step_down: bool,
    /// Since when another member would be a better leader.
    unfit_since: Option<Instant>,
    pub(crate) ticks_skipped: u64,
}

impl<I: Addressable> Schedule<I> {
    pub(crate) const fn new() -> Self {
        Self {
            jobs: BTreeMap::new(),
            stage: Stage::Running,
            wants_step_down: false,
            unfit_since: None,
            ticks_skipped: 0,
        }
    }

    /// Asks for a handover, which does not wait for running jobs.
    pub(crate) const fn step_down(&mut self) {
        self.wants_step_down = true;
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

    pub(crate) fn on_event(&mut self, now: Instant, event: &Event<I>) {
        let (Event::MemberLeft(peer) | Event::MemberDown(peer) | Event::Renamed { from: peer, .. }) =
            event
        else {
            return;
        };
        let has_failed = !matches!(event, Event::MemberLeft(_));
        for job in self.jobs.values_mut() {
            job.on_departed(now, peer, has_failed);
        }
    }

    /// Starts the runs that are due, and returns the other actions. Update all jobs first.
    pub(crate) fn decide(&mut self, now: Instant) -> Decision {
        let decision = self.decide_handover(now);
        for job in self.jobs.values_mut() {
            self.ticks_skipped += take(&mut job.skipped);
        }
        decision
    }

    /// Returns the time until the next decision. `wall` is the Unix time.
    pub(crate) fn delay(&self, wall: Duration) -> Duration {
        // Waking at every full second also notices a step of the clock, and a suspend.
        let until_second = Duration::from_micros(1_000_000 - u64::from(wall.subsec_micros()));
        let is_busy = self.jobs.values().any(Job::is_busy) || self.unfit_since.is_some();
        if is_busy || self.wants_step_down || self.stage != Stage::Running {
            until_second.min(POLL_INTERVAL)
        } else {
            until_second
        }
    }

    fn decide_handover(&mut self, now: Instant) -> Decision {
        let is_running = self.any(Job::is_awaited);
        if self.stage == Stage::Stopped {
            return Decision {
                step_down: self.any(|job| job.leader == Leader::Me),
                may_leave: !is_running,
            };
        }

        // A member that stays could overlap with its successor again and again, so it always waits
        // for its runs. To keep the bound of a leave, it starts none that might end after that.
        let problem = self.problem();
        self.unfit_since = problem.as_ref().map(|_| self.unfit_since.unwrap_or(now));
        let longest = self.longest_timeout();
        let unfit_until = self.unfit_since.map(|since| since + longest + longest);
        let ends_in_time = |job: &Job<I>| unfit_until.is_none_or(|end| now + job.timeout <= end);

        // Jobs that overlap may never be idle together. Their last runs then end after the handover.
        let is_overdue = matches!(self.stage, Stage::Leaving(deadline) if now >= deadline);
        for job in self.jobs.values_mut() {
            if is_overdue {
                job.skip_owed(now, "this member is leaving");
            } else if !ends_in_time(job) {
                job.skip_owed(now, "this member is stepping down");
            }
        }

        if self.jobs.values().all(|job| job.can_hand_over(now)) {
            if is_overdue || (self.stage != Stage::Running && !is_running) {
                // A leave first flushes, and followers would trust this member with ticks meanwhile.
                self.stage = Stage::Stopped;
                return Decision {
                    step_down: self.any(|job| !matches!(job.leader, Leader::Peer(_))),
                    may_leave: !is_running,
                };
            }

            if let Some(problem) = problem.filter(|_| !is_running) {
                tracing::warn!("this member steps down, because {problem}");
                self.wants_step_down = true;
            }
            if take(&mut self.wants_step_down) {
                return Decision {
                    step_down: true,
                    may_leave: false,
                };
            }
        }

        for job in self.jobs.values_mut().filter(|job| ends_in_time(job)) {
            job.start(now);
        }
        Decision::default()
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
