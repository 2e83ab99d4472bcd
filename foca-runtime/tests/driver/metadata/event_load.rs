//! Loads of user events within the documented limits, which must log no warning.

use std::time::Duration;

use foca_runtime::Config;

use crate::support::log::Log;
use crate::support::poll::now_or_never;
use crate::support::sim::{Member, Net};

const SECOND: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(100);

/// Runs a cluster for `duration`. Before each step, member `n` sends `count(step, n)` events. Checks
/// that all members receive all events, and that none counts a loss or logs a warning.
fn assert_quiet(size: u16, duration: Duration, count: impl Fn(u128, usize) -> usize) {
    let net = Net::new();
    let start = |n| {
        net.member_with(n, |config| {
            config.config(Config::lan()).seeds([Net::addr(0)])
        })
    };
    let mut members: Vec<Member> = (0..size).map(start).collect();
    let mut members: Vec<&mut Member> = members.iter_mut().collect();
    let subscribe = |member: &&mut Member| (member.handle.user_events::<u8>(), 0);
    let mut listeners: Vec<_> = members.iter().map(subscribe).collect();
    net.run(&mut members, 10 * SECOND);
    let log = Log::begin();
    let mut sent = 0;
    for step in 0..duration.as_millis() / STEP.as_millis() {
        for (n, member) in members.iter().enumerate() {
            for _ in 0..count(step, n) {
                assert_eq!(member.handle.send_event(&0_u8), Ok(()), "event {sent}");
                sent += 1;
            }
        }
        // Read continuously, because one step can bring more events than a subscription holds.
        net.run_until(&mut members, STEP, |_| {
            for (events, received) in &mut listeners {
                *received += std::iter::from_fn(|| now_or_never(events.next()).flatten()).count();
            }
            false
        });
    }
    for (member, (_, received)) in members.iter().zip(&listeners) {
        assert_eq!(*received, sent);
        assert_eq!(member.handle.meta_stats().events_missed, 0);
    }
    assert!(!log.text().contains("WARN"), "{}", log.text());
}

/// Rule: EVENT-6
#[test]
fn simultaneous_bursts_log_no_warning() {
    assert_quiet(20, 20 * SECOND, |step, _| if step == 0 { 60 } else { 0 });
}

/// Rule: EVENT-2
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn steady_events_log_no_warning() {
    for per_step in [5, 10] {
        assert_quiet(3, 27 * SECOND, |step, n| {
            if n == 0 && step < 250 { per_step } else { 0 }
        });
    }
}
