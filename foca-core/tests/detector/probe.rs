//! Direct and indirect probes: target selection, timing and ack matching.

use crate::support;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;

use foca_core::{Check, Config, Event, Instant, Member, Message, State, Status, Timer, Wire};
use support::fixture::{Fixture, receivers};
use support::wire::{Packet, packet};
use support::{
    Id, addr, both_wires, form_cluster, id, id_gen, member, seconds, without_down_grace,
};

const fn is_ping(message: &Message<Id>) -> bool {
    matches!(message, Message::Ping { .. })
}

const fn is_ping_req(message: &Message<Id>) -> bool {
    matches!(message, Message::PingReq { .. })
}

/// Lets a direct probe time out, and returns its target, probe number and relays.
fn start_indirect_probe(fixture: &mut Fixture) -> (u16, u32, Vec<u16>) {
    let (target, number) = fixture.next_probe();
    let relays = receivers(&fixture.step(), is_ping_req);
    assert_eq!(relays.len(), 3);
    (target, number, relays)
}

/// Returns a peer that is neither the target nor a relay.
fn bystander(target: u16, relays: &[u16]) -> u16 {
    (1..=9)
        .find(|n| *n != target && !relays.contains(n))
        .expect("some peer is not a relay")
}

/// Rule: PROBE-1
#[test]
fn node_without_members_has_no_timer() {
    for config in both_wires() {
        let fixture = Fixture::new(&config, 0);
        assert_eq!(fixture.node.status(), Status::Alone);
        assert_eq!(fixture.node.poll_timeout(), None);
    }
}

/// A probe sends its `PingReq`s after `probe_rtt`, and the next probe starts after `probe_period`.
/// Rule: PROBE-1
#[test]
fn probe_is_ping_then_ping_req() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, number) = fixture.next_probe();
        let start = fixture.now;
        assert_eq!(
            fixture.node.next_timer(),
            Some((start + config.probe_rtt, Timer::Probe))
        );

        let ping_reqs = fixture.step();
        assert_eq!(fixture.now, start + config.probe_rtt);
        assert_eq!(ping_reqs.len(), config.indirect_probes);
        for request in &ping_reqs {
            let expected = Message::PingReq {
                target: id(target),
                number,
            };
            assert_eq!(request.header.message, expected);
        }

        let (next, _) = fixture.next_probe();
        assert_eq!(fixture.now, start + config.probe_period);
        assert_ne!(next, target, "same target twice in one round");
        assert_eq!(fixture.node.stats().probes_started, 2);
    }
}

/// Every member is probed at least every four seconds. Purely random targets would leave one of
/// twenty members unprobed for seven seconds each minute.
/// Rule: PROBE-16
#[test]
fn time_between_probes_is_bounded() {
    let mut network = form_cluster(20, &Config::lan(), 5, id);
    network.run_for(seconds(20));
    let probes: Rc<RefCell<BTreeMap<SocketAddr, Vec<Instant>>>> = Rc::default();
    let log = probes.clone();
    network.tap(move |now, _, to, datagram| {
        if is_ping(&Packet::<Id>::read(Wire::Native, datagram).header.message) {
            log.borrow_mut().entry(*to).or_default().push(now);
        }
    });
    network.run_for(seconds(60));
    let probes = probes.borrow();
    assert_eq!(probes.len(), 20);
    let intervals = probes.values().flat_map(|times| times.windows(2));
    let longest = intervals.map(|pair| pair[1].duration_since(pair[0])).max();
    assert!(longest <= Some(seconds(4)), "{longest:?}");
}

/// Each round probes every active member once, suspects included, in random order.
/// Rule: PRE-13
#[test]
fn each_member_is_probed_once_per_round() {
    for config in both_wires() {
        let config = config
            .with(|settings| settings.suspicion = seconds(3_600).into())
            .expect("valid config");
        let mut fixture = Fixture::new(&config, 5);
        let others = [
            member(6, 0, State::Suspect),
            member(7, 0, State::Down),
            member(8, 0, State::Left),
        ];
        fixture.node.restore(fixture.now, others);
        let mut orders = BTreeSet::new();
        for _ in 0..20 {
            let round = fixture.advance_acking(config.probe_period * 6);
            let order = receivers(&round, is_ping);
            let pinged: BTreeSet<_> = order.iter().copied().collect();
            assert_eq!(pinged, (1..=6).collect());
            assert_eq!(round.len(), 6, "only pings should be sent");
            orders.insert(order);
        }
        assert!(orders.len() > 15, "{} orders in 20 rounds", orders.len());
    }
}

/// Rule: PROBE-4
#[test]
fn ack_ends_probe() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, number) = fixture.next_probe();
        let start = fixture.now;
        fixture.now = start + config.probe_rtt / 2;
        assert_eq!(fixture.exchange(target, Message::Ack { number }), []);
        assert!(receivers(&fixture.step(), is_ping_req).is_empty());
        assert_eq!(fixture.now, start + config.probe_period);
        assert_eq!(fixture.node.stats().probes_failed, 0);
    }
}

/// An `Ack` with the wrong probe number or from the wrong peer is ignored.
/// Rule: PROBE-4
#[test]
fn unrelated_ack_is_ignored() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, number) = fixture.next_probe();
        let other = bystander(target, &[]);
        let wrong_number = Message::Ack { number: number ^ 1 };
        assert_eq!(fixture.deliver(target, wrong_number), Ok(()));
        assert_eq!(fixture.deliver(other, Message::Ack { number }), Ok(()));
        assert_eq!(receivers(&fixture.step(), is_ping_req).len(), 3);
        fixture.next_probe();
        assert_eq!(fixture.state(target), Some(State::Suspect));
    }
}

/// Rule: PROBE-4
#[test]
fn ack_of_other_generation_is_ignored() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, number) = fixture.next_probe();
        let later = packet(id_gen(target, 1), id(0), Message::Ack { number });
        assert_eq!(fixture.deliver_packet(&later), Ok(()));
        assert_eq!(fixture.node.stats().probes_started, 1);
        fixture.next_probe();
        let stats = fixture.node.stats();
        let counted = (stats.probes_void, stats.probes_failed, stats.local_health);
        assert_eq!(
            counted,
            (1, 0, 0),
            "probe of the old generation should be discarded"
        );
        assert_eq!(
            fixture.member(target),
            Some(Member::alive(id_gen(target, 1)))
        );
    }
}

/// Relays are distinct, randomly chosen active members other than the target.
/// Rule: PROBE-5
#[test]
fn relays_are_random_active_members() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&without_down_grace(&config), 9);
        let down = [member(8, 0, State::Down), member(9, 0, State::Down)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &down), Ok(()));
        let mut used = BTreeSet::new();
        for _ in 0..20 {
            let (target, number, relays) = start_indirect_probe(&mut fixture);
            let distinct: BTreeSet<_> = relays.iter().copied().collect();
            assert_eq!(distinct.len(), 3);
            assert!(!distinct.contains(&target));
            assert_eq!(fixture.deliver(target, Message::Ack { number }), Ok(()));
            used.extend(distinct);
        }
        assert_eq!(
            used,
            (1..=7).collect(),
            "every active member should serve as a relay"
        );
    }
}

/// With confirmations enabled, a probe uses one relay, because the confirmation will use more.
/// Rule: PROBE-5
#[test]
fn confirmation_needs_one_relay_first() {
    let checks = Config::simple().with(|settings| settings.detector.check = Some(Check::default()));
    let mut fixture = Fixture::new(&checks.expect("valid config"), 9);
    let _ = fixture.next_probe();
    assert_eq!(receivers(&fixture.step(), is_ping_req).len(), 1);
}

/// Rule: PROBE-5
#[test]
fn small_cluster_has_fewer_relays() {
    for config in both_wires() {
        for (others, expected) in [(1, 0), (2, 1), (3, 2), (4, 3), (5, 3)] {
            let mut fixture = Fixture::new(&config, others);
            let (target, _) = fixture.next_probe();
            let relays = receivers(&fixture.step(), is_ping_req);
            assert_eq!((relays.len(), relays.contains(&target)), (expected, false));
        }
    }
}

/// Rule: PROBE-5
#[test]
fn suspected_relays_are_used_last() {
    for config in both_wires() {
        for suspects in 0..=9 {
            let mut fixture = Fixture::new(&config, 10);
            let (target, _) = fixture.next_probe();
            let others: Vec<u16> = (1..=10).filter(|n| *n != target).collect();
            let (suspected, alive) = others.split_at(suspects);
            let records: Vec<_> = suspected
                .iter()
                .map(|n| member(*n, 0, State::Suspect))
                .collect();
            assert_eq!(
                fixture.deliver_with(target, Message::Gossip, &records),
                Ok(())
            );
            let relays = receivers(&fixture.step(), is_ping_req);
            let healthy_relays = relays.iter().filter(|relay| alive.contains(relay)).count();
            assert_eq!((relays.len(), healthy_relays), (3, alive.len().min(3)));
        }
    }
}

/// Rule: PROBE-5
#[test]
fn search_for_relays_is_bounded() {
    // Only one of 300 members is not suspect, so 67 draws find it in 45 ± 6 of 200 runs.
    for config in both_wires() {
        let found = (0..200).filter(|seed| {
            let mut fixture = Fixture {
                node: support::node(id(0), config.clone(), *seed),
                now: Instant::ZERO,
            };
            fixture
                .node
                .restore(fixture.now, (1..=300).map(|n| Member::alive(id(n))));
            let (target, _) = fixture.next_probe();
            let alive = if target == 1 { 2 } else { 1 };
            let suspected = (1..=300).filter(|n| *n != alive);
            let records: Vec<_> = suspected.map(|n| member(n, 0, State::Suspect)).collect();
            for part in records.chunks(20) {
                assert_eq!(fixture.deliver_with(alive, Message::Gossip, part), Ok(()));
            }
            let relays = receivers(&fixture.step(), is_ping_req);
            assert_eq!(relays.len(), 3);
            relays.contains(&alive)
        });
        let found = found.count();
        assert!((15..75).contains(&found), "{found}");
    }
}

/// Rule: PROBE-5
#[test]
fn down_target_needs_no_relay() {
    for config in both_wires() {
        let config = without_down_grace(&config);
        let mut fixture = Fixture::new(&config, 9);
        let (target, _) = fixture.next_probe();
        let down = [member(target, 0, State::Down)];
        let sender = bystander(target, &[]);
        assert_eq!(fixture.deliver_with(sender, Message::Gossip, &down), Ok(()));
        assert!(receivers(&fixture.step(), is_ping_req).is_empty());
    }
}

/// Rule: PROBE-5
#[test]
fn replaced_target_needs_no_relay() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, _) = fixture.next_probe();
        let later = [Member::alive(id_gen(target, 1))];
        let sender = bystander(target, &[]);
        assert_eq!(
            fixture.deliver_with(sender, Message::Gossip, &later),
            Ok(())
        );
        assert!(receivers(&fixture.step(), is_ping_req).is_empty());
        fixture.next_probe();
        assert_eq!(
            fixture.member(target),
            Some(later[0]),
            "new generation should not be suspected"
        );
    }
}

/// Rule: PROBE-3, PROBE-6
#[test]
fn replies_carry_probe_number() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 3);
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
        for (request, to, response) in cases {
            let sent = fixture.exchange(2, request);
            assert_eq!(sent.len(), 1);
            assert_eq!(
                (sent[0].header.dst, &sent[0].header.message),
                (id(to), &response)
            );
        }
    }
}

/// Rule: PROBE-6
#[test]
fn relay_contacts_active_members_only() {
    for config in both_wires() {
        let config = without_down_grace(&config);
        let mut fixture = Fixture::new(&config, 3);
        let down = [member(3, 0, State::Down)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &down), Ok(()));
        for victim in [3, 99] {
            let target = id(victim);
            let number = 5;
            assert_eq!(fixture.exchange(1, Message::PingReq { target, number }), []);
            assert_eq!(
                fixture.exchange(1, Message::IndirectAck { target, number }),
                []
            );
        }
        assert_eq!(fixture.node.stats().relays_refused, 4);
    }
}

/// Rule: PROBE-7
#[test]
fn one_forwarded_ack_suffices() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, number, relays) = start_indirect_probe(&mut fixture);
        let origin = id(target);
        let response = Message::ForwardedAck { origin, number };
        assert_eq!(fixture.deliver(relays[1], response), Ok(()));
        fixture.next_probe();
        assert_eq!(fixture.state(target), Some(State::Alive));
        assert_eq!(fixture.node.stats().probes_failed, 0);
    }
}

/// A `ForwardedAck` is ignored unless its relay, target and probe number match the running probe.
/// Rule: PROBE-7
#[test]
fn unrelated_forwarded_ack_is_ignored() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, number, relays) = start_indirect_probe(&mut fixture);
        let other = bystander(target, &relays);
        let origin = id(target);
        for (from, origin, number) in [
            (other, origin, number),
            (relays[0], origin, number ^ 1),
            (relays[0], id(other), number),
            (relays[0], id_gen(target, 1), number),
        ] {
            let response = Message::ForwardedAck { origin, number };
            assert_eq!(fixture.deliver(from, response), Ok(()));
        }
        fixture.next_probe();
        assert_eq!(fixture.state(target), Some(State::Suspect));
    }
}

/// Rule: PROBE-4
#[test]
fn ack_after_ping_req_counts() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, number, _) = start_indirect_probe(&mut fixture);
        let end = fixture.node.poll_timeout().expect("probe deadline");
        fixture.now = end;
        assert_eq!(fixture.deliver(target, Message::Ack { number }), Ok(()));
        fixture.next_probe();
        assert_eq!(fixture.state(target), Some(State::Alive));
    }
}

/// A failed probe suspects its target at the incarnation known when the probe started.
/// Rule: PROBE-8
#[test]
fn unresponsive_member_is_suspected() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 0);
        fixture
            .node
            .restore(fixture.now, [member(1, 4, State::Alive)]);
        fixture.next_probe();
        assert_eq!(fixture.node.take_probe_failure(), None);
        fixture.next_probe();
        assert_eq!(fixture.member(1), Some(member(1, 4, State::Suspect)));
        assert_eq!(fixture.node.stats().probes_failed, 1);
        let silent = [
            fixture.node.take_probe_failure(),
            fixture.node.take_probe_failure(),
        ];
        assert_eq!(
            silent,
            [Some(id(1)), None],
            "failure should be reported once"
        );
        assert!(fixture.events().contains(&Event::MemberSuspect(id(1))));
    }
}

/// A failed probe does not suspect a target that raised its incarnation during the probe.
/// Rule: PROBE-8
#[test]
fn newer_target_is_not_suspected() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, _) = fixture.next_probe();
        let gossip = packet(id(target), id(0), Message::Gossip).incarnation(1);
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
        fixture.next_probe();
        assert_eq!(
            fixture.member(target),
            Some(member(target, 1, State::Alive))
        );
    }
}

/// Rule: PROBE-4
#[test]
fn only_acks_complete_a_probe() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, _) = fixture.next_probe();
        assert_eq!(fixture.deliver(target, Message::Gossip), Ok(()));
        assert_eq!(fixture.deliver(target, Message::Ping { number: 1 }), Ok(()));
        fixture.next_probe();
        assert_eq!(fixture.state(target), Some(State::Suspect));
    }
}

/// Rule: ID-7
#[test]
fn renewal_during_probe_causes_no_suspicion() {
    let config = Config::simple().foca2();
    let mut fixture = Fixture::new(&config, 9);
    let (target, _) = fixture.next_probe();
    let sender = bystander(target, &[]);
    let down = [member(0, 0, State::Down)];
    assert_eq!(fixture.deliver_with(sender, Message::Gossip, &down), Ok(()));
    assert_eq!(*fixture.node.identity(), id_gen(0, 1));
    fixture.advance_acking(config.probe_period * 4);
    assert_eq!(fixture.node.stats().probes_failed, 0);
    assert_eq!(fixture.node.members().len(), 9);
    assert_eq!(fixture.node.member(&addr(0)), None);
}
