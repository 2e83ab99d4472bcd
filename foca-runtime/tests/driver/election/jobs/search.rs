//! The guarantees of jobs under random faults, with a quorum of over half and clocks within 30 s.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use foca_core_support::random::SplitMix64;
use foca_core_support::{repeats, seed_count};
use foca_runtime::io::Instant;

use super::cluster::{Cluster, Run, SECOND};
use crate::support::poll::now_or_never;

/// The name and period of each job.
const JOBS: [(&str, u32); 2] = [("short", 1), ("long", 10)];

/// How long before a leader crashes, stalls or is cut off its ticks can repeat, without packet loss
/// and with it.
const EXPOSED_BEFORE: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(3)];

/// How long after it is cut off they can, because its pings for the latest tick had succeeded.
const EXPOSED_AFTER: Duration = SECOND;

/// The time that a candidate needs to be in touch again after a fault.
const RECOVERY: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Faults {
    /// Deploys, step-downs, changes of tags and small steps of the clocks.
    Graceful,
    /// Also crashes, pauses and partitions, each repaired before the next.
    Single,
    /// All these at once, with packet loss, and clocks that differ by up to 30 s.
    Overlapping,
}

/// The time between two faults or repairs.
struct Phase {
    since: Instant,
    /// The candidates that are running and not cut off, each with its start.
    in_touch: BTreeSet<(u16, Instant)>,
    /// The hosts that miss receipts. Under packet loss, a paused one is as slow to catch up.
    cut_off: Vec<u16>,
}

struct Search {
    cluster: Cluster,
    random: SplitMix64,
    faults: Faults,
    hosts: u16,
    is_lossy: bool,
    /// The times at which a tick that a host begins may repeat.
    exposures: Vec<(u16, RangeInclusive<Instant>)>,
    /// The hosts on the small side of a partition.
    cut_off: Vec<u16>,
    drained: BTreeSet<u16>,
    starts: BTreeMap<u16, Instant>,
    phases: Vec<Phase>,
    history: Vec<String>,
}

impl Search {
    fn new(seed: u64, faults: Faults) -> Self {
        let mut random = SplitMix64::new(seed);
        let hosts = [3, 3, 4, 5][random.below(4)];
        let cluster = Cluster::new(usize::from(hosts) / 2 + 1);
        let latency = [1, 1, 30][random.below(3)];
        cluster.net.set_latency(Duration::from_millis(latency));
        Self {
            cluster,
            random,
            faults,
            hosts,
            is_lossy: false,
            exposures: Vec::new(),
            cut_off: Vec::new(),
            drained: BTreeSet::new(),
            starts: BTreeMap::new(),
            phases: Vec::new(),
            history: Vec::new(),
        }
    }

    fn time(&mut self, seconds_max: usize) -> Duration {
        Duration::from_millis(self.random.below(seconds_max * 1_000) as u64)
    }

    fn wait(&mut self, seconds_max: usize) {
        let time = self.time(seconds_max);
        self.pass(time);
    }

    fn pass(&mut self, time: Duration) {
        let mut hosts = BTreeSet::new();
        let mut cut_off = self.cut_off.clone();
        for (host, process) in &self.cluster.processes {
            cut_off.extend((process.is_paused && self.is_lossy).then_some(host));
            if !(process.is_paused || self.cut_off.contains(host) || self.drained.contains(host)) {
                hosts.insert((*host, self.starts[host]));
            }
        }
        self.phases.push(Phase {
            since: self.cluster.net.now(),
            in_touch: hosts,
            cut_off,
        });
        self.cluster.run(time);
    }

    /// Returns the phases from [`RECOVERY`] before a run until just after it.
    fn phases_around(&self, run: &Run) -> &[Phase] {
        let start = self
            .phases
            .partition_point(|it| it.since + RECOVERY <= run.at);
        let end = self
            .phases
            .partition_point(|it| it.since <= run.at + SECOND);
        &self.phases[start.saturating_sub(1)..end]
    }

    /// Returns whether the host of the `second` run could know of the `first`: it has not just been
    /// cut off, and some candidate was in touch at both runs without a restart in between.
    fn could_know(&self, first: &Run, second: &Run) -> bool {
        let (then, now) = (self.phases_around(first), self.phases_around(second));
        let is_witness = |it| {
            then.iter()
                .chain(now)
                .all(|phase| phase.in_touch.contains(it))
        };
        now.iter()
            .all(|phase| !phase.cut_off.contains(&second.host))
            && now[0].in_touch.iter().any(is_witness)
    }

    fn note(&mut self, what: &str, host: u16) {
        let now = self.cluster.net.now();
        self.history.push(format!("{now}: {what} {host}"));
    }

    fn expose(&mut self, host: u16, after: Duration) {
        let now = self.cluster.net.now();
        let before = EXPOSED_BEFORE[usize::from(self.is_lossy)];
        let from = Instant::ZERO + now.duration_since(Instant::ZERO + before);
        self.exposures.push((host, from..=now + after));
    }

    fn start(&mut self, host: u16) {
        self.note("start", host);
        self.cluster.start(host);
        self.starts.insert(host, self.cluster.net.now());
        for (name, period) in JOBS {
            let duration = self.time(1) / 4 * period;
            self.cluster.add_job(host, name, period, duration);
        }
    }

    fn step_clock(&mut self, host: u16) {
        let ahead = self.time(if self.faults == Faults::Overlapping {
            30
        } else {
            3
        });
        self.note(&format!("clock {ahead:?} ahead on"), host);
        self.cluster.clocks.insert(host, ahead);
    }

    fn set_role(&mut self, host: u16, role: &str) {
        self.note(role, host);
        self.drained.retain(|other| *other != host);
        self.drained.extend((role != "worker").then_some(host));
        self.cluster
            .node(host)
            .set_tag("role", role)
            .expect("a short tag");
    }

    /// Cuts a minority with `host` off, in one direction or both.
    fn cut(&mut self, host: u16) {
        let mut side = vec![host];
        if self.hosts == 5 && self.random.below(2) == 0 {
            side.push((host + 1) % 5);
        }
        let rest: Vec<_> = (0..self.hosts).filter(|it| !side.contains(it)).collect();
        let kind = ["in", "out", "both"][self.random.below(3)];
        self.note(&format!("cut {side:?} {kind} with"), host);
        self.cluster.net.heal();
        if kind != "in" {
            self.cluster.net.cut_one_way(&side, &rest);
        }
        if kind != "out" {
            self.cluster.net.cut_one_way(&rest, &side);
        }
        for host in &side {
            self.expose(*host, EXPOSED_AFTER);
        }
        self.cut_off = side;
    }

    fn repair(&mut self, host: u16) {
        if !self.cluster.processes.contains_key(&host) {
            self.start(host);
        }
        self.cluster.process(host).is_paused = false;
        self.set_role(host, "worker");
    }

    fn heal(&mut self) {
        self.note("heal", 0);
        self.cluster.net.heal();
        self.cut_off.clear();
        self.cluster.net.lose_percent(0);
        self.is_lossy = false;
    }

    /// Injects a fault, most often into the leader.
    fn disturb(&mut self) {
        let any = self.random.below(self.hosts.into()) as u16;
        let leader = self.cluster.leader().filter(|_| self.random.below(3) > 0);
        let host = leader.unwrap_or(any);
        let process = self.cluster.processes.get(&host);
        if process.is_none_or(|it| it.is_paused) {
            return self.repair(host);
        }

        let kinds = [5, 9, 13][self.faults as usize];
        match self.random.below(kinds) {
            0 | 1 => {
                self.note("leave", host);
                self.cluster.leave(host);
            }
            2 => {
                self.note("step down", host);
                self.cluster.process(host).election.step_down();
            }
            3 => self.set_role(host, "drained"),
            4 => self.step_clock(host),
            5 => {
                self.note("crash", host);
                self.expose(host, Duration::ZERO);
                self.cluster.kill(host);
            }
            6 => {
                self.note("pause", host);
                self.expose(host, Duration::ZERO);
                self.cluster.process(host).is_paused = true;
            }
            7 | 8 => self.cut(host),
            9 => {
                let percent = 10 + self.random.below(31) as u16;
                self.note("loss", percent);
                self.cluster.net.lose_percent(percent.into());
                self.is_lossy = true;
            }
            10 => self.heal(),
            _ => (0..self.hosts).for_each(|host| self.repair(host)),
        }

        if self.faults == Faults::Overlapping {
            return self.wait(8);
        }
        self.wait([2, 12][self.faults as usize]);
        self.heal();
        let was_drained = self.drained.contains(&host);
        self.repair(host);

        // A deploy continues as soon as the new member is ready, or peers have its tags.
        self.cluster.run(u32::from(was_drained) * SECOND);
        let node = self.cluster.node(host);
        let is_ready = |_: &Cluster| now_or_never(node.ready()).is_some();
        self.cluster.run_until(30 * SECOND, is_ready);
        if self.faults == Faults::Single {
            self.cluster.run(8 * SECOND);
        }
        self.wait(4);
    }

    fn run(mut self) -> Result<(), String> {
        for host in 0..self.hosts {
            self.step_clock(host);
            self.start(host);
        }
        self.pass(20 * SECOND);
        for _ in 0..[8, 5, 15][self.faults as usize] {
            self.disturb();
        }
        self.heal();
        (0..self.hosts).for_each(|host| self.repair(host));
        self.pass([15, 20, 45][self.faults as usize] * SECOND);

        let mut problems = Vec::new();
        for (job, (name, period)) in JOBS.into_iter().enumerate() {
            self.check(job, name, period.into(), &mut problems);
        }
        if self.faults == Faults::Graceful && self.cluster.logged("WARN job") > 0 {
            problems.push("a job logged a warning".to_owned());
        }
        if problems.is_empty() {
            return Ok(());
        }
        let mut log = self.cluster.lines().to_vec();
        log.retain(|line| line.contains(" job "));
        let hosts = vec![format!("{} hosts", self.hosts)];
        Err([hosts, problems, self.history, log].concat().join("\n"))
    }

    fn check(&mut self, job: usize, name: &str, period: u64, problems: &mut Vec<String>) {
        let mut runs = BTreeMap::<_, Vec<Run>>::new();
        for run in self.cluster.runs(job) {
            runs.entry(run.tick).or_default().push(run);
        }
        let now = self.cluster.net.now().as_micros() / 1_000_000;
        let first = *runs.keys().next().expect("a run");
        if runs.keys().all(|tick| tick + period + 1 < now) {
            problems.push(format!("{name} has not recovered"));
        }

        // A pause makes a run exceed its period. No other single fault takes 30 s.
        let mut lines = self.cluster.lines().to_vec();
        lines.retain(|line| self.faults == Faults::Overlapping || line.contains("takes longer"));
        let logged: Vec<_> = lines.iter().filter_map(|it| skipped(it, name)).collect();
        for tick in (first..now - 1).step_by(period as usize) {
            if !runs.contains_key(&tick) && !logged.iter().any(|span| span.contains(&tick)) {
                problems.push(format!("{name} lost tick {tick}"));
            }
        }

        for runs in runs.values() {
            let is_exposed = |run: &Run| {
                let mut exposures = self.exposures.iter();
                exposures.any(|(host, times)| *host == run.host && times.contains(&run.at))
            };
            let runs: Vec<_> = runs.iter().filter(|run| !is_exposed(run)).collect();
            if let [first, .., last] = runs[..]
                && (self.faults != Faults::Overlapping || self.could_know(first, last))
            {
                problems.push(format!("{name} repeated a tick: {runs:?}"));
            }
        }
    }
}

/// Returns the ticks that a log line gives up.
fn skipped(line: &str, name: &str) -> Option<RangeInclusive<u64>> {
    let (_, text) = line.split_once(&format!("job {name} "))?;
    let text = text.split(':').next()?;
    let numbers = text.split([' ', ',']).filter_map(|word| word.parse().ok());
    let is_skipped = text.starts_with("skipped") || text.starts_with("may lose");
    match Vec::from_iter(numbers)[..] {
        [tick] if is_skipped => Some(tick..=tick),
        [_, first, last] if is_skipped => Some(first..=last),
        // No candidate that knew the earlier ticks is running and reachable.
        [tick] if text.starts_with("starts after") => Some(0..=tick),
        _ => None,
    }
}

fn search(faults: Faults) {
    let seeds = 0..u64::from(seed_count(repeats(12)));
    let mut failures = Vec::new();
    for seed in seeds {
        if let Err(report) = Search::new(seed, faults).run() {
            failures.push(format!("seed {seed}: {report}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Rule: JOB-1, JOB-2, JOB-3
#[test]
fn graceful_changes_neither_lose_nor_repeat_a_tick() {
    search(Faults::Graceful);
}

/// Rule: JOB-2, JOB-4
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn single_faults_lose_no_tick() {
    search(Faults::Single);
}

/// Rule: JOB-2, JOB-3, JOB-4
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn overlapping_faults_lose_no_tick_in_silence_and_repeat_only_the_last() {
    search(Faults::Overlapping);
}
