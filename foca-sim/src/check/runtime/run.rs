//! The phases of a runtime check: random faults, recovery, and scripted single faults (drills).

use std::time::Duration;

use foca_core::Instant;

use super::cluster::{Cluster, ElectionApi, START_WINDOW};
use super::faults::Faults;
use super::invariant::Invariant;
use super::workload::Workload;
use super::{Outcome, UNRELIABLE};
use crate::Link;
use crate::check::{Plan, heals_within};

/// Time limit for electing a leader once views have converged.
const ELECTS_WITHIN: Duration = Duration::from_secs(10);

/// Time limit for electing a leader when applications use the polling API. It is long because
/// `step_down` has to guess a fencing token that the external store accepts, and host clocks are up
/// to two hours apart.
const GUESSES_WITHIN: Duration = Duration::from_secs(120);

/// How long a member must remain the leader for the election to count as stable.
const STABLE_FOR: Duration = Duration::from_secs(3);

pub(super) struct Run<'a> {
    pub(super) cluster: Cluster<'a>,
    pub(super) faults: Faults,
    pub(super) workload: Workload,
    pub(super) minority_led_for: Option<Duration>,
    /// Interval at which applications run and invariants are checked.
    pub(super) tick: Duration,
    next_tick: Instant,
}

enum Step {
    StartMember(u16),
    StartFault(usize),
    EndFault(usize),
}

impl<'a> Run<'a> {
    pub(super) fn new(plan: &'a Plan) -> Self {
        let is_reliable = !UNRELIABLE.iter().any(|feature| plan.has(*feature));
        let tick = plan.config.probe_period / 4;
        Self {
            cluster: Cluster::new(plan),
            faults: Faults::default(),
            workload: Workload::new(is_reliable),
            minority_led_for: None,
            tick,
            next_tick: Instant::ZERO + tick,
        }
    }

    pub(super) fn execute(&mut self) {
        let plan = self.cluster.plan;
        self.inject_faults();
        self.workload.is_busy = false;
        if !self.recover() {
            return;
        }
        // Drills start from a network without delayed datagrams.
        if plan.link.reordered_per_million > 0 {
            self.advance_to(Instant::ZERO + plan.calm_at + plan.link.reordered_by);
            if !self.recover() {
                return;
            }
        }
        // Any restarts still pending are for processes that another fault already restarted.
        self.cluster.restarts_pending.clear();
        self.run_drills();
    }

    pub(super) fn inject_faults(&mut self) {
        let Cluster {
            plan,
            election_api,
            pause_tolerance,
            ..
        } = self.cluster;
        self.cluster.note(format!(
            "{election_api:?}, pause tolerance {pause_tolerance:?}"
        ));
        let mut steps = Vec::new();
        for host in 0..plan.nodes {
            let at = Duration::from_millis(self.cluster.rng.below(START_WINDOW.as_millis() as u64));
            steps.push((at, Step::StartMember(host)));
        }
        for (position, planned) in plan.faults.iter().enumerate() {
            let end = (planned.at + planned.lasts).min(plan.calm_at);
            steps.push((planned.at, Step::StartFault(position)));
            steps.push((end, Step::EndFault(position)));
        }
        steps.sort_by_key(|(at, _)| *at);
        for (at, step) in steps {
            self.advance_to(Instant::ZERO + at);
            let cluster = &mut self.cluster;
            match step {
                Step::StartMember(host) => cluster.start(host),
                Step::StartFault(position) => self.faults.start(cluster, &plan.faults[position]),
                Step::EndFault(position) => self.faults.end(cluster, &plan.faults[position]),
            }
        }
        self.advance_to(Instant::ZERO + plan.calm_at);
        self.cluster.note("all faults end".to_owned());
        self.cluster.network.set_link(Link::default());
    }

    /// Runs until views converge and a leader is stable. Returns `false` after recording a
    /// violation.
    pub(super) fn recover(&mut self) -> bool {
        let plan = self.cluster.plan;
        let deadline = self.cluster.now() + heals_within(&plan.config, plan.nodes);
        let limit = match self.cluster.election_api {
            ElectionApi::Polling => GUESSES_WITHIN,
            ElectionApi::Election { .. } => ELECTS_WITHIN,
        };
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
            match self.election_problem() {
                None if now >= *elected_since.get_or_insert(now) + STABLE_FOR && is_over => {
                    self.workload.is_reliable = true;
                    return true;
                }
                None => {}
                Some(problem) if now >= agreed + limit => {
                    let seen = format!("{problem}, {limit:?} after views agreed");
                    self.cluster.violate(Invariant::Leader, seen);
                    return false;
                }
                Some(_) => elected_since = None,
            }
        }
    }

    fn election_problem(&mut self) -> Option<String> {
        let cluster = &mut self.cluster;
        let leaders = cluster.leaders();
        if leaders.len() != usize::from(cluster.candidates() >= cluster.quorum()) {
            return Some(format!("{leaders:?} lead"));
        }
        let leader = &cluster.processes[leaders.first()?];
        if !leader.has_written {
            return Some(format!("the store rejects {leaders:?}"));
        }
        let leader = leader.node.identity();
        let hosts: Vec<u16> = cluster.processes.keys().copied().collect();
        hosts.into_iter().find_map(|host| {
            let named =
                cluster.call(host, |process, _| Some(process.election.as_ref()?.leader()))??;
            let named = named.map(|member| member.id);
            (named != Some(leader)).then(|| format!("{leader} leads, but {host} names {named:?}"))
        })
    }

    pub(super) fn advance(&mut self, time: Duration) {
        self.advance_to(self.cluster.now() + time);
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

    pub(super) fn into_outcome(self) -> Outcome {
        let network = &self.cluster.network;
        Outcome {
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
