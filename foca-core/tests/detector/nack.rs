//! Nacks, by which a relay reports that an indirect probe got no ack.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Message, State, Timer};
use support::fixture::{Fixture, receivers};
use support::{Id, id, member, millis, on_both_wires, without_down_grace};

/// The time after which a relay sends a `Nack`: 80% of the 500 ms `probe_rtt`.
const WAIT: Duration = Duration::from_millis(400);

const fn is_nack(message: &Message<Id>) -> bool {
    matches!(message, Message::Nack { .. })
}

fn config() -> Config {
    Config::simple()
        .with(|settings| settings.detector.nack_percent = Some(80))
        .expect("valid config")
}

fn ping_req(target: u16, number: u32) -> Message<Id> {
    let target = id(target);
    Message::PingReq { target, number }
}

fn nack(origin: u16, number: u32) -> Message<Id> {
    let origin = id(origin);
    Message::Nack { origin, number }
}

/// Creates a relay that sends no probes of its own during the test.
fn relay_fixture(config: &Config, others: u16) -> Fixture {
    let config = config.with(|settings| {
        settings.probe_period = support::seconds(3_600);
        settings.probe_rtt = millis(500);
    });
    Fixture::new(&config.expect("valid config"), others)
}

/// Creates a node with an indirect probe in progress. Also returns the target, probe number and
/// relays.
fn indirect_probe() -> (Fixture, u16, u32, Vec<u16>) {
    let mut fixture = Fixture::new(&config(), 9);
    let (target, number) = fixture.next_probe();
    let ping_reqs = fixture.step();
    let relays = receivers(&ping_reqs, |message| {
        matches!(message, Message::PingReq { .. })
    });
    (fixture, target, number, relays)
}

/// Rule: PROBE-11
#[test]
fn relay_without_ack_sends_nack() {
    let mut fixture = relay_fixture(&config(), 3);
    assert_eq!(fixture.exchange(1, ping_req(2, 7)).len(), 1);
    let due = fixture.now + WAIT;
    assert_eq!(fixture.node.next_timer(), Some((due, Timer::Relay)));
    let sent = fixture.step();
    assert_eq!(sent.len(), 1);
    assert_eq!((fixture.now, sent[0].header.dst), (due, id(1)));
    assert_eq!(sent[0].header.message, nack(2, 7));
    assert_eq!(fixture.node.stats().nacks_sent, 1);
}

/// Rule: PROBE-11
#[test]
fn relay_with_ack_sends_no_nack() {
    let mut fixture = relay_fixture(&config(), 3);
    fixture.exchange(1, ping_req(2, 7));
    fixture.now = fixture.now + WAIT / 2;
    let target = id(1);
    let number = 7;
    let sent = fixture.exchange(2, Message::IndirectAck { target, number });
    let origin = id(2);
    assert_eq!(sent.len(), 1);
    assert_eq!(
        sent[0].header.message,
        Message::ForwardedAck { origin, number }
    );
    assert!(receivers(&fixture.advance(WAIT * 2), is_nack).is_empty());
}

/// Rule: PROBE-11
#[test]
fn unrelated_ack_is_ignored() {
    for (from, requester, number) in [(3, 1, 7), (2, 3, 7), (2, 1, 8)] {
        let mut fixture = relay_fixture(&config(), 3);
        fixture.exchange(1, ping_req(2, 7));
        let target = id(requester);
        fixture.exchange(from, Message::IndirectAck { target, number });
        assert_eq!(receivers(&fixture.advance(WAIT), is_nack), [1]);
    }
}

/// Rule: PROBE-11
#[test]
fn late_ack_is_forwarded_after_nack() {
    let mut fixture = relay_fixture(&config(), 3);
    fixture.exchange(1, ping_req(2, 7));
    assert_eq!(receivers(&fixture.advance(WAIT), is_nack), [1]);
    let target = id(1);
    let number = 7;
    let sent = fixture.exchange(2, Message::IndirectAck { target, number });
    let origin = id(2);
    assert_eq!(
        sent[0].header.message,
        Message::ForwardedAck { origin, number }
    );
}

/// Rule: PROBE-11
#[test]
fn repeated_ping_req_gets_one_nack() {
    let mut fixture = relay_fixture(&config(), 3);
    fixture.exchange(1, ping_req(2, 7));
    fixture.exchange(1, ping_req(2, 7));
    fixture.exchange(3, ping_req(2, 7));
    let records = receivers(&fixture.advance(WAIT * 2), is_nack);
    assert_eq!(records, [1, 3]);
}

/// A relay that tracks `relays_max` probes still forwards more, but sends no `Nack` for them.
/// Rule: RCV-12, PROBE-11
#[test]
fn relays_max_limits_tracked_probes() {
    let config = config()
        .with(|settings| settings.relays_max = 2)
        .expect("valid config");
    let mut fixture = relay_fixture(&config, 3);
    for number in 0..5 {
        assert_eq!(fixture.exchange(1, ping_req(2, number)).len(), 1);
    }
    let stats = fixture.node.stats();
    assert_eq!(stats.relays_forgotten, 3);
    assert_eq!(fixture.advance(WAIT).len(), 2);
}

/// Rule: RCV-12, PROBE-11
#[test]
fn replies_to_one_requester_are_limited() {
    let config = config();
    let mut fixture = relay_fixture(&config, 3);
    let mut sent = 0;
    for number in 0..1_000 {
        sent += fixture.exchange(1, ping_req(2, number)).len();
    }
    sent += fixture.advance(WAIT * 2).len();
    assert_eq!(sent, usize::from(config.replies_max));
    assert!(fixture.node.stats().replies_limited >= 1_000 - 32);
}

/// Rule: PROBE-11
#[test]
fn inactive_requester_gets_no_nack() {
    for update in [member(1, 0, State::Down), member(1, 0, State::Left)] {
        let mut fixture = relay_fixture(&without_down_grace(&config()), 3);
        fixture.exchange(1, ping_req(2, 7));
        assert_eq!(fixture.deliver_with(3, Message::Gossip, &[update]), Ok(()));
        assert!(receivers(&fixture.advance(WAIT * 2), is_nack).is_empty());
    }
}

/// Rule: PROBE-11
#[test]
fn node_that_left_sends_no_nack() {
    let mut fixture = relay_fixture(&config(), 3);
    fixture.exchange(1, ping_req(2, 7));
    fixture.node.leave(fixture.now);
    assert!(receivers(&fixture.advance(WAIT * 2), is_nack).is_empty());
    let back = *fixture.node.identity();
    assert_eq!(fixture.node.set_identity(fixture.now, back), Ok(()));
    let next = fixture.node.poll_timeout();
    assert!(next >= Some(fixture.now), "stale timer after rejoining");
}

/// Rule: PROBE-11
#[test]
fn no_nack_when_off_or_on_foca2() {
    let off = config().with(|settings| settings.detector.nack_percent = None);
    for config in on_both_wires(&off.expect("valid config"))
        .into_iter()
        .chain([config().foca2()])
    {
        let mut fixture = relay_fixture(&config, 3);
        assert_eq!(
            fixture.exchange(1, ping_req(2, 7)).len(),
            1,
            "probe should still be relayed"
        );
        assert_eq!(fixture.advance(WAIT * 2), []);
    }
}

/// A `Nack` counts once, and only if its relay, target and probe number match the running probe.
/// Rule: PROBE-12
#[test]
fn only_expected_nack_counts() {
    let (mut fixture, target, number, relays) = indirect_probe();
    let bystander = (1..=9).find(|n| *n != target && !relays.contains(n));
    let other = bystander.expect("some peer is not a relay");
    for (from, message) in [
        (other, nack(target, number)),
        (target, nack(other, number)),
        (relays[0], nack(other, number)),
        (relays[0], nack(target, number ^ 1)),
    ] {
        let before = fixture.node.next_timer();
        assert_eq!(fixture.exchange(from, message), []);
        assert_eq!(fixture.node.next_timer(), before);
        assert_eq!(fixture.node.stats().nacks_accepted, 0);
    }
    for _ in 0..2 {
        assert_eq!(fixture.exchange(relays[0], nack(target, number)), []);
        assert_eq!(fixture.node.stats().nacks_accepted, 1);
    }
}

/// Rule: PROBE-12
#[test]
fn forwarded_ack_after_nack_counts() {
    let (mut fixture, target, number, relays) = indirect_probe();
    for relay in &relays {
        fixture.exchange(*relay, nack(target, number));
    }
    let origin = id(target);
    fixture.exchange(relays[1], Message::ForwardedAck { origin, number });
    fixture.next_probe();
    assert_eq!(fixture.state(target), Some(State::Alive));
}

/// Rule: PROBE-12
#[test]
fn target_with_nacks_only_is_suspected() {
    let (mut fixture, target, number, relays) = indirect_probe();
    for relay in &relays {
        fixture.exchange(*relay, nack(target, number));
    }
    fixture.next_probe();
    assert_eq!(fixture.state(target), Some(State::Suspect));
    assert_eq!(fixture.node.stats().nacks_accepted, 3);
}
