//! Queries to a suspected member: they spare a dead host's network, and a false suspicion costs none.

use std::cell::Cell;
use std::rc::Rc;

use foca_core::State;
use foca_core_support::{addr, millis, seconds};
use foca_meta::{PING_QUERY, QueryError};

use crate::member::Handler::Concurrent;
use crate::member::Load::{self, Rate};
use crate::member::RESPONDER;
use crate::world::{BYSTANDER, FIRST_CALLER, Plan, World};

fn tolerant(load: Load) -> Plan {
    Plan {
        pause_tolerance: seconds(120),
        ..Plan::new(&[load], 16)
    }
}

/// Cuts the responder off, until the caller has suspected it for a while.
fn cut_power(world: &mut World) {
    let responder = addr(RESPONDER);
    let network = &mut world.network;
    network.partition(move |from, to| *from == responder || *to == responder);
    world.run(12);
    assert_eq!(responder_state(world), State::Suspect);
}

fn responder_state(world: &World) -> State {
    let caller = world.network.machine(&addr(FIRST_CALLER));
    let responder = caller.expect("a member").foca.member(&addr(RESPONDER));
    responder.expect("a member").state
}

/// Counts the queries of the load that the caller transmits to the responder from now on.
fn count_queries(world: &mut World) -> Rc<Cell<usize>> {
    let count = Rc::new(Cell::new(0));
    let tapped = Rc::clone(&count);
    world.network.tap(move |_, from, to, datagram| {
        if (*from, *to) == (addr(FIRST_CALLER), addr(RESPONDER)) {
            let names = datagram.windows(4).filter(|bytes| bytes == b"\x03get");
            tapped.set(tapped.get() + names.count());
        }
    });
    count
}

/// Rule: ASK-13
#[test]
fn dead_host_gets_only_reserved_queries() {
    let mut world = World::new(tolerant(Rate(200)));
    world.run(3);
    cut_power(&mut world);
    let queries = count_queries(&mut world);
    let period = world.run(10);
    assert_eq!(queries.get(), 0);
    assert!(period.callers()[0].failed >= 1_990, "{period:?}");
    for (name, is_sent) in [("get", false), ("_status", true), (PING_QUERY, true)] {
        let before = world.stats(FIRST_CALLER).questions_repeated;
        let result = world.query_once(FIRST_CALLER, RESPONDER, name, seconds(1));
        assert_eq!(result, Err(QueryError::NoAnswer));
        let repeated = world.stats(FIRST_CALLER).questions_repeated - before;
        assert_eq!(repeated > 0, is_sent, "{name}");
    }
}

/// Rule: ASK-2, ASK-13
#[test]
fn withheld_queries_end_when_the_suspect_is_declared_down() {
    let mut world = World::new(Plan {
        timeout: seconds(600),
        ..tolerant(Rate(10))
    });
    cut_power(&mut world);
    world.with(FIRST_CALLER, |member, _| member.load = Load::None);
    let period = world.run(130);
    assert_eq!(responder_state(&world), State::Down);
    assert!(period.callers()[0].failed >= 119, "{period:?}");
}

/// Rule: ASK-4, ASK-13
#[test]
fn withheld_queries_leave_room_for_those_to_other_members() {
    let mut world = World::new(Plan {
        timeout: seconds(60),
        ..tolerant(Rate(1_000))
    });
    cut_power(&mut world);
    world.run(6);
    assert!(world.stats(FIRST_CALLER).queries_rejected > 0);
    let result = world.query_once(FIRST_CALLER, BYSTANDER, "get", millis(50));
    assert_eq!(result.map(|bytes| bytes.len()), Ok(16));
}

/// The responder handles 320 of the 640 queries a second. Those that have waited the longest still
/// have time, unless the caller takes their wait for the response time.
/// Rule: ASK-12, ASK-13
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn refutation_under_overload_releases_one_window_in_order() {
    let mut rates = [1, 2, 3, 4, 5, 6, 7, 8].map(rate_after_refutation);
    rates.sort_unstable();
    // In a third of the runs, the queries travel in a single burst, which halves the rate.
    assert!(rates[0] >= 120 && rates[6] >= 200, "{rates:?}");
}

/// Checks that one window is released, in order and without failures. Returns the response rate.
fn rate_after_refutation(seed: u32) -> u64 {
    let mut world = World::new(Plan {
        seed,
        timeout: seconds(30),
        handler: Concurrent(millis(100)),
        ..tolerant(Load::None).with_link(150, 0)
    });
    world.with(FIRST_CALLER, |member, _| member.load = Rate(640));
    cut_power(&mut world);
    world.with(BYSTANDER, |member, _| member.load = Load::None);
    let queries = count_queries(&mut world);
    world.network.heal();
    while responder_state(&world) == State::Suspect {
        world.network.run_for(millis(1));
    }
    world.network.run_for(millis(140));
    assert_eq!(queries.get(), 128);
    let period = world.run(10);
    assert_eq!(period.failed(), 0, "seed {seed}: {period:?}");

    // The backlog of 12 s only grows, so a much quicker query has overtaken others.
    let quickest = period.callers()[0].quickest;
    assert!(quickest > Some(seconds(11)), "seed {seed}: {period:?}");
    period.rate()
}

/// Returns how many of 2,000 queries with a timeout of one second fail. A third member cannot reach
/// the responder, and its suspicion reaches the caller every four seconds.
fn failures_while_accused(seed: u32, loss_percent: u32) -> u64 {
    let mut plan = Plan {
        seed,
        timeout: seconds(1),
        ..tolerant(Rate(20)).with_link(20, loss_percent)
    };
    plan.callers.extend([Load::None; 3]);
    let mut world = World::new(plan);
    let third = addr(FIRST_CALLER + 1);
    world.network.cut(&[third], &[addr(RESPONDER)]);
    let (mut failed, mut suspicions) = (0, 0);
    for _ in 0..25 {
        world.with(FIRST_CALLER, |member, now| {
            let mut suspect = *member.foca.member(&addr(RESPONDER)).expect("a member");
            suspect.state = State::Suspect;
            member.foca.merge(now, [suspect]);
        });
        let period = world.run(4);
        failed += period.callers()[0].failed;
        suspicions += period.callers()[0].suspicions;
    }
    assert!(suspicions >= 20, "{suspicions}");
    failed
}

/// Rule: ASK-13
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn false_suspicions_cost_no_queries() {
    let [lossless, lossy] = [0, 30].map(|loss_percent| {
        let runs = (0..10).map(|seed| failures_while_accused(seed, loss_percent));
        runs.sum::<u64>()
    });
    assert_eq!(lossless, 0);
    // Each of three transmissions fails with a chance of 51 %, which makes 2,653 ± 48 failures.
    assert!(lossy < 2_800, "{lossy}");
}
