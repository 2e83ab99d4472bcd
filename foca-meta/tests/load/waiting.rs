//! Queries that wait for a busy peer: none starves, and none is dropped.

use foca_base::random::Random;
use foca_core_support::counting::measure;
use foca_core_support::{millis, repeats, salted, seconds};

use crate::member::Handler::{Concurrent, Serial, SlowBatch};
use crate::member::Load::{Bursts, Rate, Tasks};
use crate::member::{Load, RESPONDER, Report};
use crate::stream::{Kind, Stream};
use crate::world::{BYSTANDER, FIRST_CALLER, Period, Plan, World};
use crate::{at_least, sustain};

/// Runs a plan until its last query has ended, and checks that none has failed or was dropped.
fn complete(world: &mut World, duration_seconds: u64) -> Period {
    let period = world.run(duration_seconds);
    let rest = world.drain();
    assert_eq!(period.failed() + rest.failed(), 0, "{period:?} {rest:?}");
    world.assert_lossless();
    period
}

/// Adds a batch to the first caller's load, and checks that all queries succeed. Returns the reports
/// on the load and on the batch.
fn complete_with_batch(plan: Plan, count: u64, timeout_seconds: u64) -> (Period, Report) {
    let mut world = World::new(plan);
    assert_eq!(world.run(3).failed(), 0);
    world.with(FIRST_CALLER, |member, now| {
        member.send_batch(now, count, seconds(timeout_seconds));
    });
    let period = complete(&mut world, timeout_seconds);
    let batch = world.with(FIRST_CALLER, |member, _| member.batch_report.clone());
    assert_eq!(batch.answered, count, "{batch:?}");
    (period, batch)
}

/// Rule: ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn hundreds_of_tasks_wait_briefly_for_an_instant_handler() {
    let period = complete(
        &mut World::new(Plan::new(&[Tasks(200)], 16).with_link(0, 0)),
        10,
    );
    at_least(9_000)(&period);
    assert!(period.slowest() < millis(500), "{period:?}");
}

/// Rule: ASK-10
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn hundreds_of_tasks_wait_briefly_for_a_minute() {
    for (callers, periods) in [(&[Tasks(200)][..], 5), (&[Tasks(500); 2], 1)] {
        sustain(Plan::new(callers, 16).with_link(0, 0), periods, |period| {
            at_least(9_000)(period);
            assert!(period.slowest() < seconds(1), "{period:?}");
        });
    }
}

/// In order, each query takes six of its ten seconds.
/// Rule: ASK-10
#[test]
fn tasks_may_wait_for_most_of_their_timeout() {
    let mut slowest = [1, 2, 3, 4, 5].map(|seed| {
        let plan = Plan {
            seed,
            handler: Concurrent(millis(100)),
            ..Plan::new(&[Tasks(2_000)], 16)
        };
        complete(&mut World::new(plan), 20).slowest()
    });
    slowest.sort_unstable();
    assert!(slowest[2] < seconds(7), "{slowest:?}");
}

/// Rule: ASK-12
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn distant_slow_peer_is_kept_busy() {
    for loss_percent in [0, 5] {
        let mut rates = [1, 2, 3, 4, 5].map(|seed| {
            let plan = Plan {
                seed,
                handler: Concurrent(millis(100)),
                ..Plan::new(&[Tasks(300)], 16).with_link(150, loss_percent)
            };
            complete(&mut World::new(plan), 20).rate()
        });
        rates.sort_unstable();
        // In one run in 20, all queries travel in a single burst, of which the peer accepts 32.
        // Their responses release the next burst 250 ms later, so the rate stays at 128 a second.
        assert!(
            rates[0] >= 120 && rates[2] >= 200,
            "{loss_percent} % loss: {rates:?}"
        );
    }
}

/// Rule: ASK-3, ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn batch_yields_to_steady_queries_and_is_not_dropped() {
    for (round_trip, slowest) in [(0, millis(500)), (150, seconds(2))] {
        let plan = Plan {
            responders: &[RESPONDER, BYSTANDER],
            timeout: seconds(5),
            handler: Concurrent(millis(100)),
            ..Plan::new(&[Rate(400)], 16).with_link(round_trip, 0)
        };
        let (period, batch) = complete_with_batch(plan, 3_000, 90);
        assert!(period.slowest() < slowest, "{period:?}");
        // The steady queries leave it 120 a second.
        assert!(batch.slowest < seconds(35), "{batch:?}");
    }
}

/// Rule: ASK-10
#[test]
fn tasks_with_short_timeouts_do_not_starve_a_batch() {
    let plan = Plan {
        timeout: seconds(5),
        handler: Concurrent(millis(100)),
        ..Plan::new(&[Tasks(100)], 16)
    };
    let (period, batch) = complete_with_batch(plan, 1_000, 60);
    assert!(period.slowest() < seconds(1), "{period:?}");
    assert!(batch.slowest < seconds(15), "{batch:?}");
}

/// The peer finishes a job every 30 or 140 ms, so a quick query needs to wait only that long, once
/// the jobs that the peer refused at the start are done.
/// Rule: ASK-10
#[test]
fn slow_jobs_do_not_starve_quick_queries() {
    for (job, timeout, count) in [(millis(900), 1, 1_400), (millis(4_500), 5, 280)] {
        for (round_trip, seed) in [(0, 1), (0, 2), (50, 3)] {
            let mut world = World::new(Plan {
                seed,
                timeout: seconds(timeout),
                handler: SlowBatch(job),
                ..Plan::new(&[Rate(5)], 16).with_link(round_trip, 0)
            });
            world.with(FIRST_CALLER, |member, now| {
                member.send_batch(now, count, seconds(300));
            });
            world.run(4 * timeout);
            let period = world.run(20);
            let quick = &period.callers()[0];
            assert!(quick.answered >= 95, "{:?} {quick:?}", world.plan);
            world.run(30);
            let batch = world.with(FIRST_CALLER, |member, _| member.batch_report.clone());
            assert_eq!(batch.answered, count, "{batch:?}");
        }
    }
}

/// Runs streams of one caller, and returns the report on the first for 20 s after a warm-up.
fn first_of(kinds: &[Kind], round_trip_millis: u64) -> Report {
    let plan = Plan {
        handler: Concurrent(millis(0)),
        ..Plan::new(&[Load::None], 16)
    };
    let mut world = World::new(plan.with_link(round_trip_millis, 0));
    world.with(FIRST_CALLER, |member, now| {
        let measured = now + seconds(5)..now + seconds(25);
        let stream = |kind| Stream::new(kind, measured.clone(), salted(1), now);
        member.streams = kinds.iter().cloned().map(stream).collect();
    });
    world.run(36).assert_contained();
    world.with(FIRST_CALLER, |member, _| member.streams[0].report.clone())
}

/// Rule: ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn hanging_handler_does_not_starve_other_queries() {
    for (rate, round_trip) in [(60, 0), (100, 0), (100, 150), (1_000, 0)] {
        for has_id in [false, true] {
            let hanging = Kind {
                has_id,
                ..Kind::new("hangs", Rate(rate), seconds(3), seconds(1))
            };
            let instant = Kind::new("status", Rate(2), millis(0), seconds(10));
            let report = first_of(&[instant, hanging], round_trip);
            let is_served = report.answered >= 30 && report.failed == 0;
            assert!(is_served, "{rate} {round_trip} {has_id} {report:?}");
        }
    }
}

const JOB_NAMES: [&str; 12] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];

/// Beside k busy names, a name gets 32 / (k + 1) slots, give or take one, whether their jobs are
/// quicker or slower than its own.
/// Rule: ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn busy_names_divide_the_slots_equally() {
    for (busy_names, expected) in [(3, 8.0), (7, 4.0), (12, 2.46)] {
        for job_time in [millis(100), millis(800)] {
            let get = Kind::new("get", Tasks(40), millis(200), seconds(10));
            let job = |name| Kind::new(name, Tasks(40), job_time, seconds(30));
            let jobs = JOB_NAMES.into_iter().take(busy_names).map(job);
            let kinds: Vec<_> = [get].into_iter().chain(jobs).collect();
            // One slot serves 100 of these queries in the 20 s.
            let slots = first_of(&kinds, 0).answered as f64 / 100.0;
            assert!(
                (slots - expected).abs() <= 1.0,
                "{slots} slots beside {busy_names} names with jobs of {job_time:?}"
            );
        }
    }
}

/// The stream needs five slots, and the jobs 40.
/// Rule: ASK-10
#[test]
fn bulk_work_under_one_name_spares_a_steady_stream() {
    let get = Kind::new("get", Rate(25), millis(200), seconds(2));
    let jobs = Kind::new("job", Rate(50), millis(800), seconds(20));
    let report = first_of(&[get, jobs], 0);
    assert!(report.answered >= 450 && report.failed == 0, "{report:?}");
}

/// The responder can handle 320 a second.
/// Rule: ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn ids_in_names_do_not_lower_the_rate() {
    for round_trip in [0, 150] {
        let jobs = Kind {
            has_id: true,
            ..Kind::new("job", Rate(640), millis(100), seconds(2))
        };
        let report = first_of(&[jobs], round_trip);
        assert!(report.answered >= 20 * 240, "{report:?}");
    }
}

/// Rule: ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn sixteen_thousand_names_take_no_more_memory_than_one() {
    let [one, many] = [false, true].map(|has_id| {
        let jobs = Kind {
            has_id,
            ..Kind::new("job", Bursts(16_000), millis(1), seconds(20))
        };
        let (report, heap) = measure(|| first_of(&[jobs], 0));
        assert_eq!((report.answered, report.failed), (16_000, 0));
        heap.peak_bytes
    });
    assert!(many < one * 11 / 10, "{many} {one}");
}

/// Rule: ASK-11
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn simultaneous_bursts_cause_no_warning() {
    for responders in [&[RESPONDER][..], &[RESPONDER, BYSTANDER]] {
        for (round_trip, slowest) in [(0, millis(300)), (150, seconds(1))] {
            let plan = Plan {
                responders,
                ..Plan::new(&[Bursts(200); 8], 16).with_link(round_trip, 0)
            };
            let mut world = World::new(plan);
            let period = complete(&mut world, 8);
            period.assert_contained();
            assert!(period.slowest() < slowest, "{period:?}");
            world.assert_within_limits();
        }
    }
}

/// Rule: ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn twice_the_capacity_does_not_lower_the_rate() {
    for (round_trip, loss_percent) in [(0, 0), (150, 0), (0, 5), (150, 5)] {
        let slow = Plan {
            handler: Concurrent(millis(100)),
            ..Plan::new(&[Rate(640)], 16)
        };
        for (mut plan, rate) in [(Plan::new(&[Rate(500)], 1_000), 210), (slow, 240)] {
            plan.timeout = seconds(2);
            let mut world = World::new(plan.with_link(round_trip, loss_percent));
            world.run(5);
            let period = world.run(10);
            assert!(period.rate() >= rate, "{:?} {period:?}", world.plan);
        }
    }
}

/// Rule: ASK-10
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn distant_overloaded_peer_spends_its_time_on_queries_that_succeed() {
    for (callers, handler, timeout, rate) in [
        (&[Rate(640)][..], Concurrent(millis(100)), seconds(5), 260),
        (&[Rate(25); 4], Serial(millis(20)), seconds(2), 20),
    ] {
        let plan = Plan {
            timeout,
            handler,
            ..Plan::new(callers, 16)
        };
        // The rate of a single run varies by a third.
        let rates: Vec<_> = distant_lossy_runs(plan, 5).map(|it| it.rate()).collect();
        let mean = rates.iter().sum::<u64>() / rates.len() as u64;
        assert!(mean >= rate, "{handler:?} {rates:?}");
    }
}

/// The rate limit allows about 250 of these responses a second, and at least half must be in time.
/// Rule: ASK-4
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn late_responses_to_many_callers_do_not_take_the_bandwidth() {
    for load in [Rate(36), Rate(44)] {
        let mut world = World::new(Plan {
            timeout: seconds(1),
            ..Plan::new(&[load; 8], 1_000).with_link(150, 0)
        });
        world.run(10);
        let period = world.run(15);
        assert!(period.rate() >= 125, "{load:?} {period:?}");
    }
}

/// Their responses wait for a third of a second.
/// Rule: ASK-4
#[test]
fn many_callers_are_not_refused_while_their_responses_have_time() {
    let plan = Plan {
        timeout: seconds(2),
        ..Plan::new(&[Tasks(16); 5], 1_000)
    };
    at_least(230)(&complete(&mut World::new(plan), 15));
}

/// Runs a plan with several seeds, at a round-trip time of 150 ms and with 5 % loss.
fn distant_lossy_runs(plan: Plan, seeds: u32) -> impl Iterator<Item = Period> {
    (1..=seeds).map(move |seed| {
        let mut world = World::new(Plan {
            seed,
            ..plan.clone().with_link(150, 5)
        });
        world.run(5);
        world.run(10)
    })
}

/// Four fifths of what the rate limit allows must be in time.
/// Rule: ASK-10
#[test]
fn twice_the_capacity_with_short_timeouts_does_not_lower_the_rate() {
    let plan = Plan {
        timeout: seconds(1),
        ..Plan::new(&[Rate(500)], 1_000)
    };
    for period in distant_lossy_runs(plan, repeats(5)) {
        assert!(period.rate() >= 200, "{period:?}");
    }
}

/// In 0.1.4, the least served caller gets 90 % of what the best served does, and 78 % at worst.
/// Rule: ASK-12
#[test]
fn eight_callers_share_a_peer_at_twice_its_capacity() {
    let plan = Plan {
        timeout: seconds(2),
        ..Plan::new(&[Rate(62); 8], 1_000)
    };
    for period in distant_lossy_runs(plan, repeats(5)) {
        let answered = || period.callers().iter().map(|caller| caller.answered);
        let least = answered().min().expect("a caller");
        assert!(
            answered().all(|other| 100 * least >= 78 * other),
            "{period:?}"
        );
        assert!(period.rate() >= 163, "{period:?}");
    }
}

/// Rule: ASK-10
#[test]
fn overloaded_peer_that_needs_most_of_the_timeout_gets_the_newest_queries() {
    let mut world = World::new(Plan {
        timeout: seconds(2),
        handler: Concurrent(millis(1_500)),
        ..Plan::new(&[Rate(43)], 16)
    });
    world.run(10);
    let period = world.run(15);
    assert!(period.rate() >= 10, "{period:?}");
}

/// The peer is still handling the cancelled queries, and refuses all that follow.
/// Rule: ASK-12
#[test]
fn rate_recovers_after_the_peer_has_refused_everything() {
    let mut world = World::new(Plan {
        timeout: seconds(30),
        handler: Concurrent(seconds(1)),
        ..Plan::new(&[Tasks(100)], 16)
    });
    world.run(5);
    world.with(FIRST_CALLER, |member, _| member.cancel_all());
    world.run(5);
    at_least(30)(&complete(&mut world, 10));
}

/// `FOCA_SEEDS=100` runs more worlds.
/// Rule: ASK-3, ASK-10
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn no_query_fails_while_its_peer_has_the_capacity() {
    for seed in crate::seeds() {
        let mut random = Random::new(salted(seed.into()));
        let (handler_millis, round_trip) = (20 + random.below(400), random.below(2) * 150);
        // Less than a responder handles in a second for one caller.
        let capacity = 32_000 / (handler_millis + round_trip);
        let load = match random.below(3) {
            0 => Rate(1 + random.below(capacity)),
            1 => Bursts(random.below(capacity)),
            _ => Tasks(random.below(2 * capacity) as usize),
        };
        let mut plan = Plan {
            seed,
            responders: &[RESPONDER, BYSTANDER],
            timeout: seconds(20),
            handler: Concurrent(millis(handler_millis.into())),
            ..Plan::new(&[load; 2], 16).with_link(round_trip.into(), random.below(3))
        };
        plan.link.duplicate_per_million = random.below(50_000);
        plan.link.reordered_per_million = random.below(10_000);
        plan.link.reordered_by = random.within(seconds(2));
        let count = random.below(10_000.min(15 * capacity));
        println!("{count} beside {plan:?}");
        complete_with_batch(plan, count.into(), 90);
    }
}
