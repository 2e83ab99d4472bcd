//! Nacks, by which a relay reports that an indirect probe got no ack.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Message, State, Timer};
use support::fixture::{Stage, receivers};
use support::{Id, credulous, id, member, millis, on_both_wires};

/// The time after which a relay sends a `Nack`: 80% of the 500 ms `probe_rtt`.
const WAIT: Duration = Duration::from_millis(400);

const fn is_nack(message: &Message<Id>) -> bool {
    matches!(message, Message::Nack { .. })
}

fn config() -> Config {
    let config = Config::simple().with(|it| it.detector.nack_percent = Some(80));
    config.expect("valid")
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
fn helper(config: &Config, others: u16) -> Stage {
    let config = config.with(|it| {
        it.probe_period = support::seconds(3_600);
        it.probe_rtt = millis(500);
    });
    Stage::new(&config.expect("valid"), others)
}

/// Creates a node with an indirect probe in progress. Also returns the target, probe number and
/// relays.
fn asker() -> (Stage, u16, u32, Vec<u16>) {
    let mut stage = Stage::new(&config(), 9);
    let (target, number) = stage.next_probe();
    let help = stage.next();
    let relays = receivers(&help, |it| matches!(it, Message::PingReq { .. }));
    (stage, target, number, relays)
}

/// Rule: PROBE-11
#[test]
fn relay_without_answer_sends_nack() {
    let mut stage = helper(&config(), 3);
    assert_eq!(stage.ask(1, ping_req(2, 7)).len(), 1);
    let due = stage.now + WAIT;
    assert_eq!(stage.node.next_timer(), Some((due, Timer::Relay)));
    let said = stage.next();
    assert_eq!(said.len(), 1);
    assert_eq!((stage.now, said[0].header.dst), (due, id(1)));
    assert_eq!(said[0].header.message, nack(2, 7));
    assert_eq!(stage.node.stats().nacks_sent, 1);
}

/// Rule: PROBE-11
#[test]
fn relay_with_answer_sends_no_nack() {
    let mut stage = helper(&config(), 3);
    stage.ask(1, ping_req(2, 7));
    stage.now = stage.now + WAIT / 2;
    let (target, number) = (id(1), 7);
    let said = stage.ask(2, Message::IndirectAck { target, number });
    let origin = id(2);
    assert_eq!(said.len(), 1);
    assert_eq!(
        said[0].header.message,
        Message::ForwardedAck { origin, number }
    );
    assert!(receivers(&stage.pass(WAIT * 2), is_nack).is_empty());
}

/// Rule: PROBE-11
#[test]
fn unrelated_answer_is_ignored() {
    for (from, asker, number) in [(3, 1, 7), (2, 3, 7), (2, 1, 8)] {
        let mut stage = helper(&config(), 3);
        stage.ask(1, ping_req(2, 7));
        let target = id(asker);
        stage.ask(from, Message::IndirectAck { target, number });
        assert_eq!(receivers(&stage.pass(WAIT), is_nack), [1]);
    }
}

/// Rule: PROBE-11
#[test]
fn late_answer_is_forwarded_after_nack() {
    let mut stage = helper(&config(), 3);
    stage.ask(1, ping_req(2, 7));
    assert_eq!(receivers(&stage.pass(WAIT), is_nack), [1]);
    let (target, number) = (id(1), 7);
    let said = stage.ask(2, Message::IndirectAck { target, number });
    let origin = id(2);
    assert_eq!(
        said[0].header.message,
        Message::ForwardedAck { origin, number }
    );
}

/// Rule: PROBE-11
#[test]
fn repeated_ping_req_gets_one_nack() {
    let mut stage = helper(&config(), 3);
    stage.ask(1, ping_req(2, 7));
    stage.ask(1, ping_req(2, 7));
    stage.ask(3, ping_req(2, 7));
    let told = receivers(&stage.pass(WAIT * 2), is_nack);
    assert_eq!(told, [1, 3]);
}

/// A relay that tracks `relays_max` probes still forwards more, but sends no `Nack` for them.
/// Rule: RCV-12, PROBE-11
#[test]
fn relays_max_bounds_remembered_probes() {
    let config = config().with(|it| it.relays_max = 2).expect("valid");
    let mut stage = helper(&config, 3);
    for number in 0..5 {
        assert_eq!(stage.ask(1, ping_req(2, number)).len(), 1);
    }
    let stats = stage.node.stats();
    assert_eq!(stats.relays_forgotten, 3);
    assert_eq!(stage.pass(WAIT).len(), 2);
}

/// Rule: RCV-12, PROBE-11
#[test]
fn replies_to_one_asker_are_bounded() {
    let config = config();
    let mut stage = helper(&config, 3);
    let mut said = 0;
    for number in 0..1_000 {
        said += stage.ask(1, ping_req(2, number)).len();
    }
    said += stage.pass(WAIT * 2).len();
    assert_eq!(said, usize::from(config.replies_max));
    assert!(stage.node.stats().replies_limited >= 1_000 - 32);
}

/// Rule: PROBE-11
#[test]
fn inactive_asker_gets_no_nack() {
    for news in [member(1, 0, State::Down), member(1, 0, State::Left)] {
        let mut stage = helper(&credulous(&config()), 3);
        stage.ask(1, ping_req(2, 7));
        assert_eq!(stage.tell_with(3, Message::Gossip, &[news]), Ok(()));
        assert!(receivers(&stage.pass(WAIT * 2), is_nack).is_empty());
    }
}

/// Rule: PROBE-11
#[test]
fn node_that_left_sends_no_nack() {
    let mut stage = helper(&config(), 3);
    stage.ask(1, ping_req(2, 7));
    stage.node.leave(stage.now);
    assert!(receivers(&stage.pass(WAIT * 2), is_nack).is_empty());
    let back = *stage.node.identity();
    assert_eq!(stage.node.set_identity(stage.now, back), Ok(()));
    let next = stage.node.poll_timeout();
    assert!(next >= Some(stage.now), "nothing was left behind");
}

/// Rule: PROBE-11
#[test]
fn no_nack_when_off_or_on_foca2() {
    let off = config().with(|it| it.detector.nack_percent = None);
    for config in on_both_wires(&off.expect("valid"))
        .into_iter()
        .chain([config().foca2()])
    {
        let mut stage = helper(&config, 3);
        assert_eq!(stage.ask(1, ping_req(2, 7)).len(), 1, "it helps");
        assert_eq!(stage.pass(WAIT * 2), []);
    }
}

/// A `Nack` counts once, and only if its relay, target and probe number match the running probe.
/// Rule: PROBE-12
#[test]
fn only_expected_nack_counts() {
    let (mut stage, target, number, relays) = asker();
    let bystander = (1..=9).find(|n| *n != target && !relays.contains(n));
    let other = bystander.expect("more than were asked");
    for (from, message) in [
        (other, nack(target, number)),
        (target, nack(other, number)),
        (relays[0], nack(other, number)),
        (relays[0], nack(target, number ^ 1)),
    ] {
        let before = stage.node.next_timer();
        assert_eq!(stage.ask(from, message), []);
        assert_eq!(stage.node.next_timer(), before);
        assert_eq!(stage.node.stats().nacks_accepted, 0);
    }
    for _ in 0..2 {
        assert_eq!(stage.ask(relays[0], nack(target, number)), []);
        assert_eq!(stage.node.stats().nacks_accepted, 1);
    }
}

/// Rule: PROBE-12
#[test]
fn forwarded_ack_after_nack_counts() {
    let (mut stage, target, number, relays) = asker();
    for relay in &relays {
        stage.ask(*relay, nack(target, number));
    }
    let origin = id(target);
    stage.ask(relays[1], Message::ForwardedAck { origin, number });
    stage.next_probe();
    assert_eq!(stage.state(target), Some(State::Alive));
}

/// Rule: PROBE-12
#[test]
fn target_with_nacks_only_is_suspected() {
    let (mut stage, target, number, relays) = asker();
    for relay in &relays {
        stage.ask(*relay, nack(target, number));
    }
    stage.next_probe();
    assert_eq!(stage.state(target), Some(State::Suspect));
    assert_eq!(stage.node.stats().nacks_accepted, 3);
}
