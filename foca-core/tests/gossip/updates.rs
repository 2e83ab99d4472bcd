//! Membership updates: piggybacking, retransmission, ordering and tombstone expiry.

use crate::support;

use std::collections::BTreeSet;
use std::time::Duration;

use foca_core::{Config, Event, Instant, Member, Message, Periodic, State, Timer, Wire};
use support::fixture::{Stage, name, receivers};
use support::wire::{Packet, packet};
use support::{Id, credulous, id, life, member, millis, on_both_wires, seconds, transmits};

/// Returns configs with three transmissions per update and no periodic tasks.
fn configs() -> [Config; 2] {
    let config = Config::simple().with(|it| it.transmissions = 3.into());
    on_both_wires(&config.expect("valid"))
}

fn gossiping() -> [Config; 2] {
    configs().map(|config| {
        let gossip = Periodic {
            every: millis(200),
            members: 2,
        };
        let changed = config.with(|it| it.periodic_gossip = Some(gossip));
        changed.expect("valid")
    })
}

/// Pings the node and returns its `Ack`, which may carry updates.
fn ack(stage: &mut Stage) -> Packet<Id> {
    let said = stage.ask(1, Message::Ping { number: 9 });
    assert_eq!(said.len(), 1);
    said.into_iter().next().expect("an answer")
}

fn acks(stage: &mut Stage, count: usize) -> Vec<Vec<Member<Id>>> {
    (0..count).map(|_| ack(stage).members).collect()
}

/// Rule: NEWS-2
#[test]
fn update_is_sent_transmissions_times() {
    for config in configs() {
        let ways: [fn(&mut Stage); 2] = [
            |stage| stage.node.merge(stage.now, [member(7, 2, State::Alive)]),
            |stage| {
                let news = [member(7, 2, State::Alive)];
                assert_eq!(stage.tell_with(1, Message::Gossip, &news), Ok(()));
            },
        ];
        for learn in ways {
            let mut stage = Stage::new(&config, 4);
            learn(&mut stage);
            let news = vec![member(7, 2, State::Alive)];
            let expected = [news.clone(), news.clone(), news, vec![], vec![]];
            assert_eq!(acks(&mut stage, 5), expected);
        }
    }
}

/// Rule: NEWS-1
#[test]
fn unknown_sender_is_gossiped() {
    let [_, foca2] = configs();
    let mut stage = Stage::new(&foca2, 4);
    assert_eq!(stage.tell(7, Message::Gossip), Ok(()));
    assert_eq!(acks(&mut stage, 1), [[Member::alive(id(7))]]);
}

/// A higher incarnation in a datagram header is gossiped as an update.
/// Rule: NEWS-1
#[test]
fn raised_incarnation_is_gossiped() {
    for config in configs() {
        let mut stage = Stage::new(&config, 4);
        let gossip = packet(id(3), id(0), Message::Gossip).incarnation(6);
        assert_eq!(stage.tell_packet(&gossip), Ok(()));
        assert_eq!(acks(&mut stage, 1), [[member(3, 6, State::Alive)]]);
    }
}

/// Redundant updates and restored records are not gossiped.
/// Rule: NEWS-1
#[test]
fn unchanged_record_is_not_gossiped() {
    for config in configs() {
        let mut stage = Stage::new(&config, 4);
        let old = [member(3, 0, State::Alive)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &old), Ok(()));
        stage.node.restore(stage.now, [member(8, 0, State::Alive)]);
        stage.node.restore(stage.now, [member(9, 0, State::Down)]);
        stage
            .node
            .restore(stage.now, [member(0, 3, State::Suspect)]);
        assert_eq!(acks(&mut stage, 1), [[]]);
    }
}

/// A newer update about a member replaces the queued update and resets its transmit count.
/// Rule: NEWS-1
#[test]
fn later_update_replaces_earlier_one() {
    for config in configs() {
        let mut stage = Stage::new(&config, 4);
        let (early, late) = (member(7, 0, State::Alive), member(7, 0, State::Suspect));
        stage.node.merge(stage.now, [early]);
        assert_eq!(acks(&mut stage, 2), [[early], [early]]);
        stage.node.merge(stage.now, [late]);
        assert_eq!(acks(&mut stage, 3), [[late], [late], [late]]);
        let renewed = Member::alive(life(7, 1));
        stage.node.merge(stage.now, [renewed]);
        assert_eq!(acks(&mut stage, 3), [[renewed], [renewed], [renewed]]);
        assert_eq!(acks(&mut stage, 1), [[]]);
    }
}

/// Updates are sent in order of transmit count, then age.
/// Rule: NEWS-3
#[test]
fn least_sent_update_goes_first() {
    for config in configs() {
        let mut stage = Stage::new(&config, 4);
        stage.node.merge(stage.now, [Member::alive(id(11))]);
        ack(&mut stage);
        stage
            .node
            .merge(stage.now, [Member::alive(id(12)), Member::alive(id(13))]);
        let order = |packet: Packet<Id>| -> Vec<u16> {
            packet.members.iter().map(|news| name(&news.id)).collect()
        };
        assert_eq!(order(ack(&mut stage)), [12, 13, 11]);
        assert_eq!(order(ack(&mut stage)), [12, 13, 11]);
        assert_eq!(order(ack(&mut stage)), [12, 13]);
        assert_eq!(order(ack(&mut stage)), [0_u16; 0]);
    }
}

/// Updates fill each datagram, and the remainder goes into later datagrams.
/// Rule: NEWS-3
#[test]
fn updates_fill_the_datagram() {
    for config in configs() {
        let bytes_max = 120;
        let config = config.with(|it| it.datagram_bytes_max = bytes_max);
        let mut stage = Stage::new(&config.expect("valid"), 4).acquainted();
        let wire = stage.wire();
        let everybody = || (20..80).map(|n| Member::alive(id(n)));
        stage.node.merge(stage.now, everybody());
        let member_bytes = {
            let one = packet(id(1), id(0), Message::Gossip).members([Member::alive(id(20))]);
            let two = one.clone().members([Member::alive(id(21))]);
            two.bytes(wire).len() - one.bytes(wire).len()
        };
        let mut told = vec![0; 80];
        for _ in 0..200 {
            let said = ack(&mut stage);
            let bytes = said.bytes(wire).len();
            let left: usize = told[20..].iter().map(|times| 3 - times).sum();
            if left >= 12 {
                assert!(
                    bytes <= bytes_max && bytes + member_bytes > bytes_max,
                    "{bytes}"
                );
            }
            for news in said.members {
                told[usize::from(name(&news.id))] += 1;
            }
            stage.now = stage.now + millis(100);
        }
        assert!(told[20..].iter().all(|times| *times == 3), "{told:?}");
    }
}

/// Rule: NEWS-3
#[test]
fn probe_messages_carry_updates() {
    for config in gossiping() {
        let config = config
            .with(|it| it.transmissions = 100.into())
            .expect("valid");
        let mut stage = Stage::new(&config, 4);
        let news = Member::alive(id(7));
        stage.node.merge(stage.now, [news]);
        let number = 1;
        let (origin, target) = (id(1), id(1));
        let mut said = Vec::new();
        for message in [
            Message::Ping { number },
            Message::PingReq { target, number },
            Message::IndirectPing { origin, number },
            Message::IndirectAck { target, number },
        ] {
            said.extend(stage.ask(2, message));
        }
        said.extend(stage.pass(config.probe_period * 2));
        let mut kinds = BTreeSet::new();
        for packet in said {
            assert!(packet.members.contains(&news), "{packet:?}");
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
        let mut stage = Stage::new(&credulous(&config), 4);
        let down = [member(3, 4, State::Down)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &down), Ok(()));
        let said = stage.ask(3, Message::Ping { number: 1 });
        assert_eq!(said.len(), 1);
        assert_eq!(said[0].header.message, Message::TurnUndead { echo: 0 });
        assert_eq!(said[0].members, suspicion);
        assert_eq!(acks(&mut stage, 4)[2].len(), 1, "no send was spent on it");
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
        let mut stage = Stage::new(&foca2, 4);
        assert_eq!(stage.tell(1, Message::Ping { number: 9 }), Ok(()));
        let mut out = vec![0; header_bytes + room];
        let transmit = stage.node.poll_transmit(stage.now, &mut out);
        let len = transmit.map(|it| it.len);
        assert_eq!(len, Some(header_bytes + expected_bytes), "{room}");
    }
}

/// `Wire::Native` omits a member count of zero, whereas `Wire::Foca2` writes it.
/// Rule: 2.2, 3.1
#[test]
fn native_wire_omits_zero_member_count() {
    let [native, foca2] = configs();
    for (config, saved) in [(native, true), (foca2, false)] {
        let mut stage = Stage::new(&config, 4);
        assert_eq!(stage.tell(1, Message::Ping { number: 9 }), Ok(()));
        let sent = transmits(&mut stage.node, stage.now);
        let bare = packet(id(0), id(1), Message::Ack { number: 9 }).bytes(config.wire);
        assert_eq!(sent[0].1.len() == bare.len(), saved);
    }
}

/// Rule: TASK-1
#[test]
fn gossip_goes_to_random_active_members() {
    for config in gossiping() {
        let config = config
            .with(|it| it.transmissions = 60.into())
            .expect("valid");
        let mut stage = Stage::new(&config, 9);
        stage.node.merge(stage.now, [member(9, 0, State::Down)]);
        let said = stage.pass_in_peace(seconds(4));
        let gossip = receivers(&said, |message| *message == Message::Gossip);
        assert!(
            (20..=42).contains(&gossip.len()),
            "{} in 20 rounds",
            gossip.len()
        );
        let distinct: BTreeSet<_> = gossip.into_iter().collect();
        assert_eq!(distinct, (1..=8).collect());
    }
}

/// Rule: TASK-1
#[test]
fn gossip_pauses_without_updates() {
    for config in gossiping() {
        let mut stage = Stage::new(&config, 9);
        let is_gossip = |message: &Message<Id>| *message == Message::Gossip;
        let said = stage.pass_in_peace(seconds(5));
        assert!(receivers(&said, is_gossip).is_empty());
        stage.node.merge(stage.now, [Member::alive(id(30))]);
        let said = stage.pass_in_peace(millis(400));
        assert!(!receivers(&said, is_gossip).is_empty());
    }
}

/// Runs the node for `during` seconds, acking probes, and returns the times of its gossip rounds.
fn rounds(stage: &mut Stage, during: u64) -> Vec<Instant> {
    let (end, mut rounds) = (stage.now + seconds(during), vec![]);
    while let Some((at, timer)) = stage.node.next_timer().filter(|(at, _)| *at <= end) {
        if timer == Timer::Gossip {
            rounds.push(at);
        }
        stage.next().iter().for_each(|ping| stage.answer(ping));
    }
    rounds
}

/// The gossip timer stops while there are no updates, and resumes on its original schedule.
/// Rule: TASK-1
#[test]
fn gossip_rounds_keep_their_phase() {
    for config in gossiping() {
        let mut stage = Stage::new(&config, 9);
        let step_us = stage.node.pace().gossip.expect("gossip").as_micros() as u64;
        let first = rounds(&mut stage, 5);
        // A round that finds no update stops the timer.
        assert_eq!(first.len(), 1);
        for news in 0..20 {
            stage
                .node
                .merge(stage.now, [member(30, news, State::Alive)]);
            let merged = stage.now;
            let rounds = rounds(&mut stage, 5);
            let wait = rounds[0].duration_since(merged).as_micros() as u64;
            assert!((1..=step_us).contains(&wait), "{wait}");
            for round in &rounds {
                let since = round.duration_since(first[0]).as_micros() as u64;
                assert_eq!(since % step_us, 0);
            }
            let busy = rounds.len() as u8;
            assert!(
                (2..=stage.node.pace().transmissions + 1).contains(&busy),
                "{busy}"
            );
            stage.pass_in_peace(Duration::from_micros(7_919));
        }
    }
}

/// A refutation is sent immediately to `indirect_probes` distinct peers.
/// Rule: NEWS-4
#[test]
fn refutation_is_gossiped_at_once() {
    for config in configs() {
        let mut stage = Stage::new(&config, 9);
        let suspicion = [member(0, 0, State::Suspect)];
        assert_eq!(stage.tell_with(1, Message::Broadcast, &[]), Ok(()));
        assert_eq!(stage.said(), []);
        assert_eq!(stage.tell_with(1, Message::Gossip, &suspicion), Ok(()));
        let said = stage.said();
        let to: BTreeSet<_> = receivers(&said, |it| *it == Message::Gossip)
            .into_iter()
            .collect();
        assert_eq!((said.len(), to.len()), (3, 3));
        assert!(said.iter().all(|packet| packet.header.incarnation == 1));
    }
}

/// A tombstone expires `forget_after` after the member was first known to be down.
/// Rule: PRE-12
#[test]
fn dead_members_are_forgotten_in_time() {
    for config in configs() {
        let config = credulous(&config);
        let config = config.with(|it| it.forget_after = Some(seconds(60)));
        let mut stage = Stage::new(&config.expect("valid"), 4);
        // One member was active, the other unknown.
        let down = [member(4, 0, State::Down), member(7, 0, State::Down)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &down), Ok(()));
        assert_eq!(stage.events(), [Event::MemberDown(id(4))]);
        stage.pass_in_peace(seconds(30));
        // Neither a duplicate nor a `Down` at a higher incarnation extends the tombstone.
        assert_eq!(stage.tell_with(1, Message::Gossip, &down), Ok(()));
        let again = [member(4, 1, State::Down), member(7, 1, State::Down)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &again), Ok(()));
        stage.pass_in_peace(seconds(30) - Duration::from_micros(1));
        assert_eq!(stage.state(4), Some(State::Down));
        assert_eq!(stage.state(7), Some(State::Down));
        stage.pass_in_peace(Duration::from_micros(1));
        assert_eq!((stage.state(4), stage.state(7)), (None, None));
        assert_eq!(stage.node.members().len(), 3, "the others stay");
        assert_eq!(stage.events(), [], "it is no event");
    }
}

/// Rule: PRE-12
#[test]
fn without_forget_after_dead_are_kept() {
    for config in configs() {
        let config = config.with(|it| it.forget_after = None).expect("valid");
        let mut stage = Stage::new(&config, 4);
        let down = [member(4, 0, State::Down)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &down), Ok(()));
        stage.pass_in_peace(seconds(100_000));
        assert_eq!(stage.state(4), Some(State::Down));
    }
}
