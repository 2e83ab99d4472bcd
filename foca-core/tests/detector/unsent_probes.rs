//! Probes on a blocked or failing socket. A `Ping` that was never sent must not cause a suspicion.

use crate::support;

use foca_core::{Config, Event, Instant, Message, State, Timer, Unsent};
use support::fixture::{Fixture, index_of, receivers};
use support::wire::Packet;
use support::{Id, both_wires, id, id_gen, millis, seconds};

const fn is_ping_req(message: &Message<Id>) -> bool {
    matches!(message, Message::PingReq { .. })
}

fn poll_packet(fixture: &mut Fixture) -> Option<Packet<Id>> {
    let mut out = [0; 2_000];
    let wire = fixture.wire();
    let len = fixture.node.poll_transmit(fixture.now, &mut out)?.len;
    Some(Packet::read(wire, &out[..len]))
}

/// Creates a node whose `Ping` was just returned by `poll_transmit`. Also returns the target and
/// probe number.
fn with_polled_ping(config: &Config) -> (Fixture, u16, u32) {
    let mut fixture = Fixture::new(config, 9);
    fixture.fire_timer();
    let ping = poll_packet(&mut fixture).expect("ping");
    let Message::Ping { number } = ping.header.message else {
        panic!("{ping:?}");
    };
    let target = index_of(&ping.header.dst);
    (fixture, target, number)
}

/// Creates a node whose `PingReq`s are queued. Also returns the target and probe number.
fn with_queued_ping_reqs(config: &Config) -> (Fixture, u16, u32) {
    let (mut fixture, target, number) = with_polled_ping(config);
    fixture.fire_timer();
    (fixture, target, number)
}

fn assert_no_suspects(fixture: &mut Fixture) {
    assert!(
        fixture
            .node
            .members()
            .all(|member| member.state == State::Alive)
    );
    assert_eq!(fixture.events(), []);
    assert_eq!(fixture.node.stats().probes_failed, 0);
}

/// Rule: PROBE-2
#[test]
fn probe_clock_starts_when_ping_leaves() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        fixture.fire_timer();
        assert_eq!(
            fixture.node.poll_timeout(),
            None,
            "no timeout before the ping is sent"
        );
        fixture.now = fixture.now + seconds(60);
        fixture.node.handle_timeout(fixture.now);
        assert!(poll_packet(&mut fixture).is_some());
        let deadline = fixture.now + config.probe_rtt;
        assert_eq!(fixture.node.next_timer(), Some((deadline, Timer::Probe)));
        assert_no_suspects(&mut fixture);
    }
}

/// A `Ping` that fails to send starts an indirect probe, because the error may affect only that
/// destination.
/// Rule: PROBE-2
#[test]
fn unsent_ping_starts_indirect_probe() {
    for config in both_wires() {
        let (mut fixture, target, number) = with_polled_ping(&config);
        fixture.node.handle_unsent(fixture.now, Unsent::Failed);
        let relays = receivers(&fixture.drain_sent(), is_ping_req);
        assert_eq!(relays.len(), config.indirect_probes);
        let origin = id(target);
        let response = Message::ForwardedAck { origin, number };
        assert_eq!(fixture.deliver(relays[0], response), Ok(()));
        fixture.advance_acking(config.probe_period * 5);
        assert_no_suspects(&mut fixture);
    }
}

/// A member is suspected if the `Ping` fails to send and the indirect probe gets no ack.
/// Rule: PROBE-8
#[test]
fn unreachable_member_is_suspected() {
    for config in both_wires() {
        let (mut fixture, target, _) = with_polled_ping(&config);
        fixture.node.handle_unsent(fixture.now, Unsent::Failed);
        assert!(!fixture.drain_sent().is_empty());
        fixture.next_probe();
        assert_eq!(fixture.state(target), Some(State::Suspect));
    }
}

/// A probe is discarded if its `Ping` and all `PingReq`s fail to send. Probing continues.
/// Rule: PROBE-2
#[test]
fn unsent_probe_is_void() {
    for config in both_wires() {
        let (mut fixture, _, _) = with_polled_ping(&config);
        fixture.node.handle_unsent(fixture.now, Unsent::Failed);
        while poll_packet(&mut fixture).is_some() {
            fixture.node.handle_unsent(fixture.now, Unsent::Failed);
        }
        let sent = fixture.advance_acking(config.probe_period * 5);
        assert_no_suspects(&mut fixture);
        assert_eq!(fixture.node.stats().probes_void, 1);
        assert!(sent.len() >= 4, "probing should continue");
    }
}

/// The timeout of a blocked `Ping` starts when it is finally sent.
/// Rule: PROBE-2
#[test]
fn blocked_ping_delays_timeout() {
    for config in both_wires() {
        let (mut fixture, target, number) = with_polled_ping(&config);
        fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
        fixture.now = fixture.now + seconds(60);
        fixture.node.handle_timeout(fixture.now);
        assert_no_suspects(&mut fixture);

        fixture.node.handle_sent(fixture.now);
        let deadline = fixture.now + config.probe_rtt;
        assert_eq!(fixture.node.next_timer(), Some((deadline, Timer::Probe)));
        let left_at = fixture.now;
        fixture.now = deadline;
        assert_eq!(fixture.deliver(target, Message::Ack { number }), Ok(()));
        fixture.next_probe();
        assert_eq!(fixture.now, left_at + config.probe_period);
        assert_no_suspects(&mut fixture);
    }
}

/// A `Ping` that was blocked, then sent and never acked causes a suspicion.
/// Rule: PROBE-2
#[test]
fn unanswered_blocked_ping_suspects() {
    for config in both_wires() {
        let (mut fixture, target, _) = with_polled_ping(&config);
        fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
        fixture.now = fixture.now + millis(700);
        fixture.node.handle_sent(fixture.now);
        let left_at = fixture.now;
        fixture.step();
        fixture.next_probe();
        assert_eq!(fixture.now, left_at + config.probe_period);
        assert_eq!(fixture.state(target), Some(State::Suspect));
    }
}

/// A `Ping` that blocks and then fails to send causes no suspicion.
/// Rule: PROBE-2
#[test]
fn failed_blocked_ping_is_void() {
    for config in both_wires() {
        let (mut fixture, _, _) = with_polled_ping(&config);
        fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
        fixture.now = fixture.now + seconds(5);
        fixture.node.handle_unsent(fixture.now, Unsent::Failed);
        fixture.advance_acking(config.probe_period * 5);
        assert_no_suspects(&mut fixture);
        assert!(fixture.node.stats().probes_started >= 4);
    }
}

/// A probe is discarded if its `Ping` was sent but all `PingReq`s failed to send.
/// Rule: PROBE-8
#[test]
fn probe_without_sent_ping_req_is_void() {
    for config in both_wires() {
        let (mut fixture, _, _) = with_queued_ping_reqs(&config);
        let mut failed = 0;
        while poll_packet(&mut fixture).is_some() {
            fixture.node.handle_unsent(fixture.now, Unsent::Failed);
            failed += 1;
        }
        assert_eq!(failed, 3, "expected three failed PingReqs");
        fixture.next_probe();
        assert_no_suspects(&mut fixture);
        assert_eq!(fixture.node.stats().probes_void, 1);
    }
}

/// If one `PingReq` fails to send, an ack through another relay still counts.
/// Rule: PROBE-8
#[test]
fn unsent_ping_req_does_not_affect_other_relays() {
    for config in both_wires() {
        let unsent: [&[Unsent]; 2] = [&[Unsent::Failed], &[Unsent::Blocked, Unsent::Failed]];
        for reports in unsent {
            let (mut fixture, target, number) = with_queued_ping_reqs(&config);
            let first = poll_packet(&mut fixture).expect("queued PingReq");
            poll_packet(&mut fixture).expect("second PingReq");
            for report in reports {
                fixture.node.handle_unsent(fixture.now, *report);
            }
            while poll_packet(&mut fixture).is_some() {}
            let origin = id(target);
            let response = Message::ForwardedAck { origin, number };
            assert_eq!(
                fixture.deliver(index_of(&first.header.dst), response),
                Ok(())
            );
            fixture.next_probe();
            assert_no_suspects(&mut fixture);
        }
    }
}

/// A `PingReq` that stays blocked until its probe ends is not credited to the next probe.
/// Rule: PROBE-2, PROBE-8
#[test]
fn late_ping_req_ends_with_probe() {
    for config in both_wires() {
        let (mut fixture, _, _) = with_queued_ping_reqs(&config);
        poll_packet(&mut fixture).expect("queued PingReq");
        fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
        fixture.fire_timer();
        assert_eq!(fixture.node.stats().probes_void, 1);
        fixture.node.handle_sent(fixture.now);
        while poll_packet(&mut fixture).is_some() {}
        fixture.fire_timer();
        while poll_packet(&mut fixture).is_some() {
            fixture.node.handle_unsent(fixture.now, Unsent::Failed);
        }
        fixture.fire_timer();
        assert_eq!(fixture.node.stats().probes_void, 2);
        assert_no_suspects(&mut fixture);
    }
}

/// A send error for the `Ping` of an abandoned probe does not start an indirect probe of the next
/// target.
/// Rule: PROBE-2, PROBE-8
#[test]
fn stale_send_error_starts_no_indirect_probe() {
    for config in both_wires() {
        let (mut fixture, _, _) = with_polled_ping(&config);
        fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
        assert_eq!(fixture.node.set_identity(fixture.now, id_gen(0, 1)), Ok(()));
        fixture.fire_timer();
        fixture.node.handle_unsent(fixture.now, Unsent::Failed);
        let sent = fixture.drain_sent();
        let pings = receivers(&sent, |message| matches!(message, Message::Ping { .. }));
        assert_eq!(pings.len(), 1, "expected the next probe");
        assert_eq!(receivers(&sent, is_ping_req), [0; 0]);
    }
}

/// An ack counts even if its `PingReq` was blocked for a while.
/// Rule: PROBE-8
#[test]
fn ack_after_blocked_ping_req_counts() {
    for config in both_wires() {
        let (mut fixture, target, number) = with_queued_ping_reqs(&config);
        let request = poll_packet(&mut fixture).expect("queued PingReq");
        fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
        fixture.now = fixture.now + millis(100);
        fixture.node.handle_sent(fixture.now);
        let origin = id(target);
        let response = Message::ForwardedAck { origin, number };
        assert_eq!(
            fixture.deliver(index_of(&request.header.dst), response),
            Ok(())
        );
        fixture.next_probe();
        assert_no_suspects(&mut fixture);
    }
}

/// A delayed `PingReq` extends the probe, so that relays get their full time.
/// Rule: PROBE-8
#[test]
fn late_ping_req_extends_probe() {
    for config in both_wires() {
        for blocked in [false, true] {
            let (mut fixture, target, _) = with_queued_ping_reqs(&config);
            let end = fixture.node.poll_timeout().expect("probe deadline");
            if blocked {
                poll_packet(&mut fixture).expect("queued PingReq");
                fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
            }
            fixture.now = Instant::from_micros(end.as_micros() - 1_000);
            if blocked {
                fixture.node.handle_sent(fixture.now);
            }
            while poll_packet(&mut fixture).is_some() {}
            let relay_time = config.probe_period - config.probe_rtt;
            let expected = fixture.now + relay_time;
            assert_eq!(fixture.node.next_timer(), Some((expected, Timer::Probe)));
            fixture.step();
            assert_eq!(
                fixture.state(target),
                Some(State::Suspect),
                "probe should eventually fail"
            );
        }
    }
}

/// Rule: PROBE-2
#[test]
fn other_unsent_datagrams_are_ignored() {
    for config in both_wires() {
        let (mut fixture, target, _) = with_polled_ping(&config);
        assert_eq!(fixture.deliver(3, Message::Ping { number: 1 }), Ok(()));
        let deadline = fixture.node.next_timer();
        assert!(poll_packet(&mut fixture).is_some(), "an Ack");
        for report in [Unsent::Blocked, Unsent::Failed] {
            fixture.node.handle_unsent(fixture.now, report);
            assert_eq!(fixture.node.next_timer(), deadline);
        }
        fixture.node.handle_sent(fixture.now);
        assert_eq!(fixture.node.next_timer(), deadline);
        fixture.step();
        fixture.next_probe();
        assert_eq!(fixture.state(target), Some(State::Suspect));
        assert_eq!(fixture.events(), [Event::MemberSuspect(id(target))]);
    }
}

/// Probing continues if the caller fires timers before it reports a blocked send.
/// Rule: PROBE-2
#[test]
fn late_blocked_report_keeps_probing() {
    for config in both_wires() {
        let (mut fixture, target, _) = with_polled_ping(&config);
        fixture.node.handle_timeout(fixture.now + config.probe_rtt);
        fixture.now = fixture.now + config.probe_rtt;
        fixture.node.handle_unsent(fixture.now, Unsent::Blocked);
        fixture.node.handle_sent(fixture.now);
        while poll_packet(&mut fixture).is_some() {}
        let started = fixture.node.stats().probes_started;
        fixture.advance_acking(config.probe_period * 10);
        assert!(
            fixture.node.stats().probes_started > started + 5,
            "{target}"
        );
    }
}
