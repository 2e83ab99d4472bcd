//! Effects of an accepted datagram: the sender's record, updates, broadcasts and the reply.

use crate::support;

use foca_core::{Config, Event, Instant, Member, Message, Rules, State, Wire};
use support::wire::{Packet, exchange, packet, receive, sent};
use support::{
    Id, Policy, addr, both_wires, drain_events, id, id_gen, member, node, node_with,
    node_with_members, seconds,
};

use State::{Alive, Down, Suspect};

const NOW: Instant = Instant::ZERO;

fn gossip(from: Id, updates: impl IntoIterator<Item = Member<Id>>) -> Packet<Id> {
    packet(from, id(0), Message::Gossip).members(updates)
}

/// Rule: RCV-7
#[test]
fn header_is_applied_before_updates() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 0, Suspect)]);
        let updates = gossip(id(1), [member(1, 7, Suspect), member(2, 0, Alive)]).incarnation(7);
        assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
        assert_eq!(node.member(&addr(1)), Some(&member(1, 7, Suspect)));
        let expected = [
            Event::MemberRefuted(id(1)),
            Event::MemberSuspect(id(1)),
            Event::MemberUp(id(2)),
        ];
        assert_eq!(drain_events(&mut node), expected);
    }
}

/// Rule: RCV-7
#[test]
fn lower_header_incarnation_is_ignored() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 5, Alive)]);
        let updates = gossip(id(1), []).incarnation(4);
        assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
        assert_eq!(node.member(&addr(1)), Some(&member(1, 5, Alive)));
        assert_eq!(drain_events(&mut node), []);
    }
}

/// A `Ping` from a down member or an earlier generation gets a `TurnUndead`, and its updates are
/// ignored.
/// Rule: RCV-9
#[test]
fn outdated_sender_gets_turn_undead() {
    for config in both_wires() {
        let known = Member {
            id: id_gen(2, 3),
            incarnation: 4,
            state: Alive,
        };
        for (from, record) in [(id(1), member(1, 5, Down)), (id_gen(2, 2), known)] {
            let mut node = node_with_members(config.clone(), [member(1, 5, Down), known]);
            let updates = [
                member(2, 9, Down),
                member(3, 0, Alive),
                member(0, 0, Suspect),
            ];
            let request = packet(from, id(0), Message::Ping { number: 1 })
                .members(updates)
                .incarnation(5);
            let sent = exchange(&mut node, NOW, &request);
            let [(to, turn_undead)] = &sent[..] else {
                panic!("{sent:?}");
            };
            assert_eq!((to, turn_undead.header.dst), (&from.addr, from));
            assert_eq!(turn_undead.header.message, Message::TurnUndead { echo: 0 });
            match config.wire {
                Wire::Native => assert_eq!(turn_undead.members, [record]),
                Wire::Foca2 => assert_eq!(turn_undead.members, [], "foca 2 peers expect no record"),
            }
            assert_eq!(node.all_members().count(), 2);
            assert_eq!((node.incarnation(), drain_events(&mut node)), (0, vec![]));
            assert_eq!(node.stats().senders_outdated, 1);
        }
    }
}

/// `TurnUndead` carries the `Down` record, because an identity that cannot renew needs its
/// incarnation to refute.
/// Rule: REF-7
#[test]
fn turn_undead_carries_incarnation() {
    for config in both_wires() {
        let mut node = node(addr(0), config, 1);
        let record = Member {
            id: addr(1),
            incarnation: 5,
            state: Down,
        };
        node.restore(NOW, [record]);
        let ping = packet(addr(1), addr(0), Message::Ping { number: 1 });
        let sent = exchange(&mut node, NOW, &ping);
        assert_eq!(sent[0].1.members, [record]);
    }
}

/// An outdated sender gets `TurnUndead` only in response to requests. That suffices, because it
/// will soon send a probe.
/// Rule: RCV-9
#[test]
fn outdated_sender_gets_no_other_reply() {
    for config in both_wires() {
        let number = 1;
        for message in [
            Message::Gossip,
            Message::Broadcast,
            Message::Ack { number },
            Message::Feed { echo: 0 },
            Message::PingReq {
                target: id(2),
                number,
            },
        ] {
            let known = [member(1, 5, Down), member(2, 0, Alive)];
            let mut node = node_with_members(config.clone(), known);
            let sent = packet(id(1), id(0), message);
            assert_eq!(exchange(&mut node, NOW, &sent), []);
            assert_eq!(node.stats().senders_outdated, 1);
        }
    }
}

/// Rule: RCV-9
#[test]
fn tell_the_down_can_be_disabled() {
    for config in both_wires() {
        let config = config.with(|settings| settings.tell_the_down = false);
        let mut node = node_with_members(config.expect("valid config"), [member(1, 5, Down)]);
        let ping = packet(id(1), id(0), Message::Ping { number: 1 }).members([member(3, 0, Alive)]);
        assert_eq!(exchange(&mut node, NOW, &ping), []);
        assert_eq!(node.all_members().count(), 1);
    }
}

/// `TurnUndead` echoes the nonce of an `Announce`, which verifies the responder's address.
/// Rule: RCV-9
#[test]
fn turn_undead_echoes_nonce_of_announce() {
    let mut node = node_with_members(Config::simple(), [member(1, 5, Down)]);
    let announce = packet(id(1), id(0), Message::Announce { nonce: 9, proof: 0 });
    let sent = exchange(&mut node, NOW, &announce);
    assert_eq!(sent[0].1.header.message, Message::TurnUndead { echo: 9 });
}

/// If two nodes consider each other down, the recipient of a `TurnUndead` refutes first and
/// announces its new record.
/// Rule: RCV-10
#[test]
fn turn_undead_of_down_member_counts() {
    for (rules, local) in [(Rules::Foca2, id_gen(0, 1)), (Rules::Native, id(0))] {
        let config = match rules {
            Rules::Foca2 => Config::simple().foca2(),
            Rules::Native => Config::simple(),
        };
        let record = (rules == Rules::Native).then_some(member(0, 0, Down));
        let mut node = node_with_members(config, [member(1, 5, Down), member(2, 0, Alive)]);
        let turn_undead = packet(id(1), id(0), Message::TurnUndead { echo: 0 });
        let sent = exchange(&mut node, NOW, &turn_undead.members(record));
        assert_eq!(node.identity(), &local);
        assert_eq!(node.incarnation(), u32::from(rules == Rules::Native));
        assert_eq!(node.member(&addr(1)), Some(&member(1, 5, Down)));
        let back = sent
            .iter()
            .find(|(_, packet)| matches!(packet.header.message, Message::Announce { .. }));
        let (to, back) = back.expect("new identity is announced");
        assert_eq!((to, back.header.src), (&addr(1), local));
        let ping = packet(id(1), local, Message::Ping { number: 1 });
        let records = exchange(&mut node, NOW, &ping);
        assert_eq!(records[0].1.header.message, Message::TurnUndead { echo: 0 });
    }
}

/// Rule: RCV-11
#[test]
fn turn_undead_about_others_is_ignored() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 0, Alive), member(2, 0, Alive)]);
        let turn_undead = packet(id(1), id(0), Message::TurnUndead { echo: 0 })
            .members([member(2, 0, Down), member(3, 0, Alive)]);
        assert_eq!(receive(&mut node, NOW, &turn_undead), Ok(()));
        assert_eq!(node.member(&addr(2)), Some(&member(2, 0, Alive)));
        assert_eq!(node.member(&addr(3)), None);
    }
}

/// Rule: RCV-8
#[test]
fn ack_carries_updates_from_ping() {
    for config in both_wires() {
        let mut node = node_with(id(0), config, Policy::versions(), 1);
        node.restore(NOW, [member(1, 0, Alive)]);
        let ping = packet(id(1), id(0), Message::Ping { number: 4 })
            .members([member(2, 0, Alive)])
            .items(&[b"new"]);
        let sent = exchange(&mut node, NOW, &ping);
        let [(_, ack)] = &sent[..] else {
            panic!("{sent:?}");
        };
        assert_eq!(ack.header.message, Message::Ack { number: 4 });
        assert_eq!(ack.members, [member(2, 0, Alive)]);
        assert_eq!(ack.items, [b"new"]);
    }
}

/// A malformed broadcast affects neither the other broadcasts in the datagram nor the reply.
/// Rule: RCV-13
#[test]
fn malformed_broadcast_is_skipped() {
    for config in both_wires() {
        let mut node = node_with(id(0), config, Policy::versions(), 1);
        node.restore(NOW, [member(1, 0, Alive)]);
        let ping = packet(id(1), id(0), Message::Ping { number: 4 })
            .items(&[b"one", b"-", b"two", b"one"]);
        let sent = exchange(&mut node, NOW, &ping);
        assert_eq!(sent.len(), 1);
        assert_eq!(sent[0].1.items, [b"one", b"two"]);
        let received = &node.broadcasts().received;
        assert_eq!(received.len(), 4);
        assert!(received.iter().all(|(_, from)| *from == Some(id(1))));
        assert_eq!(node.stats().broadcasts_malformed, 1);
    }
}

/// Broadcasts from down members are ignored, and on `Wire::Native` so are those from unknown
/// senders.
/// Rule: RCV-9
#[test]
fn outdated_broadcasts_are_ignored() {
    for config in both_wires() {
        let foca2 = config.wire == Wire::Foca2;
        let mut node = node_with(id(0), config, Policy::versions(), 1);
        node.restore(NOW, [member(1, 0, Down)]);
        for from in [id(1), id(9)] {
            for message in [Message::Broadcast, Message::Gossip] {
                let sent = packet(from, id(0), message).items(&[b"item"]);
                assert_eq!(receive(&mut node, NOW, &sent), Ok(()));
            }
        }
        let expected = (b"item".to_vec(), Some(id(9)));
        let received = &node.broadcasts().received;
        assert!(received.iter().all(|item| *item == expected));
        assert_eq!(!received.is_empty(), foca2);
    }
}

/// A quarter of the reply budget is reserved for small replies, so a peer that used up its feeds
/// still gets acks.
/// Rule: RCV-12
#[test]
fn reply_budget_reserves_small_replies() {
    for config in both_wires() {
        for replies_max in [8, 10, 32, 6_000] {
            let config = config.with(|settings| settings.replies_max = replies_max);
            let mut node = node_with_members(config.expect("valid config"), [member(1, 0, Alive)]);
            let announce = packet(id(1), id(0), Message::Announce { nonce: 1, proof: 0 });
            let large = (0..900)
                .filter(|_| !exchange(&mut node, NOW, &announce).is_empty())
                .count();
            let ping = packet(id(1), id(0), Message::Ping { number: 1 });
            let small = (0..6_000)
                .filter(|_| !exchange(&mut node, NOW, &ping).is_empty())
                .count();
            assert!(large > 0, "{replies_max}");
            assert_eq!(large * 8 + small, usize::from(replies_max));
            assert!(small >= usize::from(replies_max / 4) || replies_max < 11);
        }
    }
}

/// Rule: RCV-12
#[test]
fn replies_are_bounded_per_probe_period() {
    for config in both_wires() {
        let replies_max = usize::from(config.replies_max);
        let big = replies_max * 3 / 4 / 8;
        for (request, expected) in [
            (Message::Ping { number: 1 }, replies_max),
            (
                Message::IndirectPing {
                    origin: id(2),
                    number: 1,
                },
                replies_max,
            ),
            (
                Message::PingReq {
                    target: id(2),
                    number: 1,
                },
                replies_max,
            ),
            (
                Message::IndirectAck {
                    target: id(2),
                    number: 1,
                },
                replies_max,
            ),
            (Message::Announce { nonce: 0, proof: 0 }, big),
        ] {
            let mut node =
                node_with_members(config.clone(), [member(1, 0, Alive), member(2, 0, Alive)]);
            // A `Feed` and its accompanying `Ping` count as one reply.
            let mut replies = |from, now| -> usize {
                let request = packet(from, id(0), request.clone());
                (0..200)
                    .map(|_| exchange(&mut node, now, &request).len().min(1))
                    .sum()
            };
            assert_eq!(replies(id(1), NOW), expected, "{request:?}");
            if !matches!(request.third_party(), Some(party) if *party == id(2)) {
                assert_eq!(replies(id(2), NOW), expected, "limit should be per peer");
            }
            let later = NOW + config.probe_period;
            assert_eq!(
                replies(id(1), later),
                expected,
                "limit should reset after a probe period"
            );
            assert!(node.stats().replies_limited >= 2 * (200 - expected) as u64);
        }
    }
}

/// Replies to down and suspect senders are rate limited, even if they keep declaring the local node
/// down.
/// Rule: REF-10, RCV-12
#[test]
fn outdated_sender_replies_are_bounded() {
    for config in both_wires() {
        let known = [
            member(1, 9, Down),
            member(2, 0, Alive),
            member(3, 0, Suspect),
        ];
        let config = config.with(|settings| settings.suspicion = seconds(600).into());
        let mut node = node_with_members(config.expect("valid config"), known);
        for (from, message) in [
            (1, Message::Gossip),
            (1, Message::TurnUndead { echo: 0 }),
            (2, Message::TurnUndead { echo: 0 }),
            (3, Message::Gossip),
        ] {
            let mut replies = 0;
            for _ in 0..200 {
                let local = *node.identity();
                let record = Member {
                    id: local,
                    incarnation: node.incarnation(),
                    state: Down,
                };
                let turn_undead = matches!(message, Message::TurnUndead { .. });
                let packets =
                    packet(id(from), local, message.clone()).members(turn_undead.then_some(record));
                assert_eq!(receive(&mut node, NOW, &packets), Ok(()));
                replies += sent(&mut node, NOW).len();
            }
            assert!(replies <= 4 + 12, "{from} {message:?}: {replies}");
        }
    }
}
