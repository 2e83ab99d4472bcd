//! Probes on a blocked or failing socket. A `Ping` that was never sent must not cause a suspicion.

use crate::support;

use foca_core::{Config, Event, Instant, Message, State, Timer, Unsent};
use support::fixture::{Stage, name, receivers};
use support::wire::Packet;
use support::{Id, both_wires, id, life, millis, seconds};

const fn is_ping_req(message: &Message<Id>) -> bool {
    matches!(message, Message::PingReq { .. })
}

fn hand_out(stage: &mut Stage) -> Option<Packet<Id>> {
    let (mut out, wire) = ([0; 2_000], stage.wire());
    let len = stage.node.poll_transmit(stage.now, &mut out)?.len;
    Some(Packet::read(wire, &out[..len]))
}

/// Creates a node whose `Ping` was just returned by `poll_transmit`. Also returns the target and
/// probe number.
fn pinging(config: &Config) -> (Stage, u16, u32) {
    let mut stage = Stage::new(config, 9);
    stage.serve();
    let ping = hand_out(&mut stage).expect("a Ping");
    let Message::Ping { number } = ping.header.message else {
        panic!("{ping:?}");
    };
    let target = name(&ping.header.dst);
    (stage, target, number)
}

/// Creates a node whose `PingReq`s are queued. Also returns the target and probe number.
fn asking(config: &Config) -> (Stage, u16, u32) {
    let (mut stage, target, number) = pinging(config);
    stage.serve();
    (stage, target, number)
}

fn assert_nobody_is_suspected(stage: &mut Stage) {
    assert!(stage.node.members().all(|it| it.state == State::Alive));
    assert_eq!(stage.events(), []);
    assert_eq!(stage.node.stats().probes_failed, 0);
}

/// Rule: PROBE-2
#[test]
fn probe_clock_starts_when_ping_leaves() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        stage.serve();
        assert_eq!(stage.node.poll_timeout(), None, "it waits for us");
        stage.now = stage.now + seconds(60);
        stage.node.handle_timeout(stage.now);
        assert!(hand_out(&mut stage).is_some());
        let deadline = stage.now + config.probe_rtt;
        assert_eq!(stage.node.next_timer(), Some((deadline, Timer::Probe)));
        assert_nobody_is_suspected(&mut stage);
    }
}

/// A `Ping` that fails to send starts an indirect probe, because the error may affect only that
/// destination.
/// Rule: PROBE-2
#[test]
fn unsent_ping_starts_indirect_probe() {
    for config in both_wires() {
        let (mut stage, target, number) = pinging(&config);
        stage.node.handle_unsent(stage.now, Unsent::Failed);
        let relays = receivers(&stage.said(), is_ping_req);
        assert_eq!(relays.len(), config.indirect_probes);
        let origin = id(target);
        let answer = Message::ForwardedAck { origin, number };
        assert_eq!(stage.tell(relays[0], answer), Ok(()));
        stage.pass_in_peace(config.probe_period * 5);
        assert_nobody_is_suspected(&mut stage);
    }
}

/// A member is suspected if the `Ping` fails to send and the indirect probe gets no ack.
/// Rule: PROBE-8
#[test]
fn unreachable_member_is_suspected() {
    for config in both_wires() {
        let (mut stage, target, _) = pinging(&config);
        stage.node.handle_unsent(stage.now, Unsent::Failed);
        assert!(!stage.said().is_empty());
        stage.next_probe();
        assert_eq!(stage.state(target), Some(State::Suspect));
    }
}

/// A probe is discarded if its `Ping` and all `PingReq`s fail to send. Probing continues.
/// Rule: PROBE-2
#[test]
fn unsent_probe_is_void() {
    for config in both_wires() {
        let (mut stage, _, _) = pinging(&config);
        stage.node.handle_unsent(stage.now, Unsent::Failed);
        while hand_out(&mut stage).is_some() {
            stage.node.handle_unsent(stage.now, Unsent::Failed);
        }
        let said = stage.pass_in_peace(config.probe_period * 5);
        assert_nobody_is_suspected(&mut stage);
        assert_eq!(stage.node.stats().probes_void, 1);
        assert!(said.len() >= 4, "it went on");
    }
}

/// The timeout of a blocked `Ping` starts when it is finally sent.
/// Rule: PROBE-2
#[test]
fn blocked_ping_starts_clock_late() {
    for config in both_wires() {
        let (mut stage, target, number) = pinging(&config);
        stage.node.handle_unsent(stage.now, Unsent::Blocked);
        stage.now = stage.now + seconds(60);
        stage.node.handle_timeout(stage.now);
        assert_nobody_is_suspected(&mut stage);

        stage.node.handle_sent(stage.now);
        let deadline = stage.now + config.probe_rtt;
        assert_eq!(stage.node.next_timer(), Some((deadline, Timer::Probe)));
        let left_at = stage.now;
        stage.now = deadline;
        assert_eq!(stage.tell(target, Message::Ack { number }), Ok(()));
        stage.next_probe();
        assert_eq!(stage.now, left_at + config.probe_period);
        assert_nobody_is_suspected(&mut stage);
    }
}

/// A `Ping` that was blocked, then sent and never acked causes a suspicion.
/// Rule: PROBE-2
#[test]
fn unanswered_blocked_ping_suspects() {
    for config in both_wires() {
        let (mut stage, target, _) = pinging(&config);
        stage.node.handle_unsent(stage.now, Unsent::Blocked);
        stage.now = stage.now + millis(700);
        stage.node.handle_sent(stage.now);
        let left_at = stage.now;
        stage.next();
        stage.next_probe();
        assert_eq!(stage.now, left_at + config.probe_period);
        assert_eq!(stage.state(target), Some(State::Suspect));
    }
}

/// A `Ping` that blocks and then fails to send causes no suspicion.
/// Rule: PROBE-2
#[test]
fn failed_blocked_ping_is_void() {
    for config in both_wires() {
        let (mut stage, _, _) = pinging(&config);
        stage.node.handle_unsent(stage.now, Unsent::Blocked);
        stage.now = stage.now + seconds(5);
        stage.node.handle_unsent(stage.now, Unsent::Failed);
        stage.pass_in_peace(config.probe_period * 5);
        assert_nobody_is_suspected(&mut stage);
        assert!(stage.node.stats().probes_started >= 4);
    }
}

/// A probe is discarded if its `Ping` was sent but all `PingReq`s failed to send.
/// Rule: PROBE-8
#[test]
fn probe_without_sent_ping_req_is_void() {
    for config in both_wires() {
        let (mut stage, _, _) = asking(&config);
        let mut failed = 0;
        while hand_out(&mut stage).is_some() {
            stage.node.handle_unsent(stage.now, Unsent::Failed);
            failed += 1;
        }
        assert_eq!(failed, 3, "no request for help left");
        stage.next_probe();
        assert_nobody_is_suspected(&mut stage);
        assert_eq!(stage.node.stats().probes_void, 1);
    }
}

/// If one `PingReq` fails to send, an ack through another relay still counts.
/// Rule: PROBE-8
#[test]
fn unsent_ping_req_keeps_others() {
    for config in both_wires() {
        let unsent: [&[Unsent]; 2] = [&[Unsent::Failed], &[Unsent::Blocked, Unsent::Failed]];
        for reports in unsent {
            let (mut stage, target, number) = asking(&config);
            let first = hand_out(&mut stage).expect("a request for help");
            hand_out(&mut stage).expect("another");
            for report in reports {
                stage.node.handle_unsent(stage.now, *report);
            }
            while hand_out(&mut stage).is_some() {}
            let origin = id(target);
            let answer = Message::ForwardedAck { origin, number };
            assert_eq!(stage.tell(name(&first.header.dst), answer), Ok(()));
            stage.next_probe();
            assert_nobody_is_suspected(&mut stage);
        }
    }
}

/// A `PingReq` that stays blocked until its probe ends is not credited to the next probe.
/// Rule: PROBE-2, PROBE-8
#[test]
fn late_ping_req_ends_with_probe() {
    for config in both_wires() {
        let (mut stage, _, _) = asking(&config);
        hand_out(&mut stage).expect("a request for help");
        stage.node.handle_unsent(stage.now, Unsent::Blocked);
        stage.serve();
        assert_eq!(stage.node.stats().probes_void, 1);
        stage.node.handle_sent(stage.now);
        while hand_out(&mut stage).is_some() {}
        stage.serve();
        while hand_out(&mut stage).is_some() {
            stage.node.handle_unsent(stage.now, Unsent::Failed);
        }
        stage.serve();
        assert_eq!(stage.node.stats().probes_void, 2);
        assert_nobody_is_suspected(&mut stage);
    }
}

/// A send error for the `Ping` of an abandoned probe does not start an indirect probe of the next
/// target.
/// Rule: PROBE-2, PROBE-8
#[test]
fn ping_of_old_probe_asks_no_relay() {
    for config in both_wires() {
        let (mut stage, _, _) = pinging(&config);
        stage.node.handle_unsent(stage.now, Unsent::Blocked);
        assert_eq!(stage.node.set_identity(stage.now, life(0, 1)), Ok(()));
        stage.serve();
        stage.node.handle_unsent(stage.now, Unsent::Failed);
        let said = stage.said();
        let pings = receivers(&said, |it| matches!(it, Message::Ping { .. }));
        assert_eq!(pings.len(), 1, "the next probe");
        assert_eq!(receivers(&said, is_ping_req), [0; 0]);
    }
}

/// An ack counts even if its `PingReq` was blocked for a while.
/// Rule: PROBE-8
#[test]
fn late_relay_answer_counts() {
    for config in both_wires() {
        let (mut stage, target, number) = asking(&config);
        let request = hand_out(&mut stage).expect("a request for help");
        stage.node.handle_unsent(stage.now, Unsent::Blocked);
        stage.now = stage.now + millis(100);
        stage.node.handle_sent(stage.now);
        let origin = id(target);
        let answer = Message::ForwardedAck { origin, number };
        assert_eq!(stage.tell(name(&request.header.dst), answer), Ok(()));
        stage.next_probe();
        assert_nobody_is_suspected(&mut stage);
    }
}

/// A delayed `PingReq` extends the probe, so that relays get their full time.
/// Rule: PROBE-8
#[test]
fn late_ping_req_extends_probe() {
    for config in both_wires() {
        for blocked in [false, true] {
            let (mut stage, target, _) = asking(&config);
            let end = stage.node.poll_timeout().expect("the end of the probe");
            if blocked {
                hand_out(&mut stage).expect("a request for help");
                stage.node.handle_unsent(stage.now, Unsent::Blocked);
            }
            stage.now = Instant::from_micros(end.as_micros() - 1_000);
            if blocked {
                stage.node.handle_sent(stage.now);
            }
            while hand_out(&mut stage).is_some() {}
            let helpers_need = config.probe_period - config.probe_rtt;
            let expected = stage.now + helpers_need;
            assert_eq!(stage.node.next_timer(), Some((expected, Timer::Probe)));
            stage.next();
            assert_eq!(stage.state(target), Some(State::Suspect), "in the end");
        }
    }
}

/// Rule: PROBE-2
#[test]
fn other_unsent_datagrams_are_ignored() {
    for config in both_wires() {
        let (mut stage, target, _) = pinging(&config);
        assert_eq!(stage.tell(3, Message::Ping { number: 1 }), Ok(()));
        let deadline = stage.node.next_timer();
        assert!(hand_out(&mut stage).is_some(), "an Ack");
        for report in [Unsent::Blocked, Unsent::Failed] {
            stage.node.handle_unsent(stage.now, report);
            assert_eq!(stage.node.next_timer(), deadline);
        }
        stage.node.handle_sent(stage.now);
        assert_eq!(stage.node.next_timer(), deadline);
        stage.next();
        stage.next_probe();
        assert_eq!(stage.state(target), Some(State::Suspect));
        assert_eq!(stage.events(), [Event::MemberSuspect(id(target))]);
    }
}

/// Probing continues if the caller fires timers before it reports a blocked send.
/// Rule: PROBE-2
#[test]
fn late_blocked_report_keeps_probing() {
    for config in both_wires() {
        let (mut stage, target, _) = pinging(&config);
        stage.node.handle_timeout(stage.now + config.probe_rtt);
        stage.now = stage.now + config.probe_rtt;
        stage.node.handle_unsent(stage.now, Unsent::Blocked);
        stage.node.handle_sent(stage.now);
        while hand_out(&mut stage).is_some() {}
        let started = stage.node.stats().probes_started;
        stage.pass_in_peace(config.probe_period * 10);
        assert!(stage.node.stats().probes_started > started + 5, "{target}");
    }
}
