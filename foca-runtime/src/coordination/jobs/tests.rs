//! Slow runs, failures and clock steps, against fake clocks and a model of the election. Times are in
//! milliseconds. The tests of the driver cover handovers and network faults.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use foca_core::Instant;
use foca_core_support::random::SplitMix64;
use foca_core_support::seed_count;
use foca_runtime_support::log::Log;
use tracing::Level;

use crate::NodeId;
use crate::coordination::election::record::Receipts;
use crate::coordination::jobs::job::{Job, Leader, Standing};
use crate::coordination::jobs::schedule::Schedule;

/// A midnight in UTC, and a multiple of every period here, in seconds.
const EPOCH: i64 = 86_400 * 77 * 270;

const HANDOVER_DELAY: i64 = 2_000;
/// The time until peers learn of a leave, at worst.
const FLUSH_TIME: i64 = 2_000;
const FOREVER: i64 = i64::MAX / 4;

fn millis(time: i64) -> Duration {
    Duration::from_millis(time.try_into().expect("not negative"))
}

struct Random(SplitMix64);

impl Random {
    fn within(&mut self, range: Range<i64>) -> i64 {
        range.start + self.0.below((range.end - range.start) as usize) as i64
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.0.below(items.len())].clone()
    }

    fn sample(&mut self, items: &[i64], count: Range<i64>) -> Vec<i64> {
        let mut items = items.to_vec();
        (0..self.within(count))
            .map(|_| items.swap_remove(self.0.below(items.len())))
            .collect()
    }
}

fn seeds() -> impl Iterator<Item = (u64, Random)> {
    (0..u64::from(seed_count(25))).map(|seed| (seed, Random(SplitMix64::new(seed))))
}

/// A job, and how its runs behave.
#[derive(Clone)]
struct Spec {
    /// In seconds.
    period: i64,
    duration: i64,
    timeout: i64,
    /// Whether a run fails that ends on this host at this time.
    fails: Rc<dyn Fn(usize, i64) -> bool>,
}

fn every(period: i64) -> Spec {
    Spec {
        period,
        duration: 0,
        timeout: 20_000,
        fails: Rc::new(|_, _| false),
    }
}

impl Spec {
    fn taking(self, duration: i64) -> Self {
        Self { duration, ..self }
    }

    fn timeout(self, timeout: i64) -> Self {
        Self { timeout, ..self }
    }

    fn failing(self, fails: impl Fn(usize, i64) -> bool + 'static) -> Self {
        let fails = Rc::new(fails);
        Self { fails, ..self }
    }
}

/// A run. Its tick is in seconds since the start.
struct Record {
    period: i64,
    tick: i64,
    host: usize,
    start: i64,
    end: i64,
}

/// A member with its own clock, which learns of handovers after a latency.
struct Host {
    offset: i64,
    latency: i64,
    schedule: Schedule<NodeId>,
    /// When the current run of each job ends.
    ends: BTreeMap<u64, i64>,
    left_at: i64,
    receipts: Receipts,
}

struct Cluster {
    specs: Vec<Spec>,
    random: Random,
    now: i64,
    hosts: Vec<Host>,
    /// The line of succession.
    line: Vec<usize>,
    /// When each leader became first. The first entry is host 0.
    handovers: Vec<(i64, usize)>,
    has_quorum: bool,
    records: Vec<Record>,
    log: Log,
}

impl Cluster {
    fn new(specs: impl Into<Vec<Spec>>) -> Self {
        Self::with(specs, 3, 0, 0)
    }

    fn with(specs: impl Into<Vec<Spec>>, hosts: usize, seed: u64, skew: i64) -> Self {
        let (specs, now) = (specs.into(), 500);
        let mut random = Random(SplitMix64::new(seed));
        let start = |_| {
            let offset = EPOCH * 1_000 + random.within(0..skew + 1);
            let mut schedule = Schedule::new();
            for (index, spec) in (0..).zip(&specs) {
                let (name, period) = (format!("every-{}", spec.period), spec.period as u64);
                let job = Job::new(name, period, millis(spec.timeout), millis(now + offset));
                schedule.jobs.insert(index, job);
            }
            Host {
                offset,
                latency: random.within(0..100),
                schedule,
                ends: BTreeMap::new(),
                left_at: FOREVER,
                receipts: Receipts::default(),
            }
        };
        Self {
            line: (0..hosts).collect(),
            hosts: (0..hosts).map(start).collect(),
            specs,
            random,
            now,
            handovers: vec![(-FOREVER, 0)],
            has_quorum: true,
            records: Vec::new(),
            log: Log::with_max_level(Level::WARN),
        }
    }

    /// Lets all hosts decide at irregular intervals.
    fn run_until(&mut self, end: i64) {
        while self.now < end {
            self.now += self.random.within(30..51);
            for host in self.line.clone() {
                self.step(host);
            }
        }
    }

    /// Stops a host gracefully, and returns how long that took.
    fn leave(&mut self, host: usize) -> i64 {
        let start = self.now;
        self.hosts[host]
            .schedule
            .leave(Instant::ZERO + millis(start));
        while self.line.contains(&host) {
            assert!(self.now < start + 100_000);
            self.run_until(self.now + 10);
        }
        self.now - start
    }

    fn runs(&self, period: i64) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(move |run| run.period == period)
    }

    fn ticks(&self, period: i64) -> Vec<i64> {
        self.runs(period).map(|run| run.tick).collect()
    }

    fn handover_times(&self) -> Vec<i64> {
        self.handovers[1..].iter().map(|(time, _)| *time).collect()
    }

    fn logged(&self, text: &str) -> usize {
        self.log.text().matches(text).count()
    }

    fn standing(&self, host: usize) -> Standing {
        let known = self.now - self.hosts[host].latency;
        let index = self.handovers.iter().rposition(|(at, _)| *at <= known);
        let index = index.expect("the first leader");
        let (since, leader) = self.handovers[index];
        let role = if known < since + HANDOVER_DELAY || !self.has_quorum {
            Leader::None
        } else if leader != host {
            Leader::Peer
        } else if index + 1 == self.handovers.len() {
            Leader::Me
        } else {
            // A host knows at once that it has stepped down.
            Leader::None
        };

        let mut receipts: Vec<_> = self.hosts.iter().map(|it| it.receipts.clone()).collect();
        receipts.remove(host);
        Standing {
            leader: role,
            receipts,
            leader_receipts: self.hosts[leader].receipts.clone(),
            is_relay: true,
            has_successor: true,
        }
    }

    fn step(&mut self, number: usize) {
        let (now, standing) = (self.now, self.standing(number));
        let instant = Instant::ZERO + millis(now);
        let host = &mut self.hosts[number];
        for ((index, job), spec) in host.schedule.jobs.iter_mut().zip(&self.specs) {
            if let Some(&end) = host.ends.get(index).filter(|end| **end <= now) {
                host.ends.remove(index);
                job.on_finished(Instant::ZERO + millis(end), (spec.fails)(number, now));
            }
            job.update(instant, millis(now + host.offset), &standing);
            job.is_confirmed = standing.leader == Leader::Me;
        }

        let decision = host.schedule.decide(instant);
        host.receipts = host.schedule.receipts();
        for ((index, job), spec) in host.schedule.jobs.iter_mut().zip(&self.specs) {
            job.offer();
            if let Some(tick) = job.take(instant) {
                let end = now + spec.duration;
                assert_eq!(host.ends.insert(*index, end), None, "two runs at a time");
                self.records.push(Record {
                    period: spec.period,
                    tick: tick as i64 - EPOCH,
                    host: number,
                    start: now,
                    end,
                });
            }
        }

        if decision.step_down && self.line[0] == number {
            self.line.rotate_left(1);
            self.handovers.push((now, self.line[0]));
        }
        if decision.may_leave {
            if self.line[0] == number {
                self.handovers.push((now + FLUSH_TIME, self.line[1]));
            }
            self.line.retain(|other| *other != number);
            host.left_at = now;
        }
    }
}

fn multiples(period: i64, end: i64) -> Vec<i64> {
    (period..end).step_by(period as usize).collect()
}

/// Returns whether a log line says that a job has skipped `tick`.
fn skips(line: &str, period: i64, tick: i64) -> bool {
    let Some((_, text)) = line.split_once(&format!("job every-{period} skipped ")) else {
        return false;
    };
    let words = text.split(':').next().expect("a part").split(' ');
    let ticks: Vec<i64> = words
        .filter_map(|word| word.parse().ok())
        .skip_while(|it| *it < EPOCH)
        .collect();
    (ticks[0]..=ticks[ticks.len() - 1]).contains(&tick)
}

#[test]
fn leave_is_bounded_under_any_jobs_and_clock_steps() {
    for (seed, mut random) in seeds() {
        let durations = [0, 990, 1_900, 2_900, 4_900, FOREVER];
        let specs = [1, 2, 3].map(|n| every(n).taking(random.pick(&durations)).timeout(5_000));
        let mut cluster = Cluster::with(specs, 3, seed, 0);

        for _ in 0..2 {
            for _ in 0..5 {
                cluster.run_until(cluster.now + random.within(0..4_000));
                let host = random.pick(&cluster.line);
                cluster.hosts[host].offset += random.pick(&[-5_000, -500, 500, 5_000, 900_000]);
            }
            let host = cluster.line[0];
            assert!(cluster.leave(host) <= 2 * 5_000 + 2_000, "seed {seed}");

            let mut seen = BTreeSet::new();
            for run in cluster.records.iter().filter(|run| run.host == host) {
                assert!(run.end.min(run.start + 5_000) <= cluster.hosts[host].left_at);
                assert!(seen.insert((run.period, run.tick)), "seed {seed}");
            }
        }
    }
}

#[test]
fn failing_job_makes_no_other_overlap_or_lose_a_tick_in_silence() {
    for (seed, mut random) in seeds() {
        let mut periods = random.sample(&[1, 2, 3, 5, 8, 30], 2..5);
        let failing = periods.pop().expect("two or more");
        let broken = every(failing).failing(|_, _| true).timeout(2_000);
        let mut specs = vec![broken.taking(random.within(0..1_000))];
        for period in &periods {
            let overrun = random.within(1_000..4_000);
            let duration = period * random.pick(&[0, 500, 990, overrun]);
            let timeout = duration + random.within(200..10_000);
            specs.push(every(*period).taking(duration).timeout(timeout));
        }
        let longest = specs.iter().map(|spec| spec.timeout).max().expect("a job");
        let mut cluster = Cluster::with(specs, 3, seed, 250);
        cluster.run_until(300_000);

        // A term ends at most twice the longest timeout after the job has failed for 30 s.
        let starts = [vec![0], cluster.handover_times(), vec![cluster.now]].concat();
        let term_max = HANDOVER_DELAY + (30 + failing + 2) * 1_000 + 2 * longest;
        let mut terms = starts.windows(2).map(|pair| pair[1] - pair[0]);
        assert!(terms.all(|term| term <= term_max), "seed {seed}");

        let log = cluster.log.text();
        for period in periods {
            let runs: Vec<_> = cluster.runs(period).collect();
            assert!(runs.is_sorted_by(|a, b| a.end <= b.start && a.tick < b.tick));
            // Later ticks may still be waiting for a successor.
            for tick in multiples(period, 265) {
                let has_run = runs.iter().any(|run| run.tick == tick);
                let is_logged = log.lines().any(|line| skips(line, period, EPOCH + tick));
                assert!(has_run || is_logged, "seed {seed}, tick {tick}");
            }
        }
    }
}

#[test]
fn step_down_waits_for_a_slow_run_while_other_jobs_tick() {
    let slow = every(10).taking(95_000).timeout(600_000);
    let mut cluster = Cluster::new([every(1), slow, every(30).failing(|_, _| true)]);
    cluster.run_until(115_000);
    assert!(matches!(cluster.handover_times()[..], [104_900..=106_100]));
    assert_eq!(cluster.ticks(1)[..114], multiples(1, 115));
}

#[test]
fn job_that_recovers_meanwhile_cancels_the_step_down() {
    let slow = every(10).taking(95_000).timeout(600_000);
    let mut cluster = Cluster::new([slow, every(30).failing(|_, now| now < 40_000)]);
    cluster.run_until(200_000);
    assert_eq!(cluster.handovers.len(), 1);
}

#[test]
fn other_jobs_tick_while_a_leave_waits() {
    let mut cluster = Cluster::new([every(1), every(20).taking(9_000)]);
    cluster.run_until(21_000);
    cluster.leave(0);
    assert!((29_000..=30_000).contains(&cluster.now));
    assert_eq!(cluster.ticks(1)[..28], multiples(1, 29));
}

#[test]
fn jobs_that_are_never_idle_together_lose_no_tick_in_a_leave() {
    let specs = [7, 11].map(|n| every(n).taking(n * 1_000 - 100).timeout(11_000));
    let mut cluster = Cluster::new(specs);
    cluster.run_until(12_000);
    assert!((20_800..=21_200).contains(&cluster.leave(0)));
    cluster.run_until(45_000);
    assert_eq!(cluster.ticks(7), [7, 14, 21, 28, 35, 42]);
    assert_eq!(cluster.ticks(11), [11, 22, 33, 44]);
}

#[test]
fn tick_waits_30_seconds_for_a_leader() {
    for (outage, ticks) in [(29_000, vec![60]), (31_000, vec![])] {
        let mut cluster = Cluster::new([every(60)]);
        cluster.has_quorum = false;
        cluster.run_until(60_000 + outage);
        cluster.has_quorum = true;
        cluster.run_until(100_000);
        assert_eq!(cluster.ticks(60), ticks);
        let warning = format!("skipped tick {}: no leader", EPOCH + 60);
        assert_eq!(cluster.logged(&warning) > 0, ticks.is_empty());
    }
}

#[test]
fn overrun_skips_ticks() {
    let mut cluster = Cluster::new([every(2).taking(5_000)]);
    cluster.run_until(15_000);
    assert_eq!(cluster.ticks(2), [2, 8, 14]);
    assert_eq!(cluster.logged("skipped tick"), 4);
    assert_eq!(cluster.hosts[0].schedule.ticks_skipped, 4);
}

#[test]
fn broken_host_loses_one_run() {
    let mut cluster = Cluster::new([every(30).failing(|host, _| host == 0)]);
    cluster.run_until(95_000);
    let runs: Vec<_> = cluster.runs(30).map(|run| (run.tick, run.host)).collect();
    assert_eq!(runs, [(30, 0), (60, 1), (90, 1)]);
}

#[test]
fn occasional_failures_cause_no_election() {
    let mut cluster = Cluster::new([every(1).failing(|_, now| now / 1_000 % 20 != 0)]);
    cluster.run_until(90_000);
    assert!(cluster.runs(1).all(|run| run.host == 0));
}

#[test]
fn jobs_that_fail_or_hang_everywhere_cause_few_elections() {
    for duration in [0, FOREVER] {
        let mut cluster =
            Cluster::new([1, 2].map(|n| every(n).taking(duration).failing(|_, _| true)));
        cluster.run_until(200_000);
        let times = cluster.handover_times();
        assert!(times.len() >= 5 && times.is_sorted_by(|a, b| b - a >= 30_000));
        assert_eq!(cluster.logged("steps down"), times.len());
        assert_eq!(
            cluster.logged("timed out after 20 s") > 0,
            duration == FOREVER
        );
    }
}

#[test]
fn clock_step_causes_a_burst_of_30_seconds_at_most_and_no_long_pause() {
    for (step, ticks, warning) in [
        (-3, vec![2, 4, 6], ""),
        (
            9_000,
            [2, 4]
                .into_iter()
                .chain((8_976..9_009).step_by(2))
                .collect(),
            "skipped 4485 ticks",
        ),
        (-9_000, vec![2, 4, -8_994, -8_992], "the clock went back"),
    ] {
        let mut cluster = Cluster::with([every(2)], 1, 0, 0);
        cluster.run_until(5_000);
        cluster.hosts[0].offset += step * 1_000;
        cluster.run_until(9_500);
        assert_eq!(cluster.ticks(2), ticks);
        assert!(cluster.log.text().contains(warning));
    }
}

#[test]
fn leader_whose_clock_went_back_steps_down() {
    for (period, duration) in [(2, 0), (2, 1_500), (300, 0)] {
        let mut cluster = Cluster::new([every(period).taking(duration)]);
        cluster.run_until(200_500);
        cluster.hosts[0].offset -= 100_000;
        cluster.run_until(309_500);
        assert_eq!(cluster.ticks(period), multiples(period, 309));
        assert!(
            cluster
                .runs(period)
                .all(|run| run.tick <= 200 || run.host == 1)
        );
        assert_eq!(cluster.logged("the clock went back by"), 1);
        assert_eq!(cluster.logged("steps down"), 1);
    }
}

#[test]
fn each_leader_steps_down_once_if_all_clocks_went_back() {
    let mut cluster = Cluster::new([every(2)]);
    cluster.run_until(5_000);
    for host in &mut cluster.hosts {
        host.offset -= 100_000;
    }
    cluster.run_until(111_000);
    let leaders: Vec<_> = cluster.handovers.iter().map(|(_, host)| *host).collect();
    assert_eq!(leaders, [0, 1, 2, 0]);
    assert_eq!(cluster.ticks(2), [2, 4, 6, 8, 10]);
}

#[test]
fn small_step_back_does_not_repeat_a_daily_job() {
    let mut cluster = Cluster::with([every(86_400)], 1, 0, 0);
    for step in [86_398_000, -5_000] {
        cluster.hosts[0].offset += step;
        cluster.run_until(cluster.now + 5_000);
    }
    assert_eq!(cluster.ticks(86_400), [86_400]);
}
