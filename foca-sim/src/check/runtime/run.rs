//! A runtime check in progress: its random faults, its recovery and its clock.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use foca_core::Instant;

use super::cluster::{Cluster, START_WINDOW};
use super::devices;
use super::faults::Faults;
use super::invariant::{Invariant, Violation};
use super::outcome::Outcome;
use super::plan::UNRELIABLE;
use super::workload::Workload;
use super::world::World;
use crate::Link;
use crate::check::{Plan, heals_within};

/// Time limit for electing a leader once views have converged.
const ELECTS_WITHIN: Duration = Duration::from_secs(10);

/// How long a member must remain the leader for the election to count as stable.
const STABLE_FOR: Duration = Duration::from_secs(3);

/// Probe periods by which an outage in a drill may outlast the pause tolerance.
const OUTAGE_PERIODS_MAX: u32 = 25;

/// Runs a plan in its world. Every eighth seed runs twice, to check that runs are reproducible.
pub(super) fn check(plan: &Plan, world: fn(&Plan) -> World, execute: fn(&mut Run<'_>)) -> Outcome {
    let run = || {
        let mut run = Run::new(plan, world(plan));
        if let Err(payload) = catch_unwind(AssertUnwindSafe(|| execute(&mut run))) {
            let message = payload
                .downcast_ref::<String>()
                .map(String::as_str)
                .or_else(|| payload.downcast_ref::<&str>().copied());
            let message = message.unwrap_or("a panic without a message").to_owned();
            run.cluster.violate(Invariant::Panic, message);
        }
        run.into_outcome()
    };
    let mut outcome = run();
    if plan.seed % 8 == 1 && run() != outcome {
        outcome.violations.push(Violation {
            invariant: Invariant::Replay,
            at: Instant::ZERO,
            seen: "a second run of the plan differs".to_owned(),
        });
    }
    outcome
}

pub(super) struct Run<'a> {
    pub(super) cluster: Cluster<'a>,
    pub(super) faults: Faults,
    pub(super) workload: Workload,
    pub(super) minority_led_for: Option<Duration>,
    /// When views agreed after the latest network fault or pause.
    pub(super) healed_at: Instant,
    /// Interval at which applications run and invariants are checked.
    pub(super) tick: Duration,
    next_tick: Instant,
    /// The time from which the plan counts.
    origin: Instant,
}

enum Step {
    StartMember(u16),
    StartFault(usize),
    EndFault(usize),
}

impl<'a> Run<'a> {
    fn new(plan: &'a Plan, world: World) -> Self {
        let is_reliable = !UNRELIABLE.iter().any(|feature| plan.has(*feature));
        let tick = plan.config.probe_period / 4;
        Self {
            cluster: Cluster::new(plan, world),
            faults: Faults::default(),
            workload: Workload::new(is_reliable),
            minority_led_for: None,
            healed_at: Instant::ZERO,
            tick,
            next_tick: Instant::ZERO + tick,
            origin: Instant::ZERO,
        }
    }

    pub(super) fn inject_faults(&mut self) {
        let cluster = &mut self.cluster;
        let plan = cluster.plan;
        let line = format!(
            "{:?}, pause tolerance {:?}",
            cluster.world, cluster.pause_tolerance
        );
        cluster.note(line);
        (0..cluster.world.devices).for_each(|index| devices::boot(cluster, index));

        let mut steps = Vec::new();
        self.origin = self.cluster.now();
        if !self.cluster.world.is_old {
            for host in 0..plan.nodes {
                let at = self.cluster.rng.below(START_WINDOW.as_millis() as u64);
                steps.push((Duration::from_millis(at), Step::StartMember(host)));
            }
        }
        for (position, planned) in plan.faults.iter().enumerate() {
            let end = (planned.at + planned.lasts).min(plan.calm_at);
            steps.push((planned.at, Step::StartFault(position)));
            steps.push((end, Step::EndFault(position)));
        }
        steps.sort_by_key(|(at, _)| *at);

        for (at, step) in steps {
            self.advance_to(self.origin + at);
            let cluster = &mut self.cluster;
            match step {
                Step::StartMember(host) => cluster.start(host),
                Step::StartFault(position) => self.faults.start(cluster, &plan.faults[position]),
                Step::EndFault(position) => self.faults.end(cluster, &plan.faults[position]),
            }
        }

        self.advance_to(self.calm_at());
        self.cluster.note("all faults end".to_owned());
        self.cluster.set_link(&Link::default());
    }

    /// Returns when the random faults end.
    pub(super) fn calm_at(&self) -> Instant {
        self.origin + self.cluster.plan.calm_at
    }

    /// Runs until views converge and a leader is stable. Returns `false` after recording a
    /// violation.
    pub(super) fn recover(&mut self) -> bool {
        let plan = self.cluster.plan;
        let deadline = self.cluster.now() + heals_within(&plan.config, self.cluster.world.size());
        let elections = 0..self.cluster.world.elections.len();
        let mut agreed_since = None;
        let mut elected_since = None;

        loop {
            self.advance(self.tick);
            let now = self.cluster.now();
            if let Some(difference) = self.cluster.view_mismatch() {
                if now > deadline {
                    self.cluster.violate(Invariant::Views, difference);
                    return false;
                }
                (agreed_since, elected_since) = (None, None);
                continue;
            }

            let agreed = *agreed_since.get_or_insert(now);
            // Election ranks may spread later than membership, so two leaders are tolerated until
            // the election time limit has passed.
            let is_over = self.workload.is_reliable || now >= agreed + ELECTS_WITHIN;
            match elections
                .clone()
                .find_map(|index| self.election_problem(index))
            {
                None if now >= *elected_since.get_or_insert(now) + STABLE_FOR && is_over => {
                    if !std::mem::replace(&mut self.workload.is_reliable, true) {
                        self.healed_at = agreed;
                    }
                    return true;
                }
                None => {}
                Some(problem) if now >= agreed + ELECTS_WITHIN => {
                    let seen = format!("{problem}, {ELECTS_WITHIN:?} after views agreed");
                    self.cluster.violate(Invariant::Leader, seen);
                    return false;
                }
                Some(_) => elected_since = None,
            }
        }
    }

    fn election_problem(&mut self, election: usize) -> Option<String> {
        let cluster = &mut self.cluster;
        let leaders = cluster.leaders_of(election);
        let quorum = cluster.world.elections[election].quorum;
        if leaders.len() != usize::from(cluster.candidates(election).len() >= quorum) {
            return Some(format!("{leaders:?} lead election {election}"));
        }
        let leader = &cluster.processes[leaders.first()?];
        if !leader.jobs[&election].has_written {
            return Some(format!(
                "the store of election {election} rejects {leaders:?}"
            ));
        }
        let leader = leader.node.identity();
        let hosts: Vec<u16> = cluster.processes.keys().copied().collect();
        hosts.into_iter().find_map(|host| {
            let named = cluster.call(host, |process, _| {
                Some(process.jobs.get(&election)?.election.leader())
            })??;
            let named = named.map(|member| member.id);
            (named != Some(leader))
                .then(|| format!("{leader} leads election {election}, but {host} names {named:?}"))
        })
    }

    /// Returns a random duration below `limit`.
    pub(super) fn random_time(&mut self, limit: Duration) -> Duration {
        Duration::from_micros(self.cluster.rng.below(limit.as_micros() as u64))
    }

    /// Returns the length of an outage, which may or may not exceed the pause tolerance.
    pub(super) fn random_outage(&mut self) -> Duration {
        let cluster = &mut self.cluster;
        let most = cluster.plan.config.probe_period * OUTAGE_PERIODS_MAX;
        let most = most + cluster.pause_tolerance * cluster.rng.below(2) as u32;
        self.random_time(most)
    }

    pub(super) fn random_host(&mut self) -> u16 {
        self.cluster.rng.below(self.cluster.plan.nodes.into()) as u16
    }

    pub(super) fn advance(&mut self, time: Duration) {
        self.advance_to(self.cluster.now() + time);
    }

    /// Lets time pass without running the applications.
    pub(super) fn skip(&mut self, time: Duration) {
        self.cluster.network.run_for(time);
        self.next_tick = self.cluster.now() + self.tick;
    }

    /// Runs until `is_done` returns true or `limit` elapses. Returns `false` on timeout.
    pub(super) fn advance_until(
        &mut self,
        limit: Duration,
        is_done: impl Fn(&Cluster<'_>) -> bool,
    ) -> bool {
        let deadline = self.cluster.now() + limit;
        while !is_done(&self.cluster) {
            if self.cluster.now() >= deadline {
                return false;
            }
            self.advance_to(self.next_tick);
        }
        true
    }

    pub(super) fn advance_to(&mut self, until: Instant) {
        while self.next_tick <= until {
            self.cluster.network.run_until(self.next_tick);
            self.workload.tick(&mut self.cluster);
            self.next_tick = self.next_tick + self.tick;
        }
        self.cluster.network.run_until(until);
    }

    fn into_outcome(self) -> Outcome {
        let mut coverage = self.cluster.world.dimensions();
        coverage.extend(self.cluster.covered.iter().map(|name| (*name, true)));
        let network = &self.cluster.network;
        Outcome {
            coverage,
            trace_hash: network.trace_hash(),
            log_hash: hash_log(&self.cluster.log),
            datagrams: network.stats().datagrams_sent,
            virtual_time: network.now().duration_since(Instant::ZERO),
            violations: self.cluster.violations,
            log: self.cluster.log,
            minority_led_for: self.minority_led_for,
        }
    }
}

/// Hashes a log with FNV-1a, which unlike the standard library's hasher never changes.
fn hash_log(log: &[(Instant, String)]) -> u64 {
    let bytes = log
        .iter()
        .flat_map(|(at, line)| at.as_micros().to_le_bytes().into_iter().chain(line.bytes()));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
