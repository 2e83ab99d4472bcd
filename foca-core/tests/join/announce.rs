//! The join handshake, admission of new members and destination checks.

use crate::support;

use foca_core::{
    AnnounceError, Config, Event, Instant, Member, Message, Reject, State, Status, Wire,
};
use support::wire::{Packet, exchange, packet, receive, sent};
use support::{Id, addr, both_wires, drain_events, id, id_gen, member, node, node_with_members};

use State::{Alive, Down};

const NOW: Instant = Instant::ZERO;

/// Returns one message of each type except anti-entropy, naming an unknown third party where
/// needed.
fn every_kind() -> [Message<Id>; 13] {
    let target = id(77);
    let origin = id(77);
    let number = 5;
    [
        Message::Ping { number },
        Message::Ack { number },
        Message::PingReq { target, number },
        Message::IndirectPing { origin, number },
        Message::IndirectAck { target, number },
        Message::ForwardedAck { origin, number },
        Message::Nack { origin, number },
        Message::Announce { nonce: 0, proof: 0 },
        Message::Feed { echo: 0 },
        Message::Gossip,
        Message::Broadcast,
        Message::TurnUndead { echo: 0 },
        Message::Challenge { echo: 0, cookie: 0 },
    ]
}

fn kinds_of(wire: Wire) -> impl Iterator<Item = Message<Id>> {
    let native_only =
        |message: &Message<Id>| matches!(message, Message::Challenge { .. } | Message::Nack { .. });
    let supported = move |message: &Message<Id>| wire == Wire::Native || !native_only(message);
    every_kind().into_iter().filter(supported)
}

/// An `Announce` carries no updates and does not change the sender's member table.
/// Rule: JOIN-1
#[test]
fn announce_is_header_only() {
    for config in both_wires() {
        let wire = config.wire;
        let mut node = node(id(0), config, 1);
        node.merge(NOW, [member(5, 0, Down)]);
        assert_eq!(node.announce(NOW, &addr(9)), Ok(()));
        let sent = sent(&mut node, NOW);
        let [(to, announce)] = &sent[..] else {
            panic!("{sent:?}");
        };
        assert_eq!(to, &addr(9));
        let Message::Announce { nonce, proof: 0 } = announce.header.message else {
            panic!("{announce:?}");
        };
        assert_eq!(nonce != 0, wire == Wire::Native);
        let bare = packet(id(0), id(9), announce.header.message.clone());
        assert_eq!(*announce, bare);
        assert_eq!(node.member(&addr(9)), None);
        assert_eq!(
            (node.status(), drain_events(&mut node)),
            (Status::Alone, vec![])
        );

        node.restore(NOW, [member(1, 0, Alive)]);
        let ping = packet(id(1), id(0), Message::Ping { number: 1 });
        let updates = (0..20)
            .filter(|_| !exchange(&mut node, NOW, &ping)[0].1.members.is_empty())
            .count();
        assert_eq!(
            updates,
            usize::from(node.pace().transmissions),
            "no transmission should be used up"
        );
    }
}

/// A native join verifies both addresses: `Announce`, `Challenge`, `Announce` with the token,
/// `Feed`.
/// Rule: JOIN-4
#[test]
fn native_join_takes_two_round_trips() {
    let mut seed = node_with_members(Config::simple(), [member(5, 0, Alive)]);
    let mut joiner = node(id(9), Config::simple(), 2);
    assert_eq!(joiner.announce(NOW, &addr(0)), Ok(()));
    let announce = sent(&mut joiner, NOW).remove(0).1;
    let Message::Announce { nonce, proof: 0 } = announce.header.message else {
        panic!("{announce:?}");
    };

    let challenge = exchange(&mut seed, NOW, &announce).remove(0).1;
    let Message::Challenge { echo, cookie } = challenge.header.message else {
        panic!("{challenge:?}");
    };
    assert_eq!(echo, nonce);
    assert_ne!(cookie, 0);
    assert_eq!(seed.member(&addr(9)), None, "unverified sender was added");
    assert_eq!(drain_events(&mut seed), []);

    let proof = exchange(&mut joiner, NOW, &challenge).remove(0).1;
    assert_eq!(
        proof.header.message,
        Message::Announce {
            nonce,
            proof: cookie
        }
    );
    assert_eq!(
        drain_events(&mut joiner),
        [Event::MemberUp(id(0)), Event::Joined]
    );

    let responses = exchange(&mut seed, NOW, &proof);
    assert_eq!(drain_events(&mut seed), [Event::MemberUp(id(9))]);
    let feed = &responses[0].1;
    assert_eq!(feed.header.message, Message::Feed { echo: nonce });
    assert_eq!(feed.members, [member(5, 0, Alive)]);

    assert_eq!(receive(&mut joiner, NOW, feed), Ok(()));
    assert_eq!(drain_events(&mut joiner), [Event::MemberUp(id(5))]);
}

/// Rule: JOIN-3
#[test]
fn foca2_join_takes_one_round_trip() {
    let config = Config::simple().foca2();
    let mut seed = node_with_members(config.clone(), [member(5, 0, Alive)]);
    let mut joiner = node(id(9), config, 2);
    assert_eq!(joiner.announce(NOW, &addr(0)), Ok(()));
    let announce = sent(&mut joiner, NOW).remove(0).1;
    let feed = exchange(&mut seed, NOW, &announce).remove(0).1;
    assert_eq!(drain_events(&mut seed), [Event::MemberUp(id(9))]);
    assert_eq!(feed.header.message, Message::Feed { echo: 0 });
    assert_eq!(receive(&mut joiner, NOW, &feed), Ok(()));
    let expected = [
        Event::MemberUp(id(0)),
        Event::MemberUp(id(5)),
        Event::Joined,
    ];
    assert_eq!(drain_events(&mut joiner), expected);
}

/// Rule: JOIN-3
#[test]
fn foca2_adds_unknown_sender() {
    for message in kinds_of(Wire::Foca2) {
        let mut node = node_with_members(Config::simple().foca2(), [member(5, 0, Alive)]);
        let unverified = packet(id(9), id(0), message.clone()).incarnation(3);
        assert_eq!(receive(&mut node, NOW, &unverified), Ok(()));
        assert_eq!(
            node.member(&addr(9)),
            Some(&member(9, 3, Alive)),
            "{message:?}"
        );
    }
}

/// Rule: ADDR-1
#[test]
fn native_ignores_unknown_sender() {
    for message in kinds_of(Wire::Native) {
        let mut node = node_with_members(Config::simple(), [member(5, 0, Alive)]);
        let mut unverified = packet(id(9), id(0), message.clone());
        let carries_updates = !matches!(
            message,
            Message::Announce { .. } | Message::Challenge { .. } | Message::Broadcast
        );
        if carries_updates {
            unverified = unverified.members([member(5, 0, Down), member(6, 0, Alive)]);
        }
        assert_eq!(receive(&mut node, NOW, &unverified), Ok(()));
        assert_eq!(
            node.all_members().collect::<Vec<_>>(),
            [&member(5, 0, Alive)],
            "{message:?}"
        );
        assert_eq!(drain_events(&mut node), []);
    }
}

/// Rule: JOIN-2
#[test]
fn announce_matches_any_generation() {
    for config in both_wires() {
        for dst in [id(0), id_gen(0, 5), id_gen(0, 9)] {
            let mut node = node(id_gen(0, 5), config.clone(), 1);
            let announce = packet(id(9), dst, Message::Announce { nonce: 0, proof: 0 });
            let responses = exchange(&mut node, NOW, &announce);
            assert!(!responses.is_empty());
            for (to, response) in responses {
                assert_eq!((to, response.header.src), (addr(9), id_gen(0, 5)));
            }
        }
    }
}

/// Rule: JOIN-2
#[test]
fn other_messages_match_one_identity() {
    for config in both_wires() {
        for message in kinds_of(config.wire) {
            let announce = matches!(message, Message::Announce { .. });
            let ping = matches!(message, Message::Ping { .. });
            for dst in [id_gen(0, 4), id_gen(0, 6), id(3)] {
                if (announce && dst != id(3)) || (ping && dst == id_gen(0, 4)) {
                    continue;
                }
                let mut node = node(id_gen(0, 5), config.clone(), 1);
                let result = receive(&mut node, NOW, &packet(id(9), dst, message.clone()));
                assert_eq!(result, Err(Reject::NotForMe), "{message:?} for {dst:?}");
                assert_eq!(node.all_members().count(), 0);
                assert_eq!(sent(&mut node, NOW), []);
            }
        }
    }
}

/// A `Ping` to an earlier generation is answered with an `Announce` of the current identity.
/// Rule: JOIN-8
#[test]
fn ping_to_old_generation_gets_announce() {
    for config in both_wires() {
        let mut node = node(id_gen(0, 5), config, 1);
        node.restore(NOW, [member(1, 0, Alive), member(2, 0, Down)]);
        drain_events(&mut node);
        for n in [1, 2, 9] {
            let ping = packet(id(n), id_gen(0, 4), Message::Ping { number: 5 })
                .incarnation(7)
                .members([member(4, 0, Alive)]);
            let responses = exchange(&mut node, NOW, &ping);
            assert_eq!(responses.len(), 1, "{n}");
            for (to, response) in responses {
                assert_eq!((to, response.header.src), (addr(n), id_gen(0, 5)));
                assert!(matches!(response.header.message, Message::Announce { .. }));
            }
        }
        let known = node.all_members().map(|member| member.incarnation);
        assert_eq!(
            known.collect::<Vec<_>>(),
            [0, 0],
            "ping should not change the member table"
        );
        assert_eq!(drain_events(&mut node), []);
    }
}

/// A datagram for another node is rejected before its body is decoded.
/// Rule: RCV-4
#[test]
fn foreign_datagram_is_not_decoded() {
    for config in both_wires() {
        let wire = config.wire;
        let mut node = node(id(0), config, 1);
        let mut payload = packet(id(9), id(3), Message::Gossip).payload(wire);
        payload.extend([0xff; 7]);
        let datagram = match wire {
            Wire::Native => support::wire::sealed(&payload),
            Wire::Foca2 => payload,
        };
        let result = node.handle_datagram(NOW, &datagram);
        assert_eq!(result, Err(Reject::NotForMe));
    }
}

/// Rule: OWN-5
#[test]
fn node_does_not_join_itself() {
    for config in both_wires() {
        let mut node = node(id_gen(0, 5), config, 1);
        assert_eq!(node.announce(NOW, &addr(0)), Err(AnnounceError::Myself));
        for native_only in [id_gen(0, 5), id_gen(0, 2)] {
            for dst in [id_gen(0, 5), id(3)] {
                let announce = Message::Announce { nonce: 0, proof: 0 };
                let result = receive(&mut node, NOW, &packet(native_only, dst, announce));
                assert_eq!(
                    result,
                    Err(Reject::FromMyself),
                    "source should be checked before {dst:?}"
                );
            }
        }
    }
}

/// A node at `members_max` rejects new members but keeps responding to known members.
/// Rule: JOIN-7
#[test]
fn members_max_rejects_new_members() {
    for config in both_wires() {
        let config = config.with(|settings| settings.members_max = 2);
        let known = [member(1, 0, Alive), member(2, 0, Down)];
        let mut node = node_with_members(config.expect("valid config"), known);
        node.merge(NOW, [member(3, 0, Alive)]);
        let updates = Packet::members(
            packet(id(1), id(0), Message::Gossip),
            (4..9).map(|n| Member::alive(id(n))),
        );
        assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
        if node.config().wire == Wire::Foca2 {
            let unverified = packet(id(9), id(0), Message::Ping { number: 1 });
            let sent = exchange(&mut node, NOW, &unverified);
            let response = packet(id(0), id(9), Message::Ack { number: 1 });
            assert_eq!(
                sent,
                [(addr(9), response)],
                "ping should be acked without admitting its sender"
            );
        }
        assert_eq!(node.all_members().count(), 2);
        assert!(node.stats().members_refused >= 6);
        node.merge(NOW, [Member::alive(id_gen(2, 1))]);
        assert_eq!(
            node.members().len(),
            2,
            "later generation should reuse its slot"
        );
        let ping = packet(id(1), id(0), Message::Ping { number: 1 });
        assert_eq!(exchange(&mut node, NOW, &ping).len(), 1);
    }
}

/// Rule: PROBE-3
#[test]
fn full_node_still_acks_probes() {
    for config in both_wires() {
        let config = config
            .with(|settings| settings.members_max = 1)
            .expect("valid config");
        let wire = config.wire;
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        let probes = [
            (Message::Ping { number: 9 }, Message::Ack { number: 9 }),
            (
                Message::IndirectPing {
                    origin: id(1),
                    number: 8,
                },
                Message::IndirectAck {
                    target: id(1),
                    number: 8,
                },
            ),
        ];
        for (probe, response) in probes {
            let sent = exchange(&mut node, NOW, &packet(id(5), id(0), probe));
            assert_eq!(sent[0], (addr(5), packet(id(0), id(5), response)));
            // `Wire::Native` also sends a `Challenge`.
            assert_eq!(sent.len(), if wire == Wire::Native { 2 } else { 1 });
        }
        let gossip = packet(id(5), id(0), Message::Gossip);
        let sent = exchange(&mut node, NOW, &gossip.members([Member::alive(id(6))]));
        assert_eq!(sent.len(), usize::from(wire == Wire::Native));
        assert_eq!(node.all_members().count(), 1);
    }
}

/// Rule: JOIN-7
#[test]
fn full_node_lists_its_members_for_a_verified_newcomer() {
    let config = Config::lan().with(|settings| settings.members_max = 10);
    let known = (1..=10).map(|n| member(n, 0, Alive));
    let mut node = node_with_members(config.expect("valid config"), known);
    let mut announce = |proof| {
        let request = packet(id(50), id(0), Message::Announce { nonce: 7, proof });
        let mut sent = exchange(&mut node, NOW, &request);
        assert_eq!(sent.len(), 1);
        sent.remove(0).1
    };

    let Message::Challenge { cookie, .. } = announce(0).header.message else {
        panic!("an unverified newcomer should be challenged");
    };
    let feed = announce(cookie);
    assert_eq!(feed.header.message, Message::Feed { echo: 7 });
    assert_eq!(feed.members.len(), 3);
    assert_eq!(node.member(&addr(50)), None);
}

/// A full node keeps no record of the sender, in which it could count its replies.
/// Rule: JOIN-7, RCV-12
#[test]
fn list_of_a_full_node_is_at_most_three_times_the_request() {
    let config = Config::lan().with(|settings| settings.members_max = 100);
    let known = (1..=100).map(|n| member(n, 0, Alive));
    let mut node = node_with_members(config.expect("valid config"), known);
    let announce = |nonce, proof| packet(id(500), id(0), Message::Announce { nonce, proof });
    let challenge = exchange(&mut node, NOW, &announce(7, 0)).remove(0).1;
    let Message::Challenge { cookie, .. } = challenge.header.message else {
        panic!("an unverified newcomer should be challenged");
    };

    // Without a nonce, the sender seems unable to fetch the rest by anti-entropy.
    for request in [announce(7, cookie), announce(0, cookie)] {
        let feed = exchange(&mut node, NOW, &request).remove(0).1;
        assert!(feed.members.len() >= 3, "{feed:?}");
        let [request, feed] = [request, feed].map(|it| it.bytes(Wire::Native).len());
        assert!(feed <= 3 * request, "{feed} bytes for {request}");
    }
}

/// `Wire::Foca2` does not verify the sender, so a list would amplify a forged request.
/// Rule: JOIN-7
#[test]
fn full_node_lists_nothing_on_the_foca2_wire() {
    let config = Config::lan()
        .foca2()
        .with(|settings| settings.members_max = 1);
    let mut node = node_with_members(config.expect("valid config"), [member(1, 0, Alive)]);
    let request = packet(id(50), id(0), Message::Announce { nonce: 0, proof: 0 });
    assert_eq!(exchange(&mut node, NOW, &request), []);
}
