//! Stalls that begin while the driver runs, at each of its calls to `Io`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use foca_runtime::io::Instant;
use foca_runtime::{Config, Event};

use crate::support::blocking_io::{BlockingMember, Call, World};
use crate::support::sim::Net;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// Runs `holds` on a new member for each call that the member makes within `window`, and passes it
/// the number of that call.
fn assert_for_each_call(
    start: impl Fn() -> BlockingMember,
    window: Duration,
    holds: impl Fn(BlockingMember, usize) -> bool,
) {
    let calls = Rc::new(Cell::new(0));
    let counter = Rc::clone(&calls);
    let mut member = start();
    member.before_each_call(move |_, _| counter.set(counter.get() + 1));
    member.run(window);
    let calls = calls.get();
    assert!(calls > 10, "{calls}");

    let failed: Vec<_> = (0..calls).filter(|n| !holds(start(), *n)).collect();
    assert!(failed.is_empty(), "{} of {calls}: {failed:?}", failed.len());
}

/// Blocks the `n`th call from now for `length`, and passes the later calls to `afterwards`.
fn stall_at(
    member: &BlockingMember,
    n: usize,
    length: Duration,
    mut afterwards: impl FnMut(&World, Call) + 'static,
) {
    let mut calls = 0;
    member.before_each_call(move |world, call| {
        if calls == n {
            world.block(length);
        } else if calls > n {
            afterwards(world, call);
        }
        calls += 1;
    });
}

/// Runs the member until a call has blocked for a second or more.
fn run_through_stall(member: &mut BlockingMember) {
    loop {
        let start = member.world.net.now();
        member.run(100 * MILLISECOND);
        if member.world.net.now() >= start + SECOND {
            return;
        }
    }
}

fn leader() -> BlockingMember {
    BlockingMember::leader(&Config::lan())
}

/// Checks that a replaced leader does not lead when the application first asks, at `asks_at`. A
/// question can itself reveal the stall, so asking at every call would hide faults.
fn assert_one_leader(asks_at: Call) {
    assert_for_each_call(leader, SECOND, |mut member, n| {
        let leads = Rc::new(Cell::new(None));
        let answer = Rc::clone(&leads);
        stall_at(&member, n, 12 * SECOND, move |world, call| {
            if call == asks_at && answer.get().is_none() {
                assert!(world.peer_leads());
                answer.set(Some(world.leads()));
            }
        });
        member.run(SECOND);
        member.run(MILLISECOND);

        // The time that the driver would have slept anyway does not count.
        let stats = member.world.handle.driver_stats();
        let is_counted_once = stats.stalls == 1 && (11..=12).contains(&stats.stalled_seconds);
        leads.get() == Some(false) && is_counted_once
    });
}

#[test]
fn replaced_leader_does_not_lead_after_the_poll() {
    assert_one_leader(Call::Return);
}

#[test]
fn replaced_leader_does_not_lead_for_another_thread() {
    assert_one_leader(Call::ReceiveIcmp);
}

/// Rule: LEAD-12
#[test]
fn leader_that_keeps_stalling_is_replaced() {
    // The tolerance keeps the peer from declaring the leader down, which would replace it too.
    let config = Config::lan().with(|settings| settings.pause_tolerance = 3 * SECOND);
    let config = config.expect("a valid tolerance");
    let start = || BlockingMember::leader(&config);
    assert_for_each_call(start, SECOND, |mut member, n| {
        let is_replaced = [(); 2].map(|()| {
            stall_at(&member, n, 4_500 * MILLISECOND, |_, _| {});
            run_through_stall(&mut member);
            member.run(4 * SECOND);
            member.world.peer_leads()
        });
        is_replaced == [false, true]
    });
}

/// Rule: TIME-6
#[test]
fn refutation_that_arrives_during_the_stall_counts() {
    let has_declared_down = |member: &BlockingMember| {
        let mut events = std::iter::from_fn(|| member.world.handle.events().try_next());
        events.any(|event| matches!(event, Event::MemberDown(_)))
    };

    // Find the longest pause after which the peer still refutes in time.
    let mut member = leader();
    member.world.peer_resumes_at.set(Instant::MAX);
    let step = 10 * MILLISECOND;
    let steps = (0..3_000).find(|_| {
        member.run(step);
        has_declared_down(&member)
    });
    let pause = step * (steps.expect("the peer is declared down") - 1);

    let start = || {
        let mut member = leader();
        member
            .world
            .peer_resumes_at
            .set(member.world.net.now() + pause);
        member.run(pause - SECOND);
        member
    };
    assert_for_each_call(start, SECOND, |mut member, n| {
        stall_at(&member, n, 1_500 * MILLISECOND, |_, _| {});
        member.run(3 * SECOND);
        !has_declared_down(&member)
    });
}

/// Blocks the `nth` call of a kind, counting from 1. Returns the member just after that.
fn after_blocking(config: &Config, (kind, nth): (Call, u32), length: Duration) -> BlockingMember {
    let mut member = BlockingMember::leader(config);
    let calls = Rc::new(Cell::new(0));
    let counter = Rc::clone(&calls);
    member.before_each_call(move |world, call| {
        counter.set(counter.get() + u32::from(call == kind));
        if call == kind && counter.get() == nth {
            world.block(length);
        }
    });

    while calls.get() < nth {
        member.run(MILLISECOND);
    }
    member.run(10 * MILLISECOND);
    member
}

#[test]
fn blocked_call_interrupts_the_lead_from_the_threshold_on() {
    for (config, threshold) in [(Config::lan(), 2 * SECOND), (Config::fast(), SECOND)] {
        // One of the first three rounds is idle, and about to sleep.
        let ends_of_rounds = (1..=3).map(|nth| (Call::ReceiveIcmp, nth));
        for call in ends_of_rounds.chain([(Call::Send, 1)]) {
            for (length, stalls) in [(threshold - MILLISECOND, 0), (threshold, 1)] {
                let member = after_blocking(&config, call, length);
                assert_eq!(member.world.stalls(), stalls, "{call:?} {length:?}");
                assert_eq!(member.world.leads(), stalls == 0, "{call:?} {length:?}");
            }
        }
    }
}

#[test]
fn probes_continue_if_every_read_blocks() {
    // A read that returns a datagram ends the poll early, which must not renew the postponement.
    for junk_every in [usize::MAX, 2, 3] {
        let mut member = leader();
        // The peer would fill the socket faster than it is read.
        member.world.net.cut_one_way(&[1], &[0]);
        let mut reads = 0;
        member.before_each_call(move |world, call| {
            if call == Call::Receive {
                world.block(1_100 * MILLISECOND);
                reads += 1;
                let junk = (reads % junk_every == 0).then(|| (vec![7; 40], Net::addr(9)));
                world.net.socket(0, |socket| socket.inbox.extend(junk));
            }
        });

        let before = member.world.handle.stats().probes_started;
        member.run(30 * SECOND);
        let probes = member.world.handle.stats().probes_started - before;
        assert!(
            probes >= 2,
            "{probes} with junk in one of {junk_every} reads"
        );
    }
}

fn assert_keeps_leading(member: &mut BlockingMember, seconds: u32) {
    for _ in 0..2 * seconds {
        member.run(SECOND / 2);
        assert!(member.world.leads());
    }
    assert_eq!(member.world.stalls(), 0);
}

#[test]
fn busy_leader_has_not_stalled() {
    let mut member = leader();
    member.before_each_call(|world, _| world.block(2 * MILLISECOND));
    assert_keeps_leading(&mut member, 20);
}

#[test]
fn flooded_leader_has_not_stalled() {
    let mut member = leader();
    let junk = Some(vec![7; 40]);
    member.world.net.socket(0, |socket| socket.flood = junk);
    member.before_each_call(|world, call| {
        if call == Call::Receive {
            world.block(MILLISECOND / 5);
        }
    });
    assert_keeps_leading(&mut member, 5);
}

#[test]
fn waiting_inside_poll_sleep_is_no_stall() {
    let mut member = leader();
    let longest = Rc::new(Cell::new(Duration::ZERO));
    let wait = Rc::clone(&longest);
    member.before_each_call(move |world, call| {
        if let Call::Sleep(until) = call {
            let start = world.net.now();
            world.block_until(until, || world.net.socket(0, |it| !it.inbox.is_empty()));
            wait.set(wait.get().max(world.net.now().duration_since(start)));
        }
    });
    assert_keeps_leading(&mut member, 10);

    // Only a member without peers sleeps for as long as a stall lasts.
    member.world.net.cut(&[0], &[1]);
    member.run(300 * SECOND);
    assert!(longest.get() > 2 * SECOND, "{longest:?}");
    assert_eq!(member.world.stalls(), 0);
}
