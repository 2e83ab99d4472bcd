//! Lifeguard's local health score, which slows down probing on a node whose probes fail.

use crate::support;

use std::time::Duration;

use foca_core::{Config, LocalHealth, Message, State, Timer};
use support::fixture::{Stage, name, receivers};
use support::{Id, both_wires, id, member, seconds};

const PERIOD: Duration = Duration::from_secs(1);
const RTT: Duration = Duration::from_millis(400);

fn config(health: LocalHealth, nack_percent: Option<u8>) -> Config {
    let config = Config::simple().with(|it| {
        it.probe_period = PERIOD;
        it.probe_rtt = RTT;
        it.suspicion = seconds(3_600).into();
        it.detector.local_health = Some(health);
        it.detector.nack_percent = nack_percent;
    });
    config.expect("valid")
}

/// Returns a config with the parameters of the Lifeguard paper, including nacks.
fn paper() -> Config {
    config(LocalHealth::PAPER, Some(80))
}

fn memberlist() -> Config {
    config(LocalHealth::MEMBERLIST, Some(100))
}

fn without_nacks(config: &Config) -> Config {
    let config = config.with(|it| it.detector.nack_percent = None);
    config.expect("valid")
}

fn health(stage: &Stage) -> u8 {
    stage.node.stats().local_health
}

/// Returns the target and probe number of the queued `Ping`, or else of the next `Ping`.
fn probe(stage: &mut Stage) -> (u16, u32) {
    for said in stage.said() {
        if let Message::Ping { number } = said.header.message {
            return (name(&said.header.dst), number);
        }
    }
    stage.next_probe()
}

/// Fails one probe with nacks from `nacking` relays, and stops when the next `Ping` is due.
fn fail(stage: &mut Stage, speaking: usize) {
    let (target, number) = probe(stage);
    let relays = receivers(&stage.next(), |it| matches!(it, Message::PingReq { .. }));
    for relay in relays.into_iter().take(speaking) {
        let origin = id(target);
        stage.ask(relay, Message::Nack { origin, number });
    }
    stage.serve();
}

fn succeed(stage: &mut Stage) {
    let (target, number) = probe(stage);
    stage.ask(target, Message::Ack { number });
    stage.serve();
}

/// A failed probe adds one to the score, and one more if any relay sent no `Nack`.
/// Rule: PROBE-13
#[test]
fn silent_relay_adds_one_per_probe() {
    for (speaking, expected) in [(3, 1), (2, 2), (0, 2)] {
        let mut stage = Stage::new(&paper(), 9);
        fail(&mut stage, speaking);
        assert_eq!(health(&stage), expected, "{speaking} of 3");
    }
}

/// In memberlist mode, each missing `Nack` adds one to the score and the failed probe adds nothing.
/// Rule: PROBE-13
#[test]
fn memberlist_counts_each_silent_relay() {
    for (speaking, expected) in [(3, 0), (2, 1), (0, 3)] {
        let mut stage = Stage::new(&memberlist(), 9);
        fail(&mut stage, speaking);
        assert_eq!(health(&stage), expected, "{speaking} of 3");
    }
}

/// Missing nacks are not penalised if nacks are disabled or an accepted wire format lacks them.
/// Rule: PROBE-13
#[test]
fn without_nacks_silence_is_ignored() {
    for config in [paper(), memberlist()] {
        let listens_to_both = config.with(|it| it.accept = foca_core::Accept::Both);
        for config in [
            without_nacks(&config),
            config.foca2(),
            listens_to_both.expect("valid"),
        ] {
            let mut stage = Stage::new(&config, 9);
            fail(&mut stage, 0);
            assert_eq!(health(&stage), 1);
        }
    }
}

/// A successful probe, direct or indirect, lowers the score by one however many acks arrive.
/// Rule: PROBE-13
#[test]
fn answered_probe_takes_one_away() {
    let mut stage = Stage::new(&paper(), 9);
    fail(&mut stage, 0);
    let (target, number) = probe(&mut stage);
    for _ in 0..3 {
        stage.ask(target, Message::Ack { number });
    }
    assert_eq!(health(&stage), 2, "the probe goes on");
    stage.serve();
    assert_eq!(health(&stage), 1);

    let (target, number) = probe(&mut stage);
    let relays = receivers(&stage.next(), |it| matches!(it, Message::PingReq { .. }));
    let origin = id(target);
    stage.ask(relays[0], Message::ForwardedAck { origin, number });
    stage.serve();
    assert_eq!(health(&stage), 0);
    succeed(&mut stage);
    assert_eq!(health(&stage), 0, "and no further");
}

/// Rule: PROBE-13
#[test]
fn refutation_adds_one() {
    for (state, incarnation, expected) in [
        (State::Suspect, 0, 1),
        (State::Down, 0, 1),
        (State::Alive, 0, 0),
    ] {
        let mut stage = Stage::new(&paper(), 9);
        let said = [member(0, incarnation, state)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &said), Ok(()));
        assert_eq!(health(&stage), expected);
        assert_eq!(stage.tell_with(1, Message::Gossip, &said), Ok(()));
        assert_eq!(
            health(&stage),
            expected,
            "what is outdated needs no refutation"
        );
    }
}

/// Rule: PROBE-13
#[test]
fn void_probe_adds_nothing() {
    let mut stage = Stage::new(&paper(), 9);
    stage.serve();
    while stage
        .node
        .poll_transmit(stage.now, &mut [0; 2_000])
        .is_some()
    {
        stage
            .node
            .handle_unsent(stage.now, foca_core::Unsent::Failed);
    }
    stage.serve();
    assert_eq!(stage.node.stats().probes_void, 1);
    assert_eq!(health(&stage), 0);
}

/// Rule: PROBE-13
#[test]
fn count_ends_at_maximum() {
    for (config, most) in [(paper(), 8), (memberlist(), 7)] {
        let mut stage = Stage::new(&config, 9);
        for _ in 0..6 {
            fail(&mut stage, 0);
        }
        assert_eq!(health(&stage), most);
    }
}

/// The score scales the probe period and, with `scales_rtt`, the direct probe timeout.
/// Rule: PROBE-14
#[test]
fn count_stretches_probe_period() {
    for (config, period, rtt) in [
        (paper(), PERIOD * 3, RTT * 3),
        (memberlist(), PERIOD * 4, RTT),
    ] {
        let mut stage = Stage::new(&config, 9);
        fail(&mut stage, 0);
        stage.said();
        let began = stage.now;
        assert_eq!(stage.node.next_timer(), Some((began + rtt, Timer::Probe)));
        stage.next();
        assert_eq!(
            stage.node.next_timer(),
            Some((began + period, Timer::Probe))
        );
    }
}

/// With `scales_pause`, the score also scales the delay after a successful probe.
/// Rule: PROBE-14
#[test]
fn count_stretches_pause_after_answer() {
    for (config, period, rtt) in [(paper(), PERIOD * 3, RTT * 2), (memberlist(), PERIOD, RTT)] {
        let mut stage = Stage::new(&config, 9);
        fail(&mut stage, 0);
        let (target, number) = probe(&mut stage);
        let began = stage.now;
        stage.ask(target, Message::Ack { number });
        assert_eq!(
            stage.node.next_timer(),
            Some((began + period, Timer::Probe))
        );
        stage.next();
        let began = stage.now;
        assert_eq!(stage.node.next_timer(), Some((began + rtt, Timer::Probe)));
    }
}

/// Without `scales_pause`, an ack that arrives after `probe_period` starts the next probe
/// immediately.
/// Rule: PROBE-14
#[test]
fn late_forwarded_ack_starts_next_probe() {
    let mut stage = Stage::new(&memberlist(), 9);
    fail(&mut stage, 0);
    let (target, number) = probe(&mut stage);
    let relays = receivers(&stage.next(), |it| matches!(it, Message::PingReq { .. }));
    stage.pass(PERIOD * 2);
    let origin = id(target);
    stage.ask(relays[0], Message::ForwardedAck { origin, number });
    stage.serve();
    assert_eq!(health(&stage), 2);
    assert_ne!(probe(&mut stage).1, number, "the next one");
}

/// Rule: PROBE-14
#[test]
fn count_stretches_relayed_probes() {
    for (config, wait) in [(paper(), RTT * 3 * 80 / 100), (memberlist(), RTT)] {
        let mut stage = Stage::new(&config, 9);
        fail(&mut stage, 0);
        stage.said();
        let (target, number) = (id(2), 7);
        stage.ask(1, Message::PingReq { target, number });
        let due = stage.now + wait;
        let relay = stage.pass(wait);
        assert_eq!(stage.now, due);
        let is_nack = |it: &Message<Id>| matches!(it, Message::Nack { .. });
        assert_eq!(receivers(&relay, is_nack), [1]);
    }
}

/// Rule: PROBE-14
#[test]
fn switching_off_resets_count() {
    for config in both_wires() {
        let off = config
            .with(|it| it.detector.local_health = None)
            .expect("valid");
        let mut stage = Stage::new(&off, 9);
        fail(&mut stage, 0);
        assert_eq!(health(&stage), 0);
        let (_, _) = probe(&mut stage);
        let due = stage.now + config.probe_rtt;
        assert_eq!(stage.node.next_timer(), Some((due, Timer::Probe)));
    }
    let mut stage = Stage::new(&paper(), 9);
    fail(&mut stage, 0);
    stage.said();
    let off = paper().with(|it| it.detector.local_health = None);
    assert_eq!(
        stage.node.set_config(stage.now, off.expect("valid")),
        Ok(())
    );
    assert_eq!(health(&stage), 0);
    assert_eq!(stage.node.set_config(stage.now, paper()), Ok(()));
    assert_eq!(health(&stage), 0, "it does not come back");
    let began = stage.now;
    stage.next_probe();
    let in_time = began + PERIOD + (PERIOD - RTT);
    assert!(stage.now <= in_time, "the probe under way ends as well");
}
