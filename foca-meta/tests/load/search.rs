//! A search over random overloads for a light, quick stream that starves beside heavy ones.
//!
//! `FOCA_SEEDS=500` tries more workloads, `SEARCH_SEEDS=1000..1500` other ones, and `--nocapture`
//! prints those that starve.

use std::ops::Range;
use std::time::Duration;

use foca_base::random::Random;
use foca_core_support::{addr, millis, repeats, salted, seconds};
use foca_meta::QUERIES_PER_MEMBER_MAX;

use crate::RATE_LIMIT;
use crate::member::Handler::Concurrent;
use crate::member::{Load, Report};
use crate::stream::{Kind, Stream};
use crate::world::{FIRST_CALLER, Plan, World};

const SLOTS: f64 = QUERIES_PER_MEMBER_MAX as f64;
const TIMEOUT_MILLIS: [u64; 9] = [100, 250, 500, 1_000, 2_000, 5_000, 5_000, 10_000, 30_000];

/// Workloads with more queries a second, or a longer warm-up, cost too much to run.
const RATE_MAX: f64 = 700.0;
const WARM_UP_MAX: Duration = Duration::from_secs(40);

const MEASURED: Duration = Duration::from_secs(20);

/// What is special about the heavy streams.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Variant {
    Plain,
    IdsInNames,
    Cancelled,
}

/// The streams of one caller.
#[derive(Clone, Debug)]
struct Caller {
    /// The stream that must not suffer.
    light: Kind,
    heavy: Vec<Kind>,
}

#[derive(Debug)]
struct Workload {
    seed: u32,
    round_trip_millis: u64,
    loss_percent: u32,
    callers: Vec<Caller>,
}

fn pick<T: Clone>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u32) as usize].clone()
}

/// Draws evenly on a logarithmic scale.
fn log_uniform(random: &mut Random, range: Range<f64>) -> f64 {
    let exponent = f64::from(random.word()) / f64::from(u32::MAX);
    range.start * (range.end / range.start).powf(exponent)
}

/// Draws a timeout. Some vary, like what is left of a request's deadline.
fn draw_timeout(random: &mut Random) -> Range<Duration> {
    let other = millis(log_uniform(random, 100.0..30_000.0) as u64);
    let round = millis(pick(random, &TIMEOUT_MILLIS));
    let timeout = pick(random, &[round, round, round, other]);
    timeout * pick(random, &[5, 5, 5, 5, 4]) / 5..timeout
}

fn draw_light(random: &mut Random) -> Kind {
    let load = Load::Rate(1 + random.below(5));
    let handler = millis(pick(random, &[0, 0, 2, 10]));
    Kind {
        timeout: draw_timeout(random),
        response_bytes: pick(random, &[16, 16, 200, 1_000]),
        ..Kind::new("status", load, handler, Duration::ZERO)
    }
}

/// Draws a stream that asks for up to five times what its responder can do for one of `callers`.
fn draw_heavy(random: &mut Random, name: &'static str, variant: Variant, callers: u32) -> Kind {
    let timeout = draw_timeout(random);
    let shares = [1e-6..1e-5, 0.005..0.1, 0.1..0.5, 0.5..1.0, 1.0..3.0];
    let share = pick(random, &shares);
    let handler = timeout.end.mul_f64(log_uniform(random, share));
    let spread = handler * pick(random, &[5, 20, 20, 90]) / 100;
    let response_bytes = pick(random, &[16, 16, 200, 1_000, 1_000]);
    let by_slots = SLOTS / handler.min(timeout.end).as_secs_f64();
    let by_bytes = RATE_LIMIT as f64 / f64::from(callers) / response_bytes as f64;
    let demand = by_slots.min(by_bytes) * log_uniform(random, 0.4..5.0);
    let count = 1 + (demand * timeout.end.as_secs_f64()).min(5_000.0) as u32;
    let rate = Load::Rate(1 + demand as u32);
    let tasks = Load::Tasks(count.div_ceil(2) as usize);
    let patience = timeout.end.mul_f64(log_uniform(random, 0.05..0.8));
    Kind {
        name,
        has_id: variant == Variant::IdsInNames,
        load: pick(random, &[rate, rate, tasks, Load::Bursts(count)]),
        handler: handler - spread..handler + spread,
        timeout,
        response_bytes,
        cancel_after: (variant == Variant::Cancelled).then_some(patience),
    }
}

fn draw_caller(random: &mut Random, variant: Variant, callers: u32) -> Caller {
    let light = draw_light(random);
    let names = [["job", "get"], ["job", "get"], [light.name; 2]];
    let names = pick(random, &names).into_iter();
    let heavy = names.take(pick(random, &[0, 1, 1, 1, 2]));
    let heavy = heavy.map(|name| draw_heavy(random, name, variant, callers));
    Caller {
        heavy: heavy.collect(),
        light,
    }
}

impl Workload {
    /// Draws until no light stream has an excuse to fail.
    fn draw(seed: u32, variant: Variant) -> Self {
        // The tests' limits describe these workloads, so a salt changes only how they run.
        let random = &mut Random::new(seed.into());
        let round_trip_millis = pick(random, &[1, 1, 30, 70, 150]);
        let loss_percent = pick(random, &[0, 0, 0, 1, 5]);
        let count = pick(random, &[1, 1, 1, 1, 2, 2, 3, 4, 6, 8]);
        loop {
            // Replicas of one service have the same streams.
            let distinct = pick(random, &[1, count.min(3)]);
            let distinct = (0..distinct).map(|_| draw_caller(random, variant, count));
            let callers = distinct.collect::<Vec<_>>().into_iter().cycle();
            let workload = Self {
                seed,
                round_trip_millis,
                loss_percent,
                callers: callers.take(count as usize).collect(),
            };
            let heavy = || workload.callers.iter().flat_map(|caller| &caller.heavy);
            if heavy().count() > 0
                && heavy().map(|kind| workload.rate(kind)).sum::<f64>() <= RATE_MAX
                && workload.warm_up() <= WARM_UP_MAX
                && workload.callers.iter().all(|it| workload.is_feasible(it))
            {
                return workload;
            }
        }
    }

    /// Estimates the queries per second of a stream.
    fn rate(&self, kind: &Kind) -> f64 {
        let timeout = kind.timeout.end.as_secs_f64();
        let patience = kind.cancel_after.map_or(timeout, |time| time.as_secs_f64());
        match kind.load {
            Load::None => 0.0,
            Load::Rate(rate) => rate.into(),
            Load::Bursts(count) => f64::from(count) / timeout,
            Load::Tasks(tasks) => {
                let handler = kind.handler.start.as_secs_f64();
                let round_trip = self.round_trip_millis as f64 / 1e3;
                let by_bytes = RATE_LIMIT as f64 / kind.response_bytes as f64;
                let served = (tasks as f64 / (handler + round_trip)).min(SLOTS / handler);
                served.min(by_bytes).max(tasks as f64 / patience)
            }
        }
    }

    /// Returns how long a caller may have to wait for a slot, and for the responses ahead.
    fn slot_wait(&self, caller: &Caller) -> Duration {
        let waits = caller.heavy.iter().map(|kind| {
            // The responder frees the slots of expired queries once a second.
            let hold = kind.handler.end.min(kind.timeout.end + seconds(1));
            let backlog = SLOTS * (kind.response_bytes * self.callers.len()) as f64;
            hold + Duration::from_secs_f64(backlog / RATE_LIMIT as f64)
        });
        waits.max().unwrap_or_default()
    }

    /// Returns the wait at the start of a batch that the manual admits: four job times.
    fn warm_up(&self) -> Duration {
        let waits = self.callers.iter().map(|caller| self.slot_wait(caller));
        4 * waits.max().expect("a caller")
    }

    /// Returns whether the manual lets a caller expect its light stream to succeed.
    fn is_feasible(&self, caller: &Caller) -> bool {
        let retransmissions = millis(if self.loss_percent > 0 { 1_500 } else { 50 });
        let needed = self.slot_wait(caller) + 4 * millis(self.round_trip_millis) + retransmissions;
        let light = &caller.light;
        let is_alike = |kind: &Kind| {
            kind.name == light.name
                && kind.timeout.start < 2 * light.timeout.end
                && light.timeout.start < 2 * kind.timeout.end
        };
        light.timeout.start >= needed && !caller.heavy.iter().any(is_alike)
    }

    /// Returns the report on each caller's light stream.
    fn run(&self) -> Vec<Report> {
        let plan = Plan {
            seed: self.seed,
            handler: Concurrent(Duration::ZERO),
            ..Plan::new(&vec![Load::None; self.callers.len()], 16)
        };
        let mut world = World::new(plan.with_link(self.round_trip_millis, self.loss_percent));
        let start = world.network.now() + self.warm_up();
        let mut random = Random::new(salted(self.seed.into()));
        for (n, caller) in (FIRST_CALLER..).zip(&self.callers) {
            world.with(n, |member, now| {
                let kinds = [&caller.light].into_iter().chain(&caller.heavy).cloned();
                let stream = |kind| Stream::new(kind, start..start + MEASURED, random.long(), now);
                member.streams = kinds.map(stream).collect();
            });
        }
        let callers = (FIRST_CALLER..).take(self.callers.len());
        let reports = callers.map(|n| {
            loop {
                let light = &world.network.machine(&addr(n)).expect("a member").streams[0];
                if light.is_measured(world.network.now()) {
                    return light.report.clone();
                }
                world.network.run_for(seconds(1));
            }
        });
        reports.collect()
    }
}

/// The numbers of workloads in which a light stream suffered.
#[derive(Debug, Default)]
struct Found {
    /// It lost over a tenth of its queries.
    starved: usize,
    /// It lost over half, although no heavy stream has its name.
    halved: usize,
}

fn search(seeds: Range<u32>, variant: Variant) -> Found {
    let mut found = Found::default();
    for seed in seeds {
        let workload = Workload::draw(seed, variant);
        let (mut is_starved, mut is_halved) = (false, false);
        let reports = workload.run();
        for (caller, report) in workload.callers.iter().zip(&reports) {
            // A stream can have few queries, so one failure proves nothing.
            let (lost, all) = (report.failed.max(1) - 1, report.failed + report.answered);
            assert!(all >= 10, "{workload:?} {report:?}");
            let shares_name = caller.heavy.iter().any(|it| it.name == caller.light.name);
            is_starved |= 10 * lost > all;
            is_halved |= 2 * lost > all && !shares_name;
        }
        if is_starved {
            println!("{workload:?}\n{reports:?}\n");
        }
        found.starved += usize::from(is_starved);
        found.halved += usize::from(is_halved);
    }
    println!("{variant:?}: {found:?}");
    found
}

/// Checks that at most `percent` of the workloads starve a stream. Returns what was found.
fn assert_rarely_starved(default_count: u32, variant: Variant, percent: usize) -> Found {
    let count = foca_core_support::seed_count(default_count);
    let seeds = std::env::var("SEARCH_SEEDS").map_or(100..100 + count, |seeds| {
        let (start, end) = seeds.split_once("..").expect("a range");
        start.parse().expect("a number")..end.parse().expect("a number")
    });
    let found = search(seeds.clone(), variant);
    assert!(100 * found.starved <= percent * seeds.len(), "{found:?}");
    found
}

/// Rule: ASK-10
#[test]
fn light_streams_do_not_starve_in_a_few_random_overloads() {
    for variant in [Variant::Plain, Variant::IdsInNames, Variant::Cancelled] {
        assert_eq!(search(0..repeats(6), variant).starved, 0);
    }
}

/// Rule: ASK-10
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn light_streams_rarely_starve() {
    assert_eq!(assert_rarely_starved(100, Variant::Plain, 2).halved, 0);
}

/// Such names take all lanes, so a light stream shares one with those that have a similar timeout.
/// Rule: ASK-10
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn light_streams_rarely_starve_beside_names_with_ids() {
    assert_rarely_starved(50, Variant::IdsInNames, 10);
}

/// A cancelled query keeps its slot at the responder, unknown to the caller.
/// Rule: ASK-10
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn light_streams_rarely_starve_beside_cancelled_queries() {
    assert_rarely_starved(50, Variant::Cancelled, 10);
}
