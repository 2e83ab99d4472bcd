//! Stalls during a join.

use std::time::Duration;

use foca_runtime::protocol::Member as Record;
use foca_runtime::{Config, NodeId, Readiness};

use crate::support::log::Log;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

fn start(net: &Net, n: u16) -> Member {
    net.member_with(n, |config| {
        config.config(Config::lan()).seeds([Net::addr(0)])
    })
}

/// Rule: JOIN-14
#[test]
fn no_single_stall_makes_a_node_ready_without_its_cluster() {
    // The driver starts late, or stalls after each datagram of the join.
    let points = [None].into_iter().chain((0..8).map(Some));
    for (point, stall) in points.flat_map(|point| [3, 12, 100].map(|stall| (point, stall))) {
        for is_asked_meanwhile in [false, true] {
            let net = Net::new();
            let [mut a, mut b, mut c] = [0, 1, 2].map(|n| start(&net, n));
            net.run(&mut [&mut a, &mut b, &mut c], 3 * SECOND);
            let mut joiner = start(&net, 3);
            let node = joiner.handle.clone();
            if let Some(point) = point {
                let all = &mut [&mut a, &mut b, &mut c, &mut joiner];
                net.run(all, point * MILLISECOND);
            }

            let is_ready = || {
                let is_ready = node.readiness() == Readiness::Ready;
                assert!(!is_ready || node.view().len() == 4, "{point:?}, {stall} s");
                is_ready
            };
            for _ in 0..stall {
                net.run(&mut [&mut a, &mut b, &mut c], SECOND);
                if is_asked_meanwhile {
                    is_ready();
                }
            }

            // The application runs before the driver does.
            if !is_ready() {
                let all = &mut [&mut a, &mut b, &mut c, &mut joiner];
                net.run_until(all, 10 * SECOND, |_| is_ready());
            }
            assert!(is_ready(), "{point:?}, {stall} s");
        }
    }
}

/// Returns when a first member is ready. `run_at` maps each deadline to when the timers really run.
fn time_until_ready(
    has_seed: bool,
    timeout: Duration,
    run_at: impl Fn(Duration) -> Duration,
) -> Duration {
    let net = Net::new();
    let mut member = net.member_with(1, |config| {
        let config = config.config(Config::lan()).join_timeout(timeout);
        if has_seed {
            config.seeds([Net::addr(0)]).may_start_alone(true)
        } else {
            config.saved([Record::alive(NodeId::new(Net::addr(0), 1))])
        }
    });
    let (start, mut due) = (net.now(), net.now());
    loop {
        let elapsed = run_at(due.duration_since(start));
        assert!(elapsed < 1_000 * SECOND, "never ready");
        net.advance(start + elapsed);
        member.run();
        if member.handle.readiness() == Readiness::Ready {
            return elapsed;
        }
        member.run();
        due = net.socket(1, |socket| socket.wakes_at).expect("a timer");
    }
}

/// Rule: JOIN-14
#[test]
fn first_member_waits_longer_only_by_what_exceeds_a_fifth() {
    for has_seed in [true, false] {
        for timeout in [Duration::ZERO, 70 * MILLISECOND, 10 * SECOND, 60 * SECOND] {
            assert_eq!(time_until_ready(has_seed, timeout, |due| due), timeout);
        }

        let late_start = |delay| time_until_ready(has_seed, 10 * SECOND, |due| due.max(delay));
        assert_eq!(late_start(2 * SECOND), 10 * SECOND);
        assert_eq!(late_start(2_001 * MILLISECOND), 10_001 * MILLISECOND);
        assert_eq!(late_start(60 * SECOND), 68 * SECOND);
    }
}

/// Rule: JOIN-14
#[test]
fn first_member_that_keeps_stalling_is_ready_after_five_stalls() {
    for has_seed in [true, false] {
        for (period, expected) in [(1, 10), (2, 10), (5, 25), (60, 300)] {
            let next_tick = |due: Duration| {
                let ticks = due.as_micros().div_ceil((period * SECOND).as_micros());
                period * SECOND * ticks as u32
            };
            let time = time_until_ready(has_seed, 10 * SECOND, next_tick);
            assert_eq!(time, expected * SECOND, "{has_seed}, {period}");
        }
    }
}

/// Rule: JOIN-14
#[test]
fn only_time_without_a_stall_leads_to_the_warning_about_seeds() {
    let (net, log) = (Net::new(), Log::begin());
    let mut alone = start(&net, 1);
    net.run(&mut [], 30 * SECOND);
    // No caller waits for readiness here, so only the join's own timers run.
    net.run(&mut [&mut alone], 8 * SECOND - MILLISECOND);
    assert!(!log.text().contains("no answer"), "{}", log.text());
    net.run(&mut [&mut alone], MILLISECOND);
    assert!(log.text().contains("no answer for 10 s"), "{}", log.text());
}
