//! Execution of a plan: bootstrap, faults, convergence, one graceful leave and a full restart.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use foca_core::{Event, Instant, Rules};

use super::checker::{Checker, Rule, Violation};
use super::checkers;
use super::cluster::Cluster;
use super::convergence;
use super::coverage::Reached;
use super::fault::Life;
use super::identity::Id;
use super::injector::FaultInjector;
use super::mutation::{Mutate, unmutated};
use super::plan::Plan;
use super::time_limits;
use super::trace::TraceEvent;
use foca_sim_network::random::Dice;

/// The result of running a [`Plan`].
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The first violation of each rule.
    pub violations: Vec<Violation>,
    /// A hash of all datagrams sent and delivered.
    pub trace_hash: u64,
    /// All membership events, each with its time and the address of the member that emitted it.
    pub reports: Vec<(Instant, u16, Event<Id>)>,
    /// Coverage counters for rare protocol events.
    pub reached: Reached,
    /// Total number of datagrams sent.
    pub datagrams: u64,
    /// The length of the run in virtual time.
    pub virtual_time: Duration,
    /// Time from the end of the faults until views converged, or `None` if they did not.
    pub healed_after: Option<Duration>,
    /// Time from the restart of all processes until views converged, or `None` if they did not.
    pub restarted_after: Option<Duration>,
}

/// Runs a plan twice, checking all rules and that both runs are identical.
#[must_use]
pub fn check(plan: &Plan) -> Outcome {
    check_mutated(plan, &unmutated)
}

/// Like [`check`], with bugs injected by `mutate`.
#[must_use]
pub fn check_mutated(plan: &Plan, mutate: &Mutate) -> Outcome {
    let mut outcome = run(plan, mutate);
    let again = run(plan, mutate);
    if again != outcome {
        outcome.violations.push(Violation {
            rule: Rule::Replay,
            at: Instant::ZERO,
            expected: "identical traces and events in two runs of the same plan".into(),
            seen: format!(
                "{:016x} and {} events, then {:016x} and {}",
                outcome.trace_hash,
                outcome.reports.len(),
                again.trace_hash,
                again.reports.len(),
            ),
        });
    }
    outcome
}

/// Runs a plan once, checking all rules except [`Rule::Replay`].
#[must_use]
pub fn run(plan: &Plan, mutate: &Mutate) -> Outcome {
    let mut run = Run::new(plan, mutate);
    let panicked = catch_unwind(AssertUnwindSafe(|| run.all())).err();
    if let Some(payload) = panicked {
        let text = payload
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| payload.downcast_ref::<&str>().copied());
        run.violations.push(Violation {
            rule: Rule::Panic,
            at: run.cluster.network.now(),
            expected: "no panic".into(),
            seen: text.unwrap_or("a panic without a message").to_owned(),
        });
    }
    run.outcome()
}

/// Interval at which checkers inspect the cluster and flood faults inject datagrams.
const TICK: Duration = Duration::from_millis(250);

/// Number of simulation ticks between a member's join requests to the seeds.
const ANNOUNCE_TICKS: u64 = 16;

struct Run<'a> {
    plan: &'a Plan,
    cluster: Cluster<'a>,
    injector: FaultInjector,
    checkers: Vec<Box<dyn Checker>>,
    violations: Vec<Violation>,
    ticks: u64,
    reports: Vec<(Instant, u16, Event<Id>)>,
    healed_after: Option<Duration>,
    restarted_after: Option<Duration>,
    /// The member that is currently leaving gracefully. No peer may report this member as down.
    departing: Option<Id>,
    is_fault_free: bool,
}

impl<'a> Run<'a> {
    fn new(plan: &'a Plan, mutate: &'a Mutate) -> Self {
        Self {
            plan,
            cluster: Cluster::new(plan, mutate),
            injector: FaultInjector::default(),
            checkers: checkers::all(plan),
            violations: vec![],
            ticks: 0,
            reports: vec![],
            healed_after: None,
            restarted_after: None,
            departing: None,
            is_fault_free: false,
        }
    }

    fn all(&mut self) {
        self.inject_faults();
        FaultInjector::restore_network(&mut self.cluster);
        let limit = time_limits::heals_within(&self.plan.config, self.plan.nodes)
            + time_limits::outranks_within(&self.plan.config, self.cluster.generation_lost);
        self.healed_after = self.await_convergence(limit, None);
        if self.healed_after.is_some() {
            self.leave_one();
            self.restart();
        }
    }

    /// Starts the members and runs the fault schedule to its end.
    fn inject_faults(&mut self) {
        let mut steps: Vec<(Duration, u8, Step)> = vec![];
        let mut rng = Dice::new(self.plan.seed);
        let spread = self.plan.config.probe_period * 2;
        for addr in 0..self.plan.nodes {
            let at = spread * rng.below(1_000) as u32 / 1_000;
            steps.push((at, 0, Step::StartMember(addr)));
        }
        for (position, planned) in self.plan.faults.iter().enumerate() {
            let end = (planned.at + planned.lasts).min(self.plan.calm_at);
            steps.push((planned.at, 1, Step::StartFault(position)));
            steps.push((end, 2, Step::EndFault(position)));
        }
        steps.sort_by_key(|(at, order, _)| (*at, *order));
        let plan = self.plan;
        for (at, _, step) in steps {
            self.advance(Instant::ZERO + at);
            match step {
                Step::StartMember(addr) => self.cluster.start(Id::first(addr), vec![]),
                Step::StartFault(position) => {
                    self.injector
                        .start(&mut self.cluster, &plan.faults[position]);
                }
                Step::EndFault(position) => {
                    self.injector.end(&mut self.cluster, &plan.faults[position])
                }
            }
        }
        self.advance(Instant::ZERO + self.plan.calm_at);
    }

    /// Runs until views converge and stay stable, and returns the time to convergence.
    ///
    /// If convergence takes longer than `limit`, returns `None` and records a violation of `rule`.
    /// If no `rule` is given, the kind of error that remains in the views determines which rule was
    /// violated.
    fn await_convergence(&mut self, limit: Duration, rule: Option<Rule>) -> Option<Duration> {
        let started = self.cluster.network.now();
        let stays = time_limits::settles_within(&self.plan.config);
        let mut exact_since: Option<Instant> = None;
        loop {
            let now = self.cluster.network.now();
            match (convergence::has_converged(&self.cluster), exact_since) {
                (true, None) => exact_since = Some(now),
                (true, Some(since)) if now.duration_since(since) >= stays => {
                    return Some(since.duration_since(started));
                }
                (true, Some(_)) => {}
                (false, _) => exact_since = None,
            }
            if exact_since.is_none() && now.duration_since(started) > limit {
                if let Some(mut violation) = convergence::first_difference(&self.cluster) {
                    violation.rule = rule.unwrap_or(violation.rule);
                    violation.expected += &format!(", {limit:?} after the faults");
                    self.violate(violation);
                }
                return None;
            }
            self.advance(now + TICK);
        }
    }

    /// Makes one member leave the converged cluster gracefully. No peer may report the leave as a
    /// failure.
    fn leave_one(&mut self) {
        let Some(leaver) = self.leaver() else {
            return;
        };
        self.is_fault_free = true;
        let reports_leaves = self.plan.config.rules == Rules::Native;
        // Without periodic gossip the leave notice only travels on probes, so a probe of the leaver
        // may fail first.
        let gossips = self.plan.config.periodic_gossip.is_some();
        self.departing = Some(leaver).filter(|_| reports_leaves && gossips);
        self.cluster
            .command(leaver.addr, |foca, now| foca.leave(now));
        let limit = time_limits::departs_within(&self.plan.config, self.plan.nodes);
        self.await_convergence(limit, None);
        self.departing = None;
        self.is_fault_free = false;
        self.cluster.crash(leaver.addr);
    }

    /// Picks the member that leaves: the one with the highest address, provided that at least two
    /// peers remain.
    fn leaver(&self) -> Option<Id> {
        let active_ids = self.cluster.active_ids();
        active_ids.last().copied().filter(|_| active_ids.len() >= 3)
    }

    /// Crashes all processes at once and restarts them, with or without their saved member lists.
    fn restart(&mut self) {
        let mut rng = Dice::new(self.plan.seed ^ 1);
        let saved = rng.below(2) == 0;
        let life = [Life::Same, Life::Next][rng.below(2) as usize];
        let ids = self.cluster.active_ids();
        let saved_state: Vec<_> = ids
            .iter()
            .filter_map(|id| self.cluster.crash(id.addr))
            .collect();
        let pause = self.plan.config.probe_period * rng.below(10) as u32;
        self.advance(self.cluster.network.now() + pause);
        for saved_state in saved_state {
            self.cluster.restart(saved_state, life, saved);
        }
        let limit = time_limits::heals_within(&self.plan.config, self.plan.nodes);
        self.restarted_after = self.await_convergence(limit, Some(Rule::Restart));
    }

    fn advance(&mut self, until: Instant) {
        loop {
            let tick = Instant::ZERO + TICK * u32::try_from(self.ticks + 1).unwrap_or(u32::MAX);
            self.cluster.network.run_until(tick.min(until));
            self.drain_trace();
            if tick > until {
                return;
            }
            self.ticks += 1;
            self.injector.send(&mut self.cluster, TICK);
            if self.ticks.is_multiple_of(ANNOUNCE_TICKS) {
                self.cluster.announce_all();
            }
            self.drain_trace();
            self.check_state();
        }
    }

    fn drain_trace(&mut self) {
        for (at, entry) in self.cluster.trace.take() {
            if let TraceEvent::Reported { process, event } = &entry {
                self.check_down_event(at, process.addr, event);
                self.reports.push((at, process.addr, event.clone()));
            }
            let mut found = vec![];
            for checker in &mut self.checkers {
                found.extend(checker.handle_event(at, &entry).err());
            }
            found
                .into_iter()
                .for_each(|violation| self.violate(violation));
        }
    }

    fn check_state(&mut self) {
        let mut found = vec![];
        for checker in &mut self.checkers {
            found.extend(checker.check_state(&self.cluster).err());
        }
        found
            .into_iter()
            .for_each(|violation| self.violate(violation));
    }

    /// Records a violation if `event` reports a running or gracefully leaving member as down while
    /// no fault is active.
    fn check_down_event(&mut self, at: Instant, observer: u16, event: &Event<Id>) {
        let Event::MemberDown(id) = event else {
            return;
        };
        let is_running = self.is_fault_free && self.cluster.active_ids().contains(id);
        let departed = self.departing == Some(*id);
        if is_running || departed {
            self.violate(Violation {
                rule: if is_running {
                    Rule::Accusation
                } else {
                    Rule::Goodbye
                },
                at,
                expected: format!("{observer} does not report {id} as failed without faults"),
                seen: format!("it reports {event:?}"),
            });
        }
    }

    /// Records a violation, unless one was already recorded for the same rule.
    fn violate(&mut self, violation: Violation) {
        if self
            .violations
            .iter()
            .all(|known| known.rule != violation.rule)
        {
            self.violations.push(violation);
        }
    }

    fn outcome(self) -> Outcome {
        let network = &self.cluster.network;
        Outcome {
            trace_hash: network.trace_hash(),
            reached: self.cluster.coverage(),
            reports: self.reports,
            datagrams: network.stats().datagrams_sent,
            virtual_time: network.now().duration_since(Instant::ZERO),
            violations: self.violations,
            healed_after: self.healed_after,
            restarted_after: self.restarted_after,
        }
    }
}

enum Step {
    StartMember(u16),
    StartFault(usize),
    EndFault(usize),
}
