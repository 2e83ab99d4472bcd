//! Failure confirmation under send errors, isolation and extreme settings.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Instant, LocalHealth, Message, State, Timer, Unsent};
use support::fixture::{Fixture, index_of};
use support::wire::Packet;
use support::{Id, id, member, millis, seconds, transmits};

/// Returns a config with one probe and three confirmation rounds per second.
fn config() -> Config {
    Config::lan()
        .with(|settings| {
            settings.periodic_gossip = None;
            settings.reconciliation = None;
            settings.suspicion = seconds(3_600).into();
        })
        .expect("valid config")
}

fn is_ping(message: &Message<Id>) -> bool {
    matches!(message, Message::Ping { .. })
}

/// The outbox stays bounded while the socket is blocked for an hour.
#[test]
fn blocked_socket_bounds_the_queue() {
    let config = config().with(|settings| settings.outbox_max = 64);
    // By default a probe cannot time out before its `Ping` is sent.
    let config = config
        .expect("valid config")
        .with(|settings| settings.detector.sent_probes_only = false);
    let mut fixture = Fixture::new(&config.expect("valid config"), 9);
    let end = fixture.now + seconds(3_600);
    while fixture.now < end {
        fixture.fire_timer();
    }
    assert!(fixture.node.stats().checks_started >= 9);
    let waiting = transmits(&mut fixture.node, fixture.now).len();
    assert!(
        (64..=65).contains(&waiting),
        "only a probe may exceed the outbox limit: {waiting}"
    );
}

#[test]
fn one_queued_ping_per_confirmation() {
    let config = config().with(|settings| settings.detector.sent_probes_only = false);
    let mut fixture = Fixture::new(&config.expect("valid config"), 9);
    fixture.advance(seconds(5));
    assert!(fixture.node.stats().checks_started > 0);
    let end = fixture.now + seconds(20);
    while fixture.now < end {
        fixture.fire_timer();
    }
    let waiting: Vec<_> = fixture.drain_sent();
    let mut numbers = Vec::new();
    for sent in waiting
        .iter()
        .filter(|packet| is_ping(&packet.header.message))
    {
        if let Message::Ping { number } = sent.header.message {
            assert!(!numbers.contains(&number), "range requested twice");
            numbers.push(number);
        }
    }
    assert!(numbers.len() > 1);
}

/// Runs a node whose peers never respond, and counts the datagrams sent in the last minute.
fn sent_while_isolated(others: u16, minutes: u64) -> usize {
    let mut fixture = Fixture::new(&config(), others);
    fixture.advance(seconds(60 * (minutes - 1)));
    fixture.advance(seconds(60)).len()
}

#[test]
fn isolated_node_traffic_is_bounded() {
    for others in [20, 200] {
        let sent = sent_while_isolated(others, 5);
        // At most one `Ping` and three `PingReq`s per second, and as many again for confirmations.
        assert!((60..=60 * 8).contains(&sent), "{others}: {sent}");
    }
}

/// Creates a node with nine peers that is confirming a failed probe. Also returns the target.
fn confirming(config: &Config) -> (Fixture, u16) {
    confirming_among(config, 9)
}

/// Creates a node with `others` peers that is confirming a failed probe. Also returns the target.
fn confirming_among(config: &Config, others: u16) -> (Fixture, u16) {
    let mut fixture = Fixture::new(config, others).with_verified_peers();
    let (target, _) = fixture.next_probe();
    while fixture.node.stats().checks_started == 0 {
        for sent in fixture.step() {
            if sent.header.dst != id(target) {
                fixture.ack_ping(&sent);
            }
        }
    }
    (fixture, target)
}

/// The probe period can be set to `Duration::MAX` during a confirmation.
#[test]
fn probe_period_can_change_during_confirmation() {
    let (mut fixture, _) = confirming(&config());
    let endless = config()
        .with(|settings| settings.probe_period = Duration::MAX)
        .expect("valid config");
    assert_eq!(fixture.node.set_config(fixture.now, endless), Ok(()));
    for _ in 0..20 {
        fixture.now = fixture.now + seconds(1);
        fixture.node.handle_timeout(fixture.now);
    }
}

#[test]
fn timeout_at_max_instant_returns() {
    let (mut fixture, _) = confirming(&config());
    for _ in 0..20 {
        fixture.node.handle_timeout(Instant::MAX);
    }
    assert!(
        fixture
            .drain_sent()
            .iter()
            .any(|packet| is_ping(&packet.header.message))
    );
}

/// The local health penalty of a failed probe is undone when the target turns out to be down.
#[test]
fn down_restores_local_health() {
    let config =
        config().with(|settings| settings.detector.local_health = Some(LocalHealth::PAPER));
    let (mut fixture, target) = confirming(&config.expect("valid config"));
    assert!(fixture.node.stats().local_health > 0);
    let down = [member(target, 0, State::Down)];
    let from = if target == 1 { 2 } else { 1 };
    assert_eq!(fixture.deliver_with(from, Message::Gossip, &down), Ok(()));
    // The next confirmation round runs before the next probe ends.
    fixture.advance(seconds(1));
    assert_eq!(fixture.node.stats().local_health, 0);
}

/// A confirmation does not undo a local health penalty that was added after its own had decayed.
/// Rule: PROBE-13, CHK-4
#[test]
fn only_own_penalty_is_undone() {
    let config = config().with(|settings| {
        settings.detector.local_health = Some(LocalHealth::PAPER);
        let check = settings
            .detector
            .check
            .as_mut()
            .expect("confirmations are enabled");
        check.rounds = 100;
    });
    let (mut fixture, target) = confirming(&config.expect("valid config"));
    let health = |fixture: &Fixture| fixture.node.stats().local_health;
    assert!(health(&fixture) > 0);
    while health(&fixture) > 0 {
        assert!(
            fixture.now < Instant::ZERO + seconds(60),
            "score should decay as peers ack"
        );
        for sent in fixture.step() {
            if sent.header.dst != id(target) {
                fixture.ack_ping(&sent);
            }
        }
    }
    let from = if target == 1 { 2 } else { 1 };
    let updates = [member(0, 0, State::Suspect), member(target, 0, State::Down)];
    assert_eq!(
        fixture.deliver_with(from, Message::Gossip, &updates),
        Ok(())
    );
    assert_eq!(health(&fixture), 1, "refuting should add one");
    while fixture.node.next_timer().expect("timer is armed").1 != Timer::Check {
        fixture.step();
    }
    fixture.step();
    assert_eq!(health(&fixture), 1);
}

#[test]
fn probe_of_down_member_is_void() {
    let mut fixture = Fixture::new(&config(), 9).with_verified_peers();
    let (target, _) = fixture.next_probe();
    let down = [member(target, 0, State::Down)];
    let from = if target == 1 { 2 } else { 1 };
    assert_eq!(fixture.deliver_with(from, Message::Gossip, &down), Ok(()));
    fixture.advance(seconds(1));
    let stats = fixture.node.stats();
    assert_eq!((stats.local_health, stats.probes_failed), (0, 0));
    assert_eq!(stats.probes_void, 1);
}

/// Runs the node for a minute with responsive peers, while sends that match the predicate block and
/// then fail.
fn run_with_send_errors(
    fixture: &mut Fixture,
    target: u16,
    fails: impl Fn(u16, &Message<Id>) -> bool,
) {
    let end = fixture.now + seconds(60);
    let wire = fixture.wire();
    let mut out = [0; 2_000];
    while fixture.now < end {
        fixture.fire_timer();
        while let Some(sent) = fixture.node.poll_transmit(fixture.now, &mut out) {
            let len = sent.len;
            let packets = Packet::read(wire, &out[..len]);
            let to = index_of(&packets.header.dst);
            if fails(to, &packets.header.message) {
                fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
                fixture.node.handle_unsent(fixture.now, Unsent::Failed);
            } else if to != target {
                fixture.ack_ping(&packets);
            }
        }
        let other = if target == 1 { 2 } else { 1 };
        assert_eq!(fixture.deliver(other, Message::Gossip), Ok(()));
    }
}

/// Rule: CHK-9
#[test]
fn queued_pings_cause_no_suspicion() {
    let (mut fixture, target) = confirming(&config());
    let other = if target == 1 { 2 } else { 1 };
    let end = fixture.now + seconds(60);
    while fixture.now < end {
        fixture.now = fixture.now + millis(100);
        fixture.node.handle_timeout(fixture.now);
        assert_eq!(fixture.deliver(other, Message::Gossip), Ok(()));
    }
    assert_eq!(fixture.state(target), Some(State::Alive));
    run_with_send_errors(&mut fixture, target, |_, _| false);
    assert_eq!(
        fixture.state(target),
        Some(State::Suspect),
        "should be suspect once sends succeed"
    );
}

/// Rule: CHK-9
#[test]
fn send_errors_cause_no_suspicion() {
    let (mut fixture, target) = confirming(&config());
    run_with_send_errors(&mut fixture, target, |_, _| true);
    assert_eq!(fixture.state(target), Some(State::Alive));
}

/// Indirect probes alone can lead to a suspicion when every direct `Ping` fails to send.
/// Rule: CHK-9
#[test]
fn relays_alone_can_suspect() {
    let (mut fixture, target) = confirming(&config());
    run_with_send_errors(&mut fixture, target, |to, _| to == target);
    assert_eq!(fixture.state(target), Some(State::Suspect));
}

/// Direct pings alone can lead to a suspicion when every `PingReq` fails to send.
/// Rule: CHK-9
#[test]
fn pings_alone_can_suspect() {
    let (mut fixture, target) = confirming_among(&config(), 2);
    run_with_send_errors(&mut fixture, target, |_, sent| !is_ping(sent));
    assert_eq!(fixture.state(target), Some(State::Suspect));
}

/// The only peer is suspected even if every send fails, because it would otherwise stay alive
/// forever.
/// Rule: CHK-9
#[test]
fn unreachable_last_member_is_suspected() {
    let (mut fixture, target) = confirming_among(&config(), 1);
    run_with_send_errors(&mut fixture, target, |_, _| true);
    assert_eq!(fixture.state(target), Some(State::Suspect));
}
