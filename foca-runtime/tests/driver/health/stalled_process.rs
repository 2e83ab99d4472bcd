//! Recovery from a process stall.

use std::time::Duration;

use foca_runtime::io::Instant;
use foca_runtime::{Config, Status};

use crate::support::log::Log;
use crate::support::mock_io::{MockMember, SUSPENDED};
use crate::support::sim::{Member, Net, is_suspicion};

/// Stalls the first member by running only the second for `duration`.
fn stall_first(net: &Net, second: &mut Member, duration: Duration) {
    let end = net.now() + duration;
    loop {
        second.run();
        if net.now() >= end {
            return;
        }
        net.advance(net.next_moment().map_or(end, |moment| moment.min(end)));
    }
}

/// Stalls the first member at many offsets in its probe cycle. Returns the resulting suspicions.
fn suspicions_after(stall: Duration, in_between: fn(&Net)) -> Vec<(Instant, String)> {
    let mut suspicions = Vec::new();
    for offset_ms in (0..3_000).step_by(250) {
        let net = Net::new();
        let mut first = net.member(0);
        let mut second = net.member(1);
        let settle_time = Duration::from_secs(4) + Duration::from_millis(offset_ms);
        net.run(&mut [&mut first, &mut second], settle_time);
        first.events();
        stall_first(&net, &mut second, stall);
        in_between(&net);
        net.run(&mut [&mut first, &mut second], Duration::from_secs(15));
        let events = first.events();
        let suspected = events.iter().filter(|event| is_suspicion(event));
        suspicions.extend(suspected.map(|event| (net.now(), format!("{event:?}"))));
        for member in [&first, &second] {
            assert_eq!(
                member.handle.status(),
                Status::Joined,
                "after a stall at {offset_ms} ms"
            );
        }
    }
    suspicions
}

#[test]
fn stalled_process_causes_no_suspicion() {
    for stall_ms in [2_000, 10_000] {
        let suspicions = suspicions_after(Duration::from_millis(stall_ms), |_| {});
        assert_eq!(suspicions, []);
    }
}

#[test]
fn stalled_process_tolerates_lost_acks() {
    for stall_ms in [2_000, 10_000] {
        let lose = |net: &Net| net.socket(0, |socket| socket.inbox.clear());
        assert_eq!(suspicions_after(Duration::from_millis(stall_ms), lose), []);
    }
}

#[test]
fn flapping_member_logs_the_cause() {
    let log = Log::begin();
    let lines = |what: &str| {
        let text = log.text();
        text.lines().filter(|line| line.contains(what)).count()
    };
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(30));
    assert_eq!(lines("this process") + lines("other members"), 0);
    for _ in 0..3 {
        stall_first(&net, &mut second, Duration::from_secs(7));
        net.run(&mut [&mut first, &mut second], Duration::from_secs(8));
    }
    assert_eq!(lines("this process was stalled for "), 1);
    assert_eq!(lines("run blocking code in `spawn_blocking`"), 1);
    assert_eq!(lines("its executor was overloaded"), 1);
    assert_eq!(lines("other members suspected this one"), 1);
    // A host suspend also stops the clock.
    net.run(&mut [&mut first, &mut second], Duration::from_secs(60));
    net.socket(0, |socket| socket.suspended += Duration::from_secs(600));
    net.run(&mut [&mut first, &mut second], Duration::from_secs(1));
    assert_eq!(lines("this process was stalled for at least 600.0 s"), 1);
}

/// Only the clock reports the suspend, as with a custom `Io` that forwards an executor's clock.
#[test]
fn leader_does_not_lead_after_a_suspend_before_its_driver_has_run() {
    SUSPENDED.set(Duration::from_secs(3_600));
    let mut member = MockMember::new(&Net::new(), Config::lan(), &[]);
    let election = member.handle.election(|_| true).quorum(1);
    member.run(&mut [], Duration::from_secs(3));
    assert!(election.leadership().is_some());
    SUSPENDED.set(Duration::from_secs(3_660));
    assert_eq!(election.leadership(), None);
    member.run(&mut [], Duration::from_secs(3));
    assert!(election.leadership().is_some());
}
