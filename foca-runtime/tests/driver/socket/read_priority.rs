//! Queued acks are read before probe timeouts are handled.

use std::io::ErrorKind;
use std::time::Duration;

use foca_runtime::Event;
use foca_runtime::io::Instant;
use foca_runtime::limits::POLL_TIME_MAX;

use crate::support::sim::{MemberEvent, Net, is_suspicion};

const RECEIVE_ERRORS_MAX: usize = 64;

/// Parameters of a scenario.
#[derive(Default)]
struct Scenario {
    /// When the held datagrams are delivered to the first member, if ever.
    release: Option<Instant>,
    /// Number of invalid datagrams queued ahead of the ack.
    junk: usize,
    /// Time taken to read each datagram.
    reading_takes: Duration,
    /// Number of receive errors injected just before the release, to pause receiving.
    errors: usize,
    /// Makes the first read return nothing, as if timeouts were handled before reading.
    is_late: bool,
}

/// Joins two members, then holds the first one's incoming datagrams until `release`. Returns its
/// events and the time of its first suspicion.
fn run_scenario(scenario: &Scenario) -> (Vec<MemberEvent>, Option<Instant>) {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    assert!(first.events().contains(&Event::Joined));

    net.socket(0, |socket| socket.is_held = true);
    let mut events = Vec::new();
    let mut suspected = None;
    let end = net.now() + Duration::from_secs(20);
    while suspected.is_none() && net.now() < end {
        first.run();
        second.run();
        events.extend(first.events());
        if events.iter().any(is_suspicion) {
            suspected = Some(net.now());
        }
        let next = net.next_moment().expect("a pending timer");
        if scenario.release == Some(next) {
            net.advance(Instant::from_micros(next.as_micros() - 1));
            net.socket(0, |socket| {
                let errors = std::iter::repeat_n(ErrorKind::ConnectionReset, scenario.errors);
                socket.receive_errors.extend(errors);
            });
            first.run();
        }
        net.advance(next);
        if scenario.release.is_some_and(|release| net.now() == release) {
            // The acks arrive exactly at the deadline, so the next poll sees both.
            net.reading_takes(scenario.reading_takes);
            net.socket(0, |socket| {
                socket.is_late = scenario.is_late;
                socket
                    .inbox
                    .extend((0..scenario.junk).map(|_| (vec![0; 8], Net::addr(1))));
            });
            net.release(0);
        }
    }
    (events, suspected)
}

/// Returns the time at which an unresponsive peer becomes suspect.
fn suspicion_time() -> Option<Instant> {
    let (_, suspected) = run_scenario(&Scenario::default());
    assert!(suspected.is_some(), "unresponsive peer must become suspect");
    suspected
}

#[test]
fn queued_ack_is_read_before_its_timeout() {
    let (events, suspected) = run_scenario(&Scenario {
        release: suspicion_time(),
        ..Scenario::default()
    });
    assert_eq!(suspected, None, "{events:?}");
}

#[test]
fn queued_ack_counts_behind_a_burst() {
    let scenario = Scenario {
        release: suspicion_time(),
        junk: 1_024,
        ..Scenario::default()
    };
    let (events, suspected) = run_scenario(&scenario);
    assert_eq!(suspected, None, "{events:?}");
}

#[test]
fn queued_ack_counts_behind_a_slow_burst() {
    let scenario = Scenario {
        release: suspicion_time(),
        junk: 1_024,
        reading_takes: POLL_TIME_MAX / 100,
        ..Scenario::default()
    };
    let (events, suspected) = run_scenario(&scenario);
    assert_eq!(suspected, None, "{events:?}");
}

#[test]
fn queued_ack_counts_while_receiving_is_paused() {
    let scenario = Scenario {
        release: suspicion_time(),
        errors: RECEIVE_ERRORS_MAX,
        ..Scenario::default()
    };
    let (events, suspected) = run_scenario(&scenario);
    assert_eq!(suspected, None, "{events:?}");
}

#[test]
fn ack_read_after_its_timeout_causes_suspicion() {
    let release = suspicion_time();
    let (events, suspected) = run_scenario(&Scenario {
        release,
        is_late: true,
        ..Scenario::default()
    });
    assert_eq!(suspected, release, "{events:?}");
    assert!(
        matches!(events.as_slice(), [.., Event::MemberSuspect(_)]),
        "{events:?}"
    );
}
