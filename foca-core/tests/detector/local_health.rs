//! Lifeguard's local health score, which slows down probing on a node whose probes fail.

use crate::support;

use std::time::Duration;

use foca_core::{Config, LocalHealth, Message, MissedNacks, State, Timer};
use support::fixture::{Fixture, index_of, receivers};
use support::{Id, both_wires, id, member, seconds};

const PERIOD: Duration = Duration::from_secs(1);
const RTT: Duration = Duration::from_millis(400);

fn config(health: LocalHealth, nack_percent: Option<u8>) -> Config {
    Config::simple()
        .with(|settings| {
            settings.probe_period = PERIOD;
            settings.probe_rtt = RTT;
            settings.suspicion = seconds(3_600).into();
            settings.detector.local_health = Some(health);
            settings.detector.nack_percent = nack_percent;
        })
        .expect("valid config")
}

/// Returns a config with the parameters of the Lifeguard paper, including nacks.
fn paper() -> Config {
    config(LocalHealth::PAPER, Some(80))
}

/// The parameters of memberlist.
pub(super) const MEMBERLIST: LocalHealth = LocalHealth {
    max: 7,
    scales_rtt: false,
    scales_pause: false,
    missed_nacks: MissedNacks::Instead,
};

fn memberlist() -> Config {
    config(MEMBERLIST, Some(100))
}

fn without_nacks(config: &Config) -> Config {
    config
        .with(|settings| settings.detector.nack_percent = None)
        .expect("valid config")
}

fn health(fixture: &Fixture) -> u8 {
    fixture.node.stats().local_health
}

/// Returns the target and probe number of the queued `Ping`, or else of the next `Ping`.
fn probe(fixture: &mut Fixture) -> (u16, u32) {
    for sent in fixture.drain_sent() {
        if let Message::Ping { number } = sent.header.message {
            return (index_of(&sent.header.dst), number);
        }
    }
    fixture.next_probe()
}

/// Fails one probe with nacks from `nacking` relays, and stops when the next `Ping` is due.
fn fail(fixture: &mut Fixture, nacking: usize) {
    let (target, number) = probe(fixture);
    let relays = receivers(&fixture.step(), |message| {
        matches!(message, Message::PingReq { .. })
    });
    for relay in relays.into_iter().take(nacking) {
        let origin = id(target);
        fixture.exchange(relay, Message::Nack { origin, number });
    }
    fixture.fire_timer();
}

fn succeed(fixture: &mut Fixture) {
    let (target, number) = probe(fixture);
    fixture.exchange(target, Message::Ack { number });
    fixture.fire_timer();
}

/// A failed probe adds one to the score, and one more if any relay sent no `Nack`.
/// Rule: PROBE-13
#[test]
fn missing_nacks_add_one_per_probe() {
    for (nacking, expected) in [(3, 1), (2, 2), (0, 2)] {
        let mut fixture = Fixture::new(&paper(), 9);
        fail(&mut fixture, nacking);
        assert_eq!(health(&fixture), expected, "{nacking} of 3");
    }
}

/// In memberlist mode, each missing `Nack` adds one to the score and the failed probe adds nothing.
/// Rule: PROBE-13
#[test]
fn memberlist_counts_each_missing_nack() {
    for (nacking, expected) in [(3, 0), (2, 1), (0, 3)] {
        let mut fixture = Fixture::new(&memberlist(), 9);
        fail(&mut fixture, nacking);
        assert_eq!(health(&fixture), expected, "{nacking} of 3");
    }
}

/// Missing nacks are not penalised if nacks are disabled or an accepted wire format lacks them.
/// Rule: PROBE-13
#[test]
fn disabled_nacks_are_not_expected() {
    for config in [paper(), memberlist()] {
        let listens_to_both = config.with(|settings| settings.accept = foca_core::Accept::Both);
        for config in [
            without_nacks(&config),
            config.foca2(),
            listens_to_both.expect("valid config"),
        ] {
            let mut fixture = Fixture::new(&config, 9);
            fail(&mut fixture, 0);
            assert_eq!(health(&fixture), 1);
        }
    }
}

/// A successful probe, direct or indirect, lowers the score by one however many acks arrive.
/// Rule: PROBE-13
#[test]
fn successful_probe_subtracts_one() {
    let mut fixture = Fixture::new(&paper(), 9);
    fail(&mut fixture, 0);
    let (target, number) = probe(&mut fixture);
    for _ in 0..3 {
        fixture.exchange(target, Message::Ack { number });
    }
    assert_eq!(health(&fixture), 2, "probe is still running");
    fixture.fire_timer();
    assert_eq!(health(&fixture), 1);

    let (target, number) = probe(&mut fixture);
    let relays = receivers(&fixture.step(), |message| {
        matches!(message, Message::PingReq { .. })
    });
    let origin = id(target);
    fixture.exchange(relays[0], Message::ForwardedAck { origin, number });
    fixture.fire_timer();
    assert_eq!(health(&fixture), 0);
    succeed(&mut fixture);
    assert_eq!(health(&fixture), 0, "score should saturate at zero");
}

/// Rule: PROBE-13
#[test]
fn refutation_adds_one() {
    for (state, incarnation, expected) in [
        (State::Suspect, 0, 1),
        (State::Down, 0, 1),
        (State::Alive, 0, 0),
    ] {
        let mut fixture = Fixture::new(&paper(), 9);
        let sent = [member(0, incarnation, state)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &sent), Ok(()));
        assert_eq!(health(&fixture), expected);
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &sent), Ok(()));
        assert_eq!(
            health(&fixture),
            expected,
            "stale update should not change the score"
        );
    }
}

/// Rule: PROBE-13
#[test]
fn void_probe_adds_nothing() {
    let mut fixture = Fixture::new(&paper(), 9);
    fixture.fire_timer();
    while fixture
        .node
        .poll_transmit(fixture.now, &mut [0; 2_000])
        .is_some()
    {
        fixture
            .node
            .handle_unsent(fixture.now, foca_core::Unsent::Failed);
    }
    fixture.fire_timer();
    assert_eq!(fixture.node.stats().probes_void, 1);
    assert_eq!(health(&fixture), 0);
}

/// Rule: PROBE-13
#[test]
fn score_saturates() {
    for (config, max) in [(paper(), 8), (memberlist(), 7)] {
        let mut fixture = Fixture::new(&config, 9);
        for _ in 0..6 {
            fail(&mut fixture, 0);
        }
        assert_eq!(health(&fixture), max);
    }
}

/// The score scales the probe period and, with `scales_rtt`, the direct probe timeout.
/// Rule: PROBE-14
#[test]
fn score_scales_probe_period() {
    for (config, period, rtt) in [
        (paper(), PERIOD * 3, RTT * 3),
        (memberlist(), PERIOD * 4, RTT),
    ] {
        let mut fixture = Fixture::new(&config, 9);
        fail(&mut fixture, 0);
        fixture.drain_sent();
        let start = fixture.now;
        assert_eq!(fixture.node.next_timer(), Some((start + rtt, Timer::Probe)));
        fixture.step();
        assert_eq!(
            fixture.node.next_timer(),
            Some((start + period, Timer::Probe))
        );
    }
}

/// With `scales_pause`, the score also scales the delay after a successful probe.
/// Rule: PROBE-14
#[test]
fn score_scales_delay_after_ack() {
    for (config, period, rtt) in [(paper(), PERIOD * 3, RTT * 2), (memberlist(), PERIOD, RTT)] {
        let mut fixture = Fixture::new(&config, 9);
        fail(&mut fixture, 0);
        let (target, number) = probe(&mut fixture);
        let start = fixture.now;
        fixture.exchange(target, Message::Ack { number });
        assert_eq!(
            fixture.node.next_timer(),
            Some((start + period, Timer::Probe))
        );
        fixture.step();
        let start = fixture.now;
        assert_eq!(fixture.node.next_timer(), Some((start + rtt, Timer::Probe)));
    }
}

/// Without `scales_pause`, an ack that arrives after `probe_period` starts the next probe
/// immediately.
/// Rule: PROBE-14
#[test]
fn late_forwarded_ack_starts_next_probe() {
    let mut fixture = Fixture::new(&memberlist(), 9);
    fail(&mut fixture, 0);
    let (target, number) = probe(&mut fixture);
    let relays = receivers(&fixture.step(), |message| {
        matches!(message, Message::PingReq { .. })
    });
    fixture.advance(PERIOD * 2);
    let origin = id(target);
    fixture.exchange(relays[0], Message::ForwardedAck { origin, number });
    fixture.fire_timer();
    assert_eq!(health(&fixture), 2);
    assert_ne!(probe(&mut fixture).1, number, "expected a new probe");
}

/// Rule: PROBE-14
#[test]
fn score_scales_relay_timeout() {
    for (config, wait) in [(paper(), RTT * 3 * 80 / 100), (memberlist(), RTT)] {
        let mut fixture = Fixture::new(&config, 9);
        fail(&mut fixture, 0);
        fixture.drain_sent();
        let target = id(2);
        let number = 7;
        fixture.exchange(1, Message::PingReq { target, number });
        let due = fixture.now + wait;
        let relay = fixture.advance(wait);
        assert_eq!(fixture.now, due);
        let is_nack = |message: &Message<Id>| matches!(message, Message::Nack { .. });
        assert_eq!(receivers(&relay, is_nack), [1]);
    }
}

/// Rule: PROBE-14
#[test]
fn disabling_resets_score() {
    for config in both_wires() {
        let off = config
            .with(|settings| settings.detector.local_health = None)
            .expect("valid config");
        let mut fixture = Fixture::new(&off, 9);
        fail(&mut fixture, 0);
        assert_eq!(health(&fixture), 0);
        let (_, _) = probe(&mut fixture);
        let due = fixture.now + config.probe_rtt;
        assert_eq!(fixture.node.next_timer(), Some((due, Timer::Probe)));
    }
    let mut fixture = Fixture::new(&paper(), 9);
    fail(&mut fixture, 0);
    fixture.drain_sent();
    let off = paper().with(|settings| settings.detector.local_health = None);
    assert_eq!(
        fixture
            .node
            .set_config(fixture.now, off.expect("valid config")),
        Ok(())
    );
    assert_eq!(health(&fixture), 0);
    assert_eq!(fixture.node.set_config(fixture.now, paper()), Ok(()));
    assert_eq!(health(&fixture), 0, "old score should not be restored");
    let start = fixture.now;
    fixture.next_probe();
    let in_time = start + PERIOD + (PERIOD - RTT);
    assert!(
        fixture.now <= in_time,
        "running probe should not stay stretched"
    );
}
