//! Faster failure detection through ICMP port unreachable errors.

use crate::support;

use std::collections::BTreeSet;
use std::time::Duration;

use foca_core::{Config, Event, Instant, Message, State, Wire};
use support::fixture::{Stage, name, receivers};
use support::wire::Packet;
use support::{Id, id, millis, seconds};

/// The peer whose host returns port unreachable for every datagram. Relays cannot reach it either.
const VICTIM: u16 = 1;

/// Returns a config with a three-second probe period, which gives one confirmation round per
/// second.
fn config() -> Config {
    let config = Config::lan().with(|it| {
        it.probe_period = seconds(3);
        it.suspicion = seconds(20).into();
        it.detector.refusals = true;
    });
    config.expect("valid")
}

fn refuse(stage: &mut Stage, said: &Packet<Id>) {
    let quoted = said.bytes(Wire::Native);
    stage.node.handle_refused(stage.now, &quoted);
}

const fn is_ping(message: &Message<Id>) -> bool {
    matches!(message, Message::Ping { .. })
}

const fn is_ping_req(message: &Message<Id>) -> bool {
    matches!(message, Message::PingReq { .. })
}

fn acquainted(config: &Config) -> Stage {
    let mut stage = Stage::new(config, 13);
    stage.node.expect_refusals();
    stage.acquainted()
}

/// Runs a new node until it probes the victim, and returns the node and that `Ping`.
fn first_ping(config: &Config) -> (Stage, Packet<Id>) {
    let mut stage = acquainted(config);
    loop {
        for said in stage.next() {
            if is_ping(&said.header.message) && name(&said.header.dst) == VICTIM {
                return (stage, said);
            }
            stage.answer(&said);
        }
    }
}

/// Advances the clock while peers react to the node, and returns the packets sent.
fn pass(stage: &mut Stage, duration: Duration) -> Vec<(Instant, Packet<Id>)> {
    let (end, mut all) = (stage.now + duration, Vec::new());
    while stage.node.poll_timeout().is_some_and(|at| at <= end) {
        let mut said = stage.next();
        while !said.is_empty() {
            for it in &said {
                react(stage, it);
            }
            all.extend(said.drain(..).map(|it| (stage.now, it)));
            said = stage.said();
        }
    }
    stage.now = end;
    all
}

fn react(stage: &mut Stage, said: &Packet<Id>) {
    let to = name(&said.header.dst);
    if to == VICTIM {
        refuse(stage, said);
    } else if let Message::PingReq { target, number } = said.header.message {
        let origin = target;
        assert_eq!(stage.tell(to, Message::Nack { origin, number }), Ok(()));
    } else {
        stage.answer(said);
    }
}

/// Rule: PROBE-15
#[test]
fn refused_ping_fails_its_probe_at_once() {
    let (mut stage, ping) = first_ping(&config());
    refuse(&mut stage, &ping);
    let stats = stage.node.stats();
    assert_eq!((stats.probes_failed, stats.checks_started), (1, 1));
    assert_eq!(stats.local_health, 0);
    assert_eq!(stage.node.take_silent(), Some(id(VICTIM)));
    let start = stage.now;
    let said = stage.next();
    assert_eq!(stage.now, start, "relays are asked without a pause");
    assert_eq!(receivers(&said, is_ping_req).len(), 3);
    assert_eq!(stage.state(VICTIM), Some(State::Alive));
    assert_eq!(stage.events(), []);
    // The schedule of the next probe is unchanged.
    let pings = pass(&mut stage, millis(3_100));
    let next = pings
        .iter()
        .find(|(_, said)| is_ping(&said.header.message) && name(&said.header.dst) != VICTIM);
    assert_eq!(next.map(|(at, _)| *at), Some(start + seconds(3)));
}

/// Rule: PROBE-15
#[test]
fn refused_ping_asks_relays_at_once_without_confirmation() {
    let config = config().with(|it| it.detector.check = None);
    let (mut stage, ping) = first_ping(&config.expect("valid"));
    refuse(&mut stage, &ping);
    assert_eq!(receivers(&stage.said(), is_ping_req).len(), 3);
    assert_eq!(stage.node.stats().probes_failed, 0, "they may reach it");
}

/// Rule: PROBE-15
#[test]
fn refusal_of_what_was_not_sent_is_ignored() {
    let (mut stage, ping) = first_ping(&config());
    let bytes = ping.bytes(Wire::Native);
    let mut forged = bytes.clone();
    forged[20] ^= 1;
    for quoted in [&forged[..], &bytes[..bytes.len() - 1], &[]] {
        stage.node.handle_refused(stage.now, quoted);
    }
    assert_eq!(stage.node.stats().checks_started, 0);
    refuse(&mut stage, &ping);
    refuse(&mut stage, &ping);
    assert_eq!(stage.node.stats().checks_started, 1);
}

/// Rule: PROBE-15
#[test]
fn refusals_count_only_if_they_are_switched_on() {
    let off = config().with(|it| it.detector.refusals = false);
    let (mut stage, ping) = first_ping(&off.expect("valid"));
    refuse(&mut stage, &ping);
    let stats = stage.node.stats();
    assert_eq!((stats.probes_failed, stats.checks_started), (0, 0));
}

/// Rule: PROBE-15
#[test]
fn ack_to_no_question_does_not_end_the_questions() {
    let mut stage = acquainted(&config());
    let ack = stage.ask(VICTIM, Message::Ping { number: 7 });
    refuse(&mut stage, &ack[0]);
    for number in [0, u32::MAX] {
        assert_eq!(stage.tell(VICTIM, Message::Ack { number }), Ok(()));
    }
    assert_eq!(receivers(&stage.next(), is_ping), [VICTIM]);
}

/// Rule: PROBE-15
#[test]
fn any_refused_datagram_makes_us_ask() {
    let mut stage = acquainted(&config());
    let ack = stage.ask(VICTIM, Message::Ping { number: 7 });
    assert_eq!(ack[0].header.message, Message::Ack { number: 7 });
    refuse(&mut stage, &ack[0]);
    assert_eq!(stage.node.stats().checks_started, 1);
    let said = stage.next();
    assert_eq!(receivers(&said, is_ping), [VICTIM]);
    assert_eq!(stage.events(), [], "it is no accusation");
    stage.answer(&said[0]);
    pass(&mut stage, millis(900));
    assert_eq!(stage.events(), []);
}

/// A relay starts no confirmation on port unreachable, or each `PingReq` would trigger more of
/// them.
/// Rule: PROBE-15
#[test]
fn refusal_as_a_relay_starts_no_confirmation() {
    let mut stage = acquainted(&config());
    let (target, number) = (id(VICTIM), 7);
    let said = stage.ask(2, Message::PingReq { target, number });
    assert_eq!(said[0].header.dst, target);
    refuse(&mut stage, &said[0]);
    assert_eq!(stage.node.stats().checks_started, 0);
}

/// An unreachable member is suspected two rounds after the first ICMP error, and declared down two
/// rounds later.
/// Rule: CHK-10
#[test]
fn refused_member_is_down_after_four_rounds() {
    let (mut stage, ping) = first_ping(&config());
    refuse(&mut stage, &ping);
    pass(&mut stage, millis(1_900));
    assert_eq!(stage.events(), []);
    pass(&mut stage, millis(200));
    assert_eq!(stage.events(), [Event::MemberSuspect(id(VICTIM))]);
    pass(&mut stage, millis(1_800));
    assert_eq!(stage.events(), []);
    pass(&mut stage, millis(200));
    assert_eq!(stage.events(), [Event::MemberDown(id(VICTIM))]);
}

/// Rule: CHK-10
#[test]
fn refused_suspect_is_asked_all_the_time_and_can_refute() {
    let (mut stage, ping) = first_ping(&config());
    refuse(&mut stage, &ping);
    pass(&mut stage, millis(2_100));
    assert_eq!(stage.state(VICTIM), Some(State::Suspect));
    let said = pass(&mut stage, millis(1_500));
    let asked = said
        .iter()
        .filter(|(_, said)| is_ping(&said.header.message));
    let asked = asked.filter(|(_, said)| name(&said.header.dst) == VICTIM);
    let moments: BTreeSet<_> = asked.clone().map(|(at, _)| *at).collect();
    assert_eq!((moments.len(), asked.count()), (8, 8));
    assert!(
        !said
            .iter()
            .any(|(_, said)| is_ping_req(&said.header.message))
    );
    // The victim becomes reachable again and acks the next `Ping`.
    let next = core::iter::repeat_with(|| stage.next()).flatten();
    let mut to_victim = next.filter(|it| name(&it.header.dst) == VICTIM);
    let ping = to_victim.next().expect("a question");
    let Message::Ping { number } = ping.header.message else {
        panic!("{ping:?}");
    };
    let ack = support::wire::packet(id(VICTIM), id(0), Message::Ack { number });
    assert_eq!(stage.tell_packet(&ack.incarnation(1)), Ok(()));
    let refuted = [
        Event::MemberSuspect(id(VICTIM)),
        Event::MemberRefuted(id(VICTIM)),
    ];
    assert_eq!(stage.events(), refuted);
    stage.pass_in_peace(seconds(60));
    assert_eq!(stage.events(), []);
}
