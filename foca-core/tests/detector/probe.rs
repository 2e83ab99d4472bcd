//! Direct and indirect probes: target selection, timing and ack matching.

use crate::support;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;

use foca_core::{Check, Config, Event, Instant, Member, Message, State, Status, Timer, Wire};
use support::fixture::{Stage, receivers};
use support::wire::{Packet, packet};
use support::{Id, addr, both_wires, credulous, formed, id, life, member, seconds};

const fn is_ping(message: &Message<Id>) -> bool {
    matches!(message, Message::Ping { .. })
}

const fn is_ping_req(message: &Message<Id>) -> bool {
    matches!(message, Message::PingReq { .. })
}

/// Lets a direct probe time out, and returns its target, probe number and relays.
fn asked_for_help(stage: &mut Stage) -> (u16, u32, Vec<u16>) {
    let (target, number) = stage.next_probe();
    let relays = receivers(&stage.next(), is_ping_req);
    assert_eq!(relays.len(), 3);
    (target, number, relays)
}

/// Returns a peer that is neither the target nor a relay.
fn bystander(target: u16, relays: &[u16]) -> u16 {
    (1..=9)
        .find(|n| *n != target && !relays.contains(n))
        .expect("more members than were asked")
}

/// Rule: PROBE-1
#[test]
fn node_without_members_has_no_timer() {
    for config in both_wires() {
        let stage = Stage::new(&config, 0);
        assert_eq!(stage.node.status(), Status::Alone);
        assert_eq!(stage.node.poll_timeout(), None);
    }
}

/// A probe sends its `PingReq`s after `probe_rtt`, and the next probe starts after `probe_period`.
/// Rule: PROBE-1
#[test]
fn probe_is_ping_then_ping_req() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, number) = stage.next_probe();
        let began = stage.now;
        assert_eq!(
            stage.node.next_timer(),
            Some((began + config.probe_rtt, Timer::Probe))
        );

        let help = stage.next();
        assert_eq!(stage.now, began + config.probe_rtt);
        assert_eq!(help.len(), config.indirect_probes);
        for request in &help {
            let expected = Message::PingReq {
                target: id(target),
                number,
            };
            assert_eq!(request.header.message, expected);
        }

        let (next, _) = stage.next_probe();
        assert_eq!(stage.now, began + config.probe_period);
        assert_ne!(next, target, "everybody has a turn before anybody has two");
        assert_eq!(stage.node.stats().probes_started, 2);
    }
}

/// Every member is probed at least every four seconds. Purely random targets would leave one of
/// twenty members unprobed for seven seconds each minute.
/// Rule: PROBE-16
#[test]
fn nobody_waits_long_for_a_visitor() {
    let mut network = formed(20, &Config::lan(), 5, id);
    network.run_for(seconds(20));
    let visits: Rc<RefCell<BTreeMap<SocketAddr, Vec<Instant>>>> = Rc::default();
    let log = visits.clone();
    network.tap(move |now, _, to, datagram| {
        if is_ping(&Packet::<Id>::read(Wire::Native, datagram).header.message) {
            log.borrow_mut().entry(*to).or_default().push(now);
        }
    });
    network.run_for(seconds(60));
    let visits = visits.borrow();
    assert_eq!(visits.len(), 20);
    let pauses = visits.values().flat_map(|times| times.windows(2));
    let longest = pauses.map(|pair| pair[1].duration_since(pair[0])).max();
    assert!(longest <= Some(seconds(4)), "{longest:?}");
}

/// Each round probes every active member once, suspects included, in random order.
/// Rule: PRE-13
#[test]
fn each_member_is_probed_once_per_round() {
    for config in both_wires() {
        let config = config.with(|it| it.suspicion = seconds(3_600).into());
        let config = config.expect("valid");
        let mut stage = Stage::new(&config, 5);
        let others = [
            member(6, 0, State::Suspect),
            member(7, 0, State::Down),
            member(8, 0, State::Left),
        ];
        stage.node.restore(stage.now, others);
        let mut orders = BTreeSet::new();
        for _ in 0..20 {
            let round = stage.pass_in_peace(config.probe_period * 6);
            let order = receivers(&round, is_ping);
            let pinged: BTreeSet<_> = order.iter().copied().collect();
            assert_eq!(pinged, (1..=6).collect());
            assert_eq!(round.len(), 6, "and nothing else is said");
            orders.insert(order);
        }
        assert!(orders.len() > 15, "{} orders in 20 rounds", orders.len());
    }
}

/// Rule: PROBE-4
#[test]
fn ack_ends_probe() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, number) = stage.next_probe();
        let began = stage.now;
        stage.now = began + config.probe_rtt / 2;
        assert_eq!(stage.ask(target, Message::Ack { number }), []);
        assert!(receivers(&stage.next(), is_ping_req).is_empty());
        assert_eq!(stage.now, began + config.probe_period);
        assert_eq!(stage.node.stats().probes_failed, 0);
    }
}

/// An `Ack` with the wrong probe number or from the wrong peer is ignored.
/// Rule: PROBE-4
#[test]
fn unrelated_ack_is_ignored() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, number) = stage.next_probe();
        let other = bystander(target, &[]);
        let wrong_number = Message::Ack { number: number ^ 1 };
        assert_eq!(stage.tell(target, wrong_number), Ok(()));
        assert_eq!(stage.tell(other, Message::Ack { number }), Ok(()));
        assert_eq!(receivers(&stage.next(), is_ping_req).len(), 3);
        stage.next_probe();
        assert_eq!(stage.state(target), Some(State::Suspect));
    }
}

/// Rule: PROBE-4
#[test]
fn ack_of_other_generation_is_ignored() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, number) = stage.next_probe();
        let later = packet(life(target, 1), id(0), Message::Ack { number });
        assert_eq!(stage.tell_packet(&later), Ok(()));
        assert_eq!(stage.node.stats().probes_started, 1);
        stage.next_probe();
        let stats = stage.node.stats();
        let counted = (stats.probes_void, stats.probes_failed, stats.local_health);
        assert_eq!(counted, (1, 0, 0), "the old life is over");
        assert_eq!(stage.member(target), Some(Member::alive(life(target, 1))));
    }
}

/// Relays are distinct, randomly chosen active members other than the target.
/// Rule: PROBE-5
#[test]
fn relays_are_random_active_members() {
    for config in both_wires() {
        let mut stage = Stage::new(&credulous(&config), 9);
        let down = [member(8, 0, State::Down), member(9, 0, State::Down)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &down), Ok(()));
        let mut asked = BTreeSet::new();
        for _ in 0..20 {
            let (target, number, relays) = asked_for_help(&mut stage);
            let distinct: BTreeSet<_> = relays.iter().copied().collect();
            assert_eq!(distinct.len(), 3);
            assert!(!distinct.contains(&target));
            assert_eq!(stage.tell(target, Message::Ack { number }), Ok(()));
            asked.extend(distinct);
        }
        assert_eq!(asked, (1..=7).collect(), "each active one at some time");
    }
}

/// With confirmations enabled, a probe uses one relay, because the confirmation will use more.
/// Rule: PROBE-5
#[test]
fn confirmation_needs_one_relay_first() {
    let checks = Config::simple().with(|it| it.detector.check = Some(Check::default()));
    let mut stage = Stage::new(&checks.expect("valid"), 9);
    let _ = stage.next_probe();
    assert_eq!(receivers(&stage.next(), is_ping_req).len(), 1);
}

/// Rule: PROBE-5
#[test]
fn small_cluster_has_fewer_relays() {
    for config in both_wires() {
        for (others, helpers) in [(1, 0), (2, 1), (3, 2), (4, 3), (5, 3)] {
            let mut stage = Stage::new(&config, others);
            let (target, _) = stage.next_probe();
            let relays = receivers(&stage.next(), is_ping_req);
            assert_eq!((relays.len(), relays.contains(&target)), (helpers, false));
        }
    }
}

/// Rule: PROBE-5
#[test]
fn suspected_relays_are_asked_last() {
    for config in both_wires() {
        for suspects in 0..=9 {
            let mut stage = Stage::new(&config, 10);
            let (target, _) = stage.next_probe();
            let others: Vec<u16> = (1..=10).filter(|n| *n != target).collect();
            let (suspected, alive) = others.split_at(suspects);
            let told: Vec<_> = suspected
                .iter()
                .map(|n| member(*n, 0, State::Suspect))
                .collect();
            assert_eq!(stage.tell_with(target, Message::Gossip, &told), Ok(()));
            let relays = receivers(&stage.next(), is_ping_req);
            let helpful = relays.iter().filter(|relay| alive.contains(relay)).count();
            assert_eq!((relays.len(), helpful), (3, alive.len().min(3)));
        }
    }
}

/// Rule: PROBE-5
#[test]
fn search_for_relays_is_bounded() {
    // Only one of about 300 members is not suspect, and the 67 draws do not always find it.
    for config in both_wires() {
        let found = (280..300).filter(|others| {
            let mut stage = Stage::new(&config, *others);
            let (target, _) = stage.next_probe();
            let alive = if target == 1 { 2 } else { 1 };
            let suspected = (1..=*others).filter(|n| *n != alive);
            let told: Vec<_> = suspected.map(|n| member(n, 0, State::Suspect)).collect();
            for part in told.chunks(20) {
                assert_eq!(stage.tell_with(alive, Message::Gossip, part), Ok(()));
            }
            let relays = receivers(&stage.next(), is_ping_req);
            assert_eq!(relays.len(), 3);
            relays.contains(&alive)
        });
        assert!((1..15).contains(&found.count()));
    }
}

/// Rule: PROBE-5
#[test]
fn down_target_needs_no_relay() {
    for config in both_wires() {
        let config = credulous(&config);
        let mut stage = Stage::new(&config, 9);
        let (target, _) = stage.next_probe();
        let down = [member(target, 0, State::Down)];
        let teller = bystander(target, &[]);
        assert_eq!(stage.tell_with(teller, Message::Gossip, &down), Ok(()));
        assert!(receivers(&stage.next(), is_ping_req).is_empty());
    }
}

/// Rule: PROBE-5
#[test]
fn replaced_target_needs_no_relay() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, _) = stage.next_probe();
        let later = [Member::alive(life(target, 1))];
        let teller = bystander(target, &[]);
        assert_eq!(stage.tell_with(teller, Message::Gossip, &later), Ok(()));
        assert!(receivers(&stage.next(), is_ping_req).is_empty());
        stage.next_probe();
        assert_eq!(
            stage.member(target),
            Some(later[0]),
            "and it is not suspected"
        );
    }
}

/// Rule: PROBE-3, PROBE-6
#[test]
fn answers_carry_number_of_request() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 3);
        let number = 201;
        let origin = id(1);
        let target = id(1);
        let cases = [
            (Message::Ping { number }, 2, Message::Ack { number }),
            (
                Message::PingReq { target, number },
                1,
                Message::IndirectPing {
                    origin: id(2),
                    number,
                },
            ),
            (
                Message::IndirectPing { origin, number },
                2,
                Message::IndirectAck { target, number },
            ),
            (
                Message::IndirectAck { target, number },
                1,
                Message::ForwardedAck {
                    origin: id(2),
                    number,
                },
            ),
        ];
        for (question, to, answer) in cases {
            let said = stage.ask(2, question);
            assert_eq!(said.len(), 1);
            assert_eq!(
                (said[0].header.dst, &said[0].header.message),
                (id(to), &answer)
            );
        }
    }
}

/// Rule: PROBE-6
#[test]
fn relay_contacts_active_members_only() {
    for config in both_wires() {
        let config = credulous(&config);
        let mut stage = Stage::new(&config, 3);
        let down = [member(3, 0, State::Down)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &down), Ok(()));
        for victim in [3, 99] {
            let (target, number) = (id(victim), 5);
            assert_eq!(stage.ask(1, Message::PingReq { target, number }), []);
            assert_eq!(stage.ask(1, Message::IndirectAck { target, number }), []);
        }
        assert_eq!(stage.node.stats().relays_refused, 4);
    }
}

/// Rule: PROBE-7
#[test]
fn one_forwarded_ack_suffices() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, number, relays) = asked_for_help(&mut stage);
        let origin = id(target);
        let answer = Message::ForwardedAck { origin, number };
        assert_eq!(stage.tell(relays[1], answer), Ok(()));
        stage.next_probe();
        assert_eq!(stage.state(target), Some(State::Alive));
        assert_eq!(stage.node.stats().probes_failed, 0);
    }
}

/// A `ForwardedAck` is ignored unless its relay, target and probe number match the running probe.
/// Rule: PROBE-7
#[test]
fn unrelated_forwarded_ack_is_ignored() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, number, relays) = asked_for_help(&mut stage);
        let other = bystander(target, &relays);
        let origin = id(target);
        for (from, origin, number) in [
            (other, origin, number),
            (relays[0], origin, number ^ 1),
            (relays[0], id(other), number),
            (relays[0], life(target, 1), number),
        ] {
            let answer = Message::ForwardedAck { origin, number };
            assert_eq!(stage.tell(from, answer), Ok(()));
        }
        stage.next_probe();
        assert_eq!(stage.state(target), Some(State::Suspect));
    }
}

/// Rule: PROBE-4
#[test]
fn ack_after_ping_req_counts() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, number, _) = asked_for_help(&mut stage);
        let end = stage.node.poll_timeout().expect("the end of the probe");
        stage.now = end;
        assert_eq!(stage.tell(target, Message::Ack { number }), Ok(()));
        stage.next_probe();
        assert_eq!(stage.state(target), Some(State::Alive));
    }
}

/// A failed probe suspects its target at the incarnation known when the probe started.
/// Rule: PROBE-8
#[test]
fn silent_member_is_suspected() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 0);
        stage.node.restore(stage.now, [member(1, 4, State::Alive)]);
        stage.next_probe();
        assert_eq!(stage.node.take_silent(), None);
        stage.next_probe();
        assert_eq!(stage.member(1), Some(member(1, 4, State::Suspect)));
        assert_eq!(stage.node.stats().probes_failed, 1);
        let silent = [stage.node.take_silent(), stage.node.take_silent()];
        assert_eq!(silent, [Some(id(1)), None], "it is named once");
        assert!(stage.events().contains(&Event::MemberSuspect(id(1))));
    }
}

/// A failed probe does not suspect a target that raised its incarnation during the probe.
/// Rule: PROBE-8
#[test]
fn newer_target_is_not_suspected() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, _) = stage.next_probe();
        let gossip = packet(id(target), id(0), Message::Gossip).incarnation(1);
        assert_eq!(stage.tell_packet(&gossip), Ok(()));
        stage.next_probe();
        assert_eq!(stage.member(target), Some(member(target, 1, State::Alive)));
    }
}

/// Rule: PROBE-4
#[test]
fn other_messages_are_no_answer() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 9);
        let (target, _) = stage.next_probe();
        assert_eq!(stage.tell(target, Message::Gossip), Ok(()));
        assert_eq!(stage.tell(target, Message::Ping { number: 1 }), Ok(()));
        stage.next_probe();
        assert_eq!(stage.state(target), Some(State::Suspect));
    }
}

/// Rule: ID-7
#[test]
fn renewal_during_probe_suspects_nobody() {
    let config = Config::simple().foca2();
    let mut stage = Stage::new(&config, 9);
    let (target, _) = stage.next_probe();
    let teller = bystander(target, &[]);
    let down = [member(0, 0, State::Down)];
    assert_eq!(stage.tell_with(teller, Message::Gossip, &down), Ok(()));
    assert_eq!(*stage.node.identity(), life(0, 1));
    stage.pass_in_peace(config.probe_period * 4);
    assert_eq!(stage.node.stats().probes_failed, 0);
    assert_eq!(stage.node.members().len(), 9);
    assert_eq!(stage.node.member(&addr(0)), None);
}
