//! Membership updates: piggybacking, retransmission, ordering and tombstone expiry.

use crate::support;

use std::collections::BTreeSet;
use std::time::Duration;

use foca_core::{Config, Event, Instant, Member, Message, Periodic, State, Timer, Wire};
use support::fixture::{Fixture, index_of, receivers};
use support::wire::{Packet, packet};
use support::{
    Id, id, id_gen, member, millis, on_both_wires, seconds, transmits, without_down_grace,
};

/// Returns configs with three transmissions per update and no periodic tasks.
fn configs() -> [Config; 2] {
    let config = Config::simple().with(|settings| settings.transmissions = 3.into());
    on_both_wires(&config.expect("valid config"))
}

fn gossiping() -> [Config; 2] {
    configs().map(|config| {
        let gossip = Periodic {
            every: millis(200),
            members: 2,
        };
        config
            .with(|settings| settings.periodic_gossip = Some(gossip))
            .expect("valid config")
    })
}

/// Pings the node and returns its `Ack`, which may carry updates.
fn ack(fixture: &mut Fixture) -> Packet<Id> {
    let sent = fixture.exchange(1, Message::Ping { number: 9 });
    assert_eq!(sent.len(), 1);
    sent.into_iter().next().expect("response")
}

fn acks(fixture: &mut Fixture, count: usize) -> Vec<Vec<Member<Id>>> {
    (0..count).map(|_| ack(fixture).members).collect()
}

/// Rule: NEWS-2
#[test]
fn update_is_sent_transmissions_times() {
    for config in configs() {
        let ways: [fn(&mut Fixture); 2] = [
            |fixture| {
                fixture
                    .node
                    .merge(fixture.now, [member(7, 2, State::Alive)])
            },
            |fixture| {
                let updates = [member(7, 2, State::Alive)];
                assert_eq!(fixture.deliver_with(1, Message::Gossip, &updates), Ok(()));
            },
        ];
        for learn in ways {
            let mut fixture = Fixture::new(&config, 4);
            learn(&mut fixture);
            let updates = vec![member(7, 2, State::Alive)];
            let expected = [updates.clone(), updates.clone(), updates, vec![], vec![]];
            assert_eq!(acks(&mut fixture, 5), expected);
        }
    }
}

/// Rule: NEWS-1
#[test]
fn unknown_sender_is_gossiped() {
    let [_, foca2] = configs();
    let mut fixture = Fixture::new(&foca2, 4);
    assert_eq!(fixture.deliver(7, Message::Gossip), Ok(()));
    assert_eq!(acks(&mut fixture, 1), [[Member::alive(id(7))]]);
}

/// A higher incarnation in a datagram header is gossiped as an update.
/// Rule: NEWS-1
#[test]
fn raised_incarnation_is_gossiped() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 4);
        let gossip = packet(id(3), id(0), Message::Gossip).incarnation(6);
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
        assert_eq!(acks(&mut fixture, 1), [[member(3, 6, State::Alive)]]);
    }
}

/// Redundant updates and restored records are not gossiped.
/// Rule: NEWS-1
#[test]
fn unchanged_record_is_not_gossiped() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 4);
        let old = [member(3, 0, State::Alive)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &old), Ok(()));
        fixture
            .node
            .restore(fixture.now, [member(8, 0, State::Alive)]);
        fixture
            .node
            .restore(fixture.now, [member(9, 0, State::Down)]);
        fixture
            .node
            .restore(fixture.now, [member(0, 3, State::Suspect)]);
        assert_eq!(acks(&mut fixture, 1), [[]]);
    }
}

/// A newer update about a member replaces the queued update and resets its transmit count.
/// Rule: NEWS-1
#[test]
fn later_update_replaces_earlier_one() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 4);
        let early = member(7, 0, State::Alive);
        let late = member(7, 0, State::Suspect);
        fixture.node.merge(fixture.now, [early]);
        assert_eq!(acks(&mut fixture, 2), [[early], [early]]);
        fixture.node.merge(fixture.now, [late]);
        assert_eq!(acks(&mut fixture, 3), [[late], [late], [late]]);
        let renewed = Member::alive(id_gen(7, 1));
        fixture.node.merge(fixture.now, [renewed]);
        assert_eq!(acks(&mut fixture, 3), [[renewed], [renewed], [renewed]]);
        assert_eq!(acks(&mut fixture, 1), [[]]);
    }
}

/// Updates are sent in order of transmit count, then age.
/// Rule: NEWS-3
#[test]
fn least_sent_update_goes_first() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 4);
        fixture.node.merge(fixture.now, [Member::alive(id(11))]);
        ack(&mut fixture);
        fixture
            .node
            .merge(fixture.now, [Member::alive(id(12)), Member::alive(id(13))]);
        let order = |packet: Packet<Id>| -> Vec<u16> {
            packet
                .members
                .iter()
                .map(|update| index_of(&update.id))
                .collect()
        };
        assert_eq!(order(ack(&mut fixture)), [12, 13, 11]);
        assert_eq!(order(ack(&mut fixture)), [12, 13, 11]);
        assert_eq!(order(ack(&mut fixture)), [12, 13]);
        assert_eq!(order(ack(&mut fixture)), [0_u16; 0]);
    }
}

/// Updates fill each datagram, and the remainder goes into later datagrams.
/// Rule: NEWS-3
#[test]
fn updates_fill_the_datagram() {
    for config in configs() {
        let bytes_max = 120;
        let config = config.with(|settings| settings.datagram_bytes_max = bytes_max);
        let mut fixture = Fixture::new(&config.expect("valid config"), 4).with_verified_peers();
        let wire = fixture.wire();
        let all = || (20..80).map(|n| Member::alive(id(n)));
        fixture.node.merge(fixture.now, all());
        let member_bytes = {
            let one = packet(id(1), id(0), Message::Gossip).members([Member::alive(id(20))]);
            let two = one.clone().members([Member::alive(id(21))]);
            two.bytes(wire).len() - one.bytes(wire).len()
        };
        let mut counts = vec![0; 80];
        for _ in 0..200 {
            let sent = ack(&mut fixture);
            let bytes = sent.bytes(wire).len();
            let left: usize = counts[20..].iter().map(|times| 3 - times).sum();
            if left >= 12 {
                assert!(
                    bytes <= bytes_max && bytes + member_bytes > bytes_max,
                    "{bytes}"
                );
            }
            for update in sent.members {
                counts[usize::from(index_of(&update.id))] += 1;
            }
            fixture.now = fixture.now + millis(100);
        }
        assert!(counts[20..].iter().all(|times| *times == 3), "{counts:?}");
    }
}

/// Rule: NEWS-3
#[test]
fn probe_messages_carry_updates() {
    for config in gossiping() {
        let config = config
            .with(|settings| settings.transmissions = 100.into())
            .expect("valid config");
        let mut fixture = Fixture::new(&config, 4);
        // The record of an active member would change if its probe failed.
        let update = member(7, 0, State::Down);
        fixture.node.merge(fixture.now, [update]);
        let number = 1;
        let origin = id(1);
        let target = id(1);
        let mut sent = Vec::new();
        for message in [
            Message::Ping { number },
            Message::PingReq { target, number },
            Message::IndirectPing { origin, number },
            Message::IndirectAck { target, number },
        ] {
            sent.extend(fixture.exchange(2, message));
        }
        sent.extend(fixture.advance(config.probe_period * 2));
        let mut kinds = BTreeSet::new();
        for packet in sent {
            assert!(packet.members.contains(&update), "{packet:?}");
            let text = format!("{:?}", packet.header.message);
            kinds.insert(text.split(' ').next().map(str::to_owned));
        }
        let with_nack = usize::from(config.wire == Wire::Native);
        assert_eq!(kinds.len(), 7 + with_nack, "{kinds:?}");
    }
}

/// `TurnUndead` carries only its recipient's record, and on `Wire::Foca2` no record if the
/// recipient can renew.
/// Rule: REF-7
#[test]
fn turn_undead_carries_one_record() {
    let [native, foca2] = configs();
    for (config, suspicion) in [
        (native, vec![member(3, 4, State::Down)]),
        // A renewable identity needs no record, and the `foca` crate expects none.
        (foca2, vec![]),
    ] {
        let mut fixture = Fixture::new(&without_down_grace(&config), 4);
        let down = [member(3, 4, State::Down)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &down), Ok(()));
        let sent = fixture.exchange(3, Message::Ping { number: 1 });
        assert_eq!(sent.len(), 1);
        assert_eq!(sent[0].header.message, Message::TurnUndead { echo: 0 });
        assert_eq!(sent[0].members, suspicion);
        assert_eq!(
            acks(&mut fixture, 4)[2].len(),
            1,
            "no transmission should be used up"
        );
    }
}

/// `Wire::Foca2` omits the member count if at most two bytes remain after the header.
/// Rule: 3.1
#[test]
fn member_count_needs_room() {
    let [_, foca2] = configs();
    let header_bytes = {
        let message = Message::Ack { number: 9 };
        packet(id(0), id(1), message).payload(foca2.wire).len()
    };
    for (room, expected_bytes) in [(0, 0), (1, 0), (2, 0), (3, 2), (9, 2), (1_000, 2)] {
        let mut fixture = Fixture::new(&foca2, 4);
        assert_eq!(fixture.deliver(1, Message::Ping { number: 9 }), Ok(()));
        let mut out = vec![0; header_bytes + room];
        let transmit = fixture.node.poll_transmit(fixture.now, &mut out);
        let len = transmit.map(|transmit| transmit.len);
        assert_eq!(len, Some(header_bytes + expected_bytes), "{room}");
    }
}

/// `Wire::Native` omits a member count of zero, whereas `Wire::Foca2` writes it.
/// Rule: 2.2, 3.1
#[test]
fn native_wire_omits_zero_member_count() {
    let [native, foca2] = configs();
    for (config, saved) in [(native, true), (foca2, false)] {
        let mut fixture = Fixture::new(&config, 4);
        assert_eq!(fixture.deliver(1, Message::Ping { number: 9 }), Ok(()));
        let sent = transmits(&mut fixture.node, fixture.now);
        let bare = packet(id(0), id(1), Message::Ack { number: 9 }).bytes(config.wire);
        assert_eq!(sent[0].1.len() == bare.len(), saved);
    }
}

/// Rule: TASK-1
#[test]
fn gossip_goes_to_random_active_members() {
    for config in gossiping() {
        let config = config
            .with(|settings| settings.transmissions = 60.into())
            .expect("valid config");
        let mut fixture = Fixture::new(&config, 9);
        fixture.node.merge(fixture.now, [member(9, 0, State::Down)]);
        let sent = fixture.advance_acking(seconds(4));
        let gossip = receivers(&sent, |message| *message == Message::Gossip);
        assert!(
            (20..=42).contains(&gossip.len()),
            "{} in 20 rounds",
            gossip.len()
        );

        // So few draws can miss a member, so further updates keep the rounds going.
        let mut distinct: BTreeSet<_> = gossip.into_iter().collect();
        for incarnation in 1..=4 {
            fixture
                .node
                .merge(fixture.now, [member(1, incarnation, State::Alive)]);
            let sent = fixture.advance_acking(seconds(4));
            distinct.extend(receivers(&sent, |message| *message == Message::Gossip));
        }
        assert_eq!(distinct, (1..=8).collect());
    }
}

/// Rule: TASK-1
#[test]
fn gossip_pauses_without_updates() {
    for config in gossiping() {
        let mut fixture = Fixture::new(&config, 9);
        let is_gossip = |message: &Message<Id>| *message == Message::Gossip;
        let sent = fixture.advance_acking(seconds(5));
        assert!(receivers(&sent, is_gossip).is_empty());
        fixture.node.merge(fixture.now, [Member::alive(id(30))]);
        let sent = fixture.advance_acking(millis(400));
        assert!(!receivers(&sent, is_gossip).is_empty());
    }
}

/// Runs the node for `during` seconds, acking probes, and returns the times of its gossip rounds.
fn rounds(fixture: &mut Fixture, during: u64) -> Vec<Instant> {
    let end = fixture.now + seconds(during);
    let mut rounds = vec![];
    while let Some((at, timer)) = fixture.node.next_timer().filter(|(at, _)| *at <= end) {
        if timer == Timer::Gossip {
            rounds.push(at);
        }
        fixture
            .step()
            .iter()
            .for_each(|ping| fixture.ack_ping(ping));
    }
    rounds
}

/// The gossip timer stops while there are no updates, and resumes on its original schedule.
/// Rule: TASK-1
#[test]
fn gossip_rounds_keep_their_phase() {
    for config in gossiping() {
        let mut fixture = Fixture::new(&config, 9);
        let step_us = fixture.node.pace().gossip.expect("gossip").as_micros() as u64;
        let first = rounds(&mut fixture, 5);
        // A round that finds no update stops the timer.
        assert_eq!(first.len(), 1);
        for update in 0..20 {
            fixture
                .node
                .merge(fixture.now, [member(30, update, State::Alive)]);
            let merged = fixture.now;
            let rounds = rounds(&mut fixture, 5);
            let wait = rounds[0].duration_since(merged).as_micros() as u64;
            assert!((1..=step_us).contains(&wait), "{wait}");
            for round in &rounds {
                let since = round.duration_since(first[0]).as_micros() as u64;
                assert_eq!(since % step_us, 0);
            }
            let busy = rounds.len() as u8;
            assert!(
                (2..=fixture.node.pace().transmissions + 1).contains(&busy),
                "{busy}"
            );
            fixture.advance_acking(Duration::from_micros(7_919));
        }
    }
}

/// A refutation is sent immediately to `indirect_probes` distinct peers.
/// Rule: NEWS-4
#[test]
fn refutation_is_gossiped_immediately() {
    for config in configs() {
        let mut fixture = Fixture::new(&config, 9);
        let suspicion = [member(0, 0, State::Suspect)];
        assert_eq!(fixture.deliver_with(1, Message::Broadcast, &[]), Ok(()));
        assert_eq!(fixture.drain_sent(), []);
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &suspicion), Ok(()));
        let sent = fixture.drain_sent();
        let to: BTreeSet<_> = receivers(&sent, |message| *message == Message::Gossip)
            .into_iter()
            .collect();
        assert_eq!((sent.len(), to.len()), (3, 3));
        assert!(sent.iter().all(|packet| packet.header.incarnation == 1));
    }
}

/// A tombstone expires `forget_after` after the member was first known to be down.
/// Rule: PRE-12
#[test]
fn tombstones_expire() {
    for config in configs() {
        let config =
            without_down_grace(&config).with(|settings| settings.forget_after = Some(seconds(60)));
        let mut fixture = Fixture::new(&config.expect("valid config"), 4);
        // One member was active, the other unknown.
        let down = [member(4, 0, State::Down), member(7, 0, State::Down)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &down), Ok(()));
        assert_eq!(fixture.events(), [Event::MemberDown(id(4))]);
        fixture.advance_acking(seconds(30));
        // Neither a duplicate nor a `Down` at a higher incarnation extends the tombstone.
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &down), Ok(()));
        let again = [member(4, 1, State::Down), member(7, 1, State::Down)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &again), Ok(()));
        fixture.advance_acking(seconds(30) - Duration::from_micros(1));
        assert_eq!(fixture.state(4), Some(State::Down));
        assert_eq!(fixture.state(7), Some(State::Down));
        fixture.advance_acking(Duration::from_micros(1));
        assert_eq!((fixture.state(4), fixture.state(7)), (None, None));
        assert_eq!(
            fixture.node.members().len(),
            3,
            "other members should remain"
        );
        assert_eq!(fixture.events(), [], "unexpected event");
    }
}

/// Rule: PRE-12
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn tombstones_are_kept_without_forget_after() {
    for config in configs() {
        let config = config
            .with(|settings| settings.forget_after = None)
            .expect("valid config");
        let mut fixture = Fixture::new(&config, 4);
        let down = [member(4, 0, State::Down)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &down), Ok(()));
        fixture.advance_acking(seconds(100_000));
        assert_eq!(fixture.state(4), Some(State::Down));
    }
}
