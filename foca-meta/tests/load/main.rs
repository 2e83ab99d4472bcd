//! Sustained load on a simulated network, for longer than the caches live.
//!
//! Every run also checks that no query is delivered twice, or gets the response to another.

mod member;
mod search;
mod stream;
mod suspects;
mod waiting;
mod world;

use std::ops::Range;
use std::time::Duration;

use foca_base::random::Random;
use foca_core_support::counting::{Counting, measure};
use foca_core_support::{addr, millis, salted, seconds, seed_count};
use foca_meta::{PING_QUERY, QueryError};
use foca_sim_network::Link;

use crate::member::Handler::{Concurrent, Serial};
use crate::member::Load::{Rate, Tasks};
use crate::member::{Load, RESPONDER};
use crate::world::{BYSTANDER, FIRST_CALLER, Flood, Period, Plan, World};

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const MIB: isize = 1 << 20;
const RATE_LIMIT: u64 = 256 * 1_024;

/// Runs a plan for some periods of ten seconds after a first one, and checks each. Also checks that
/// the memory of all members is bounded by the response cache's limit, and returns afterwards,
/// and that nothing is dropped.
fn sustain(plan: Plan, periods: u32, check: impl Fn(&Period)) -> World {
    let mut world = World::new(plan);
    let ((), heap) = measure(|| {
        world.run(10);
        for _ in 0..periods {
            let period = world.run(10);
            period.assert_contained();
            period.assert_fair();
            check(&period);
        }
        world.drain();
    });
    assert!(
        heap.peak_bytes < 33 * MIB && heap.kept_bytes < 2 * MIB,
        "{heap:?}"
    );
    world.assert_lossless();
    world
}

fn seeds() -> Range<u32> {
    0..seed_count(8)
}

fn at_least(rate: u64) -> impl Fn(&Period) {
    move |period| assert!(period.rate() >= rate && period.failed() == 0, "{period:?}")
}

/// Rule: ASK-4
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn small_responses_outlast_the_cache() {
    sustain(Plan::new(&[Tasks(16)], 16), 1, at_least(2_000));
}

/// Rule: ASK-9
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn large_responses_use_the_whole_rate_limit_and_no_more() {
    for callers in [&[Tasks(16)][..], &[Tasks(16), Tasks(4), Tasks(100)]] {
        sustain(Plan::new(callers, 1_000), 3, |period| {
            at_least(200)(period);
            let rate = period.responder_bytes / period.seconds;
            assert!(rate.abs_diff(RATE_LIMIT) < RATE_LIMIT / 50, "{period:?}");
        });
    }
}

/// Rule: ASK-10
#[test]
fn tasks_beyond_the_responders_limits_wait_their_turn() {
    let slow = Plan {
        handler: Concurrent(millis(100)),
        ..Plan::new(&[Tasks(300)], 16)
    };
    for plan in [slow, Plan::new(&[Tasks(300)], 1_000)] {
        sustain(plan, 2, |period| {
            at_least(200)(period);
            assert!(period.callers()[0].slowest < seconds(3), "{period:?}");
        });
    }
}

/// Rule: ASK-9
#[test]
fn callers_take_turns_at_a_slow_handler() {
    let plan = Plan {
        handler: Serial(millis(20)),
        ..Plan::new(&[Tasks(32), Tasks(32), Tasks(2)], 16)
    };
    sustain(plan, 3, at_least(39));
}

/// Rule: ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn overload_does_not_lower_the_rate_of_timely_responses() {
    for callers in [&[Rate(2_000)][..], &[Rate(100); 8]] {
        let plan = Plan {
            timeout: seconds(2),
            ..Plan::new(callers, 1_000)
        };
        sustain(plan, 1, |period| {
            assert!(period.rate() >= 170, "{period:?}")
        });
    }
}

/// Rule: ASK-4
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn no_query_fails_with_five_percent_loss() {
    for latency in [millis(1), millis(50)] {
        let mut plan = Plan::new(&[Rate(1_000)], 16);
        plan.link = Link {
            latency: latency..=latency * 5 / 4,
            loss_per_million: 50_000,
            ..Link::default()
        };
        let mut world = World::new(plan);
        at_least(980)(&world.run(25));
        assert_eq!(world.drain().failed(), 0);
        world.assert_within_limits();
    }
}

/// Rule: ASK-9
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn floods_of_events_or_metadata_leave_half_of_the_rate_limit_to_queries() {
    for flood in [Flood::Events(1), Flood::Metadata] {
        let mut plan = Plan::new(&[Tasks(4); 6], 1_000);
        plan.flood = flood;
        plan.settings.spread_bytes_per_second = plan.settings.answers_bytes_per_second;
        let mut world = World::new(plan);
        world.run(5);
        let period = world.run(20);
        at_least(105)(&period);
        assert!(period.bystander().slowest < seconds(1), "{period:?}");
        assert!(period.rate() < 200, "the flood has its share: {period:?}");
        assert!(
            period.responder_bytes / 20 < RATE_LIMIT * 11 / 10,
            "{period:?}"
        );
    }
}

/// Rule: ASK-6
#[test]
fn overloaded_caller_can_still_ping_and_query_others() {
    let mut plan = Plan::new(&[Rate(10_000)], 16);
    plan.handler = Concurrent(seconds(5));
    let mut world = World::new(plan);
    world.run(3);
    assert!(world.stats(FIRST_CALLER).queries_rejected > 0);
    world.with(BYSTANDER, |member, _| {
        member.handler = Serial(Duration::ZERO)
    });
    let mut query = |to, name| world.query_once(FIRST_CALLER, to, name, millis(50));
    assert_eq!(query(RESPONDER, PING_QUERY), Err(QueryError::Unanswered));
    assert_eq!(query(BYSTANDER, "get").map(|bytes| bytes.len()), Ok(16));
}

/// Rule: ASK-4
#[test]
fn operators_queries_overtake_those_of_an_overloaded_caller() {
    let mut world = World::new(Plan::new(&[Rate(10_000)], 1_000));
    for _ in 0..5 {
        world.run(1);
        let result = world.query_once(FIRST_CALLER, RESPONDER, "_ping", millis(400));
        assert_eq!(result.map(|bytes| bytes.len()), Ok(1_000));
    }
    assert!(world.stats(FIRST_CALLER).queries_rejected > 0);
}

/// Rule: EVENT-6
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn senders_share_the_rate_of_events_and_none_is_lost() {
    let mut world = World::new(Plan::new(&[Load::None; 18], 16));
    let mut periods = Vec::new();
    for senders in 1..=20 {
        world.plan.flood = Flood::Events(senders);
        periods.push(world.run(if senders < 20 { 1 } else { 20 }));
    }
    let steady = periods.last().expect("a period");
    steady.assert_contained();
    let shares = || steady.reports.iter().map(|report| report.events_sent);
    assert!(shares().sum::<u64>() >= 100 * steady.seconds, "{steady:?}");
    assert!(
        shares().min().map(|least| 3 * least) >= shares().max(),
        "{steady:?}"
    );
    periods.push(world.drain());
    let reports = periods.iter().flat_map(|period| &period.reports);
    let sent: u64 = reports.map(|report| report.events_sent).sum();
    for n in 0..20 {
        let received = periods
            .iter()
            .map(|period| period.reports[n].events_received);
        assert_eq!(received.sum::<u64>(), sent, "member {n}");
    }
}

/// Rule: ASK-4
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn long_timeouts_do_not_lower_the_rate_or_exceed_the_cache() {
    let large = Plan {
        timeout: seconds(600),
        ..Plan::new(&[Tasks(16)], 1_000)
    };
    sustain(large, 62, at_least(200));
    let small = Plan {
        timeout: seconds(600),
        ..Plan::new(&[Tasks(32)], 16).without_rate_limit()
    };
    sustain(small, 3, at_least(10_000));
}

/// Rule: ASK-4
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn callers_share_a_full_cache() {
    for callers in [&[Tasks(32)][..], &[Tasks(32); 4]] {
        let plan = Plan::new(callers, 1_000).without_rate_limit();
        let mut world = World::new(plan);
        // The cache fills in bursts, so shorter periods would differ by chance.
        let (period, heap) = measure(|| {
            world.run(10);
            world.run(40)
        });
        period.assert_contained();
        period.assert_fair();
        at_least(3_000)(&period);
        assert!(heap.peak_bytes < 33 * MIB, "{heap:?}");
        assert!(world.stats(RESPONDER).queries_cache_full > 0);
    }
}

/// Rule: ASK-4
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn callers_share_the_open_queries() {
    let plan = Plan {
        handler: Concurrent(millis(900)),
        ..Plan::new(&[Tasks(32); 150], 16).without_rate_limit()
    };
    let mut world = World::new(plan);
    world.run(10);
    // A caller needs several round trips to take up its part.
    let period = world.run(30);
    period.assert_contained();
    period.assert_fair();
    at_least(3_000)(&period);
    assert!(world.stats(RESPONDER).questions_refused > 0);
}

/// Draws a load that exceeds some limit.
fn random_plan(seed: u32, random: &mut Random) -> Plan {
    let mut pick = |count| random.below(count) as usize;
    let load = [Tasks(16), Tasks(200), Rate(1_500)][pick(3)];
    let (bytes, handler) = [
        (1_000, Serial(Duration::ZERO)),
        (200, Serial(Duration::ZERO)),
        (16, Serial(millis(2))),
        (16, Concurrent(millis(200))),
    ][pick(4)];
    Plan {
        seed,
        timeout: seconds([2, 10, 30][pick(3)]),
        handler,
        ..Plan::new(&vec![load; [1, 2, 5][pick(3)]], bytes)
    }
}

/// Injects a fault that lasts for the rest of the period. Returns whether it hits all callers alike.
fn inject_fault(world: &mut World, random: &mut Random) -> bool {
    let caller = FIRST_CALLER + random.below(world.plan.callers.len() as u32) as u16;
    // The late duplicates arrive after their responses have left the cache.
    world.network.set_link(Link {
        loss_per_million: random.below(50_000),
        duplicate_per_million: random.below(100_000),
        reordered_per_million: random.below(10_000),
        reordered_by: random.within(seconds(60)),
        ..Link::default()
    });
    match random.below(5) {
        0 => world.network.cut(&[addr(RESPONDER)], &[addr(caller)]),
        1 => {
            world.start(caller);
            world.start_load(caller);
        }
        2 => {
            let paused = addr([RESPONDER, caller][random.below(2) as usize]);
            world.network.pause(&paused);
            world.network.run_for(millis(400));
            world.network.resume(&paused);
        }
        _ => return true,
    }
    false
}

/// `FOCA_SEEDS=100` runs more worlds.
/// Rule: ASK-3
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn overload_is_contained_during_random_faults() {
    for seed in seeds() {
        let mut random = Random::new(salted(seed.into()));
        let mut world = World::new(random_plan(seed, &mut random));
        println!("{:?}", world.plan);
        let callers = world.plan.callers.len() as isize;
        let ((), heap) = measure(|| {
            world.run(10);
            for _ in 0..8 {
                let is_even = inject_fault(&mut world, &mut random);
                let period = world.run(10);
                // Loss alone fails one query in 10,000 within the shortest timeout.
                assert!(period.bystander().answered >= 95, "{period:?}");
                assert!(period.metadata_delay < seconds(10), "{period:?}");
                if is_even {
                    period.assert_fair();
                }
                world.network.heal();
                world.run(3);
            }
            world.network.set_link(Link::default());
            world.run(60);
            world.run(10).assert_contained();
            world.drain();
        });
        // A caller's outstanding queries take up to 8 MiB.
        assert!(heap.peak_bytes < (33 + 8 * callers) * MIB, "{heap:?}");
        assert!(heap.kept_bytes < 2 * MIB, "{heap:?}");
    }
}
