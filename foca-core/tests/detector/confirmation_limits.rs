//! Failure confirmation under send errors, isolation and extreme settings.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Instant, LocalHealth, Message, State, Timer, Unsent};
use support::fixture::{Stage, name};
use support::wire::Packet;
use support::{Id, id, member, millis, seconds, transmits};

/// Returns a config with one probe and three confirmation rounds per second.
fn config() -> Config {
    let config = Config::lan().with(|it| {
        it.periodic_gossip = None;
        it.reconciliation = None;
        it.suspicion = seconds(3_600).into();
    });
    config.expect("valid")
}

fn is_ping(message: &Message<Id>) -> bool {
    matches!(message, Message::Ping { .. })
}

/// The outbox stays bounded while the socket is blocked for an hour.
#[test]
fn blocked_socket_bounds_the_queue() {
    let config = config().with(|it| it.outbox_max = 64);
    // By default a probe cannot time out before its `Ping` is sent.
    let config = config
        .expect("valid")
        .with(|it| it.detector.sent_probes_only = false);
    let mut stage = Stage::new(&config.expect("valid"), 9);
    let end = stage.now + seconds(3_600);
    while stage.now < end {
        stage.serve();
    }
    assert!(stage.node.stats().checks_started >= 9);
    let waiting = transmits(&mut stage.node, stage.now).len();
    assert!(
        (64..=65).contains(&waiting),
        "nothing but a probe of our own is beyond the bound: {waiting}"
    );
}

#[test]
fn one_queued_ping_per_confirmation() {
    let config = config().with(|it| it.detector.sent_probes_only = false);
    let mut stage = Stage::new(&config.expect("valid"), 9);
    stage.pass(seconds(5));
    assert!(stage.node.stats().checks_started > 0);
    let end = stage.now + seconds(20);
    while stage.now < end {
        stage.serve();
    }
    let waiting: Vec<_> = stage.said();
    let mut numbers = Vec::new();
    for said in waiting.iter().filter(|it| is_ping(&it.header.message)) {
        if let Message::Ping { number } = said.header.message {
            assert!(!numbers.contains(&number), "asked twice");
            numbers.push(number);
        }
    }
    assert!(numbers.len() > 1);
}

/// Runs a node whose peers never respond, and counts the datagrams sent in the last minute.
fn sent_without_answers(others: u16, minutes: u64) -> usize {
    let mut stage = Stage::new(&config(), others);
    stage.pass(seconds(60 * (minutes - 1)));
    stage.pass(seconds(60)).len()
}

#[test]
fn deaf_node_sends_little() {
    for others in [20, 200] {
        let sent = sent_without_answers(others, 5);
        // At most one `Ping` and three `PingReq`s per second, and as many again for confirmations.
        assert!((60..=60 * 8).contains(&sent), "{others}: {sent}");
    }
}

/// Creates a node with nine peers that is confirming a failed probe. Also returns the target.
fn confirming(config: &Config) -> (Stage, u16) {
    confirming_among(config, 9)
}

/// Creates a node with `others` peers that is confirming a failed probe. Also returns the target.
fn confirming_among(config: &Config, others: u16) -> (Stage, u16) {
    let mut stage = Stage::new(config, others).acquainted();
    let (target, _) = stage.next_probe();
    while stage.node.stats().checks_started == 0 {
        for said in stage.next() {
            if said.header.dst != id(target) {
                stage.answer(&said);
            }
        }
    }
    (stage, target)
}

/// The probe period can be set to `Duration::MAX` during a confirmation.
#[test]
fn probe_period_can_change_meanwhile() {
    let (mut stage, _) = confirming(&config());
    let endless = config().with(|it| it.probe_period = Duration::MAX);
    let endless = endless.expect("valid");
    assert_eq!(stage.node.set_config(stage.now, endless), Ok(()));
    for _ in 0..20 {
        stage.now = stage.now + seconds(1);
        stage.node.handle_timeout(stage.now);
    }
}

#[test]
fn timeout_at_end_of_time_returns() {
    let (mut stage, _) = confirming(&config());
    for _ in 0..20 {
        stage.node.handle_timeout(Instant::MAX);
    }
    assert!(stage.said().iter().any(|it| is_ping(&it.header.message)));
}

/// The local health penalty of a failed probe is undone when the target turns out to be down.
#[test]
fn down_restores_local_health() {
    let config = config().with(|it| it.detector.local_health = Some(LocalHealth::PAPER));
    let (mut stage, target) = confirming(&config.expect("valid"));
    assert!(stage.node.stats().local_health > 0);
    let down = [member(target, 0, State::Down)];
    let from = if target == 1 { 2 } else { 1 };
    assert_eq!(stage.tell_with(from, Message::Gossip, &down), Ok(()));
    // The next confirmation round runs before the next probe ends.
    stage.pass(seconds(1));
    assert_eq!(stage.node.stats().local_health, 0);
}

/// A confirmation does not undo a local health penalty that was added after its own had decayed.
/// Rule: PROBE-13, CHK-4
#[test]
fn only_own_penalty_is_taken_back() {
    let config = config().with(|it| {
        it.detector.local_health = Some(LocalHealth::PAPER);
        let check = it.detector.check.as_mut().expect("checks");
        check.rounds = 100;
    });
    let (mut stage, target) = confirming(&config.expect("valid"));
    let health = |stage: &Stage| stage.node.stats().local_health;
    assert!(health(&stage) > 0);
    while health(&stage) > 0 {
        assert!(stage.now < Instant::ZERO + seconds(60), "others answer");
        for said in stage.next() {
            if said.header.dst != id(target) {
                stage.answer(&said);
            }
        }
    }
    let from = if target == 1 { 2 } else { 1 };
    let news = [member(0, 0, State::Suspect), member(target, 0, State::Down)];
    assert_eq!(stage.tell_with(from, Message::Gossip, &news), Ok(()));
    assert_eq!(health(&stage), 1, "we had to refute");
    while stage.node.next_timer().expect("a timer").1 != Timer::Check {
        stage.next();
    }
    stage.next();
    assert_eq!(health(&stage), 1);
}

#[test]
fn probe_of_down_member_is_void() {
    let mut stage = Stage::new(&config(), 9).acquainted();
    let (target, _) = stage.next_probe();
    let down = [member(target, 0, State::Down)];
    let from = if target == 1 { 2 } else { 1 };
    assert_eq!(stage.tell_with(from, Message::Gossip, &down), Ok(()));
    stage.pass(seconds(1));
    let stats = stage.node.stats();
    assert_eq!((stats.local_health, stats.probes_failed), (0, 0));
    assert_eq!(stats.probes_void, 1);
}

/// Runs the node for a minute with responsive peers, while sends that match the predicate block and
/// then fail.
fn refuse(stage: &mut Stage, target: u16, refuses: impl Fn(u16, &Message<Id>) -> bool) {
    let (end, wire) = (stage.now + seconds(60), stage.wire());
    let mut out = [0; 2_000];
    while stage.now < end {
        stage.serve();
        while let Some(sent) = stage.node.poll_transmit(stage.now, &mut out) {
            let len = sent.len;
            let said = Packet::read(wire, &out[..len]);
            let to = name(&said.header.dst);
            if refuses(to, &said.header.message) {
                stage.node.handle_unsent(stage.now, Unsent::Blocked);
                stage.node.handle_unsent(stage.now, Unsent::Failed);
            } else if to != target {
                stage.answer(&said);
            }
        }
        let other = if target == 1 { 2 } else { 1 };
        assert_eq!(stage.tell(other, Message::Gossip), Ok(()));
    }
}

/// Rule: CHK-9
#[test]
fn queued_questions_suspect_nobody() {
    let (mut stage, target) = confirming(&config());
    let other = if target == 1 { 2 } else { 1 };
    let end = stage.now + seconds(60);
    while stage.now < end {
        stage.now = stage.now + millis(100);
        stage.node.handle_timeout(stage.now);
        assert_eq!(stage.tell(other, Message::Gossip), Ok(()));
    }
    assert_eq!(stage.state(target), Some(State::Alive));
    refuse(&mut stage, target, |_, _| false);
    assert_eq!(stage.state(target), Some(State::Suspect), "once they left");
}

/// Rule: CHK-9
#[test]
fn refused_questions_suspect_nobody() {
    let (mut stage, target) = confirming(&config());
    refuse(&mut stage, target, |_, _| true);
    assert_eq!(stage.state(target), Some(State::Alive));
}

/// Indirect probes alone can lead to a suspicion when every direct `Ping` fails to send.
/// Rule: CHK-9
#[test]
fn relays_alone_can_suspect() {
    let (mut stage, target) = confirming(&config());
    refuse(&mut stage, target, |to, _| to == target);
    assert_eq!(stage.state(target), Some(State::Suspect));
}

/// Direct pings alone can lead to a suspicion when every `PingReq` fails to send.
/// Rule: CHK-9
#[test]
fn pings_alone_can_suspect() {
    let (mut stage, target) = confirming_among(&config(), 2);
    refuse(&mut stage, target, |_, said| !is_ping(said));
    assert_eq!(stage.state(target), Some(State::Suspect));
}

/// The only peer is suspected even if every send fails, because it would otherwise stay alive
/// forever.
/// Rule: CHK-9
#[test]
fn unreachable_last_member_is_suspected() {
    let (mut stage, target) = confirming_among(&config(), 1);
    refuse(&mut stage, target, |_, _| true);
    assert_eq!(stage.state(target), Some(State::Suspect));
}
