//! Validation of incoming datagrams, and the reasons for rejecting them.

use crate::support;

use foca_core::{Accept, Config, Instant, Message, Reject, State, Wire};
use support::wire::{Packet, packet, receive, sealed, sent};
use support::{
    Id, Node, Policy, both_wires, drain_events, id, member, node_with, node_with_members,
};

use State::{Alive, Down, Suspect};

const NOW: Instant = Instant::ZERO;

fn datagram(wire: Wire, payload: &[u8]) -> Vec<u8> {
    match wire {
        Wire::Native => sealed(payload),
        Wire::Foca2 => payload.to_vec(),
    }
}

/// Delivers `payload` to a new node with one peer, asserting that a rejection changes only its
/// counter.
fn validate(config: &Config, payload: &[u8]) -> Result<(), Reject> {
    let mut node = node_with(id(0), config.clone(), Policy::everything(), 1);
    node.restore(NOW, [member(1, 0, Alive)]);
    drain_events(&mut node);
    let before = (node.stats(), node.next_timer());
    let result = node.handle_datagram(NOW, &datagram(config.wire, payload));
    if let Err(reject) = result {
        let after = node.stats();
        assert_eq!(after.datagrams_rejected.of(reject), 1);
        assert_eq!(after.datagrams_rejected.total(), 1);
        let mut rest = after;
        rest.datagrams_rejected = before.0.datagrams_rejected;
        assert_eq!((rest, node.next_timer()), before);
        assert_eq!(
            node.all_members().collect::<Vec<_>>(),
            [&member(1, 0, Alive)]
        );
        assert_eq!(
            (drain_events(&mut node), sent(&mut node, NOW)),
            (vec![], vec![])
        );
    }
    result
}

/// Rule: RCV-1
#[test]
fn oversized_datagram_is_rejected() {
    for config in both_wires() {
        let ping = packet(id(1), id(0), Message::Ping { number: 1 }).items(&[&[7; 200]]);
        let length = ping.bytes(config.wire).len();
        for (datagram_bytes_max, expected) in [(length, Ok(())), (length - 1, Err(Reject::TooLong))]
        {
            let config = config
                .with(|settings| settings.datagram_bytes_max = datagram_bytes_max)
                .expect("valid config");
            assert_eq!(validate(&config, &ping.payload(config.wire)), expected);
        }
    }
}

/// A truncated datagram is accepted only if it ends on a section boundary.
/// Rule: RCV-2, RCV-6
#[test]
fn truncated_datagram_is_rejected() {
    let target = id(77);
    let origin = id(77);
    let number = 5;
    for config in both_wires() {
        let wire = config.wire;
        for message in [
            Message::Ping { number },
            Message::PingReq { target, number },
            Message::ForwardedAck { origin, number },
            Message::Feed { echo: 0 },
            Message::Gossip,
            Message::Broadcast,
        ] {
            let header = packet(id(1), id(0), message);
            let mut whole = vec![header.payload(wire).len()];
            let mut full = header;
            if full.header.message != Message::Broadcast {
                full = full.members([member(2, 300, Alive), member(3, 0, Down)]);
                whole.push(full.payload(wire).len());
            }
            for item in [&b"item"[..], b"x"] {
                full = full.items(&[item]);
                whole.push(full.payload(wire).len());
            }
            let payload = full.payload(wire);
            for length in 0..=payload.len() {
                let expected = if whole.contains(&length) {
                    Ok(())
                } else {
                    Err(Reject::Undecodable)
                };
                let result = validate(&config, &payload[..length]);
                assert_eq!(result, expected, "{:?} at {length}", full.header.message);
            }
        }
    }
}

/// Rule: RCV-6
#[test]
fn trailing_bytes_are_rejected() {
    let rejected = Err(Reject::Undecodable);
    for config in both_wires() {
        let wire = config.wire;
        let payload = |message, tail: &[u8]| {
            let mut payload = packet(id(1), id(0), message).payload(wire);
            payload.extend(tail);
            payload
        };
        let count_and_items: [(&[u8], _); 11] = [
            (b"", Ok(())),
            (b"\0\0", Ok(())),
            (b"\0\0\0\x01x", Ok(())),
            (b"\0\0\0\x05hello\0\x02AB", Ok(())),
            (b"\0", rejected),
            (b"\0\x01", rejected),
            (b"\0\0\0", rejected),
            (b"\0\0\0\0", rejected),
            (b"\0\0\0\x02x", rejected),
            (b"\0\0\0\x01x\0", rejected),
            (b"\0\0\0\x01x\0\0", rejected),
        ];
        for (tail, expected) in count_and_items {
            for message in [Message::Gossip, Message::Ack { number: 1 }] {
                assert_eq!(
                    validate(&config, &payload(message, tail)),
                    expected,
                    "{tail:?}"
                );
            }
        }
        let items_alone: [(&[u8], _); 6] = [
            (b"", Ok(())),
            (b"\0\x01x", Ok(())),
            (b"\0\0", rejected),
            (b"\0\0\0\x01x", rejected),
            (b"\0\x02x", rejected),
            (b"\0\x01x\0", rejected),
        ];
        for (tail, expected) in items_alone {
            let result = validate(&config, &payload(Message::Broadcast, tail));
            assert_eq!(result, expected, "{tail:?}");
        }
        for tail in [&b"\0"[..], b"\0\0", b"\0\0\0\x01x"] {
            let announce = Message::Announce { nonce: 0, proof: 0 };
            assert_eq!(validate(&config, &payload(announce, tail)), rejected);
        }
        let turn_undead = Message::TurnUndead { echo: 0 };
        assert_eq!(
            validate(&config, &payload(turn_undead.clone(), b"\0\0")),
            Ok(())
        );
        assert_eq!(
            validate(&config, &payload(turn_undead, b"\0\0\0\x01x")),
            rejected
        );
    }
}

/// Overlong varints and nonzero reserved bits are rejected.
/// Rule: 2.2, RCV-2
#[test]
fn non_canonical_values_are_rejected() {
    let config = Config::simple();
    let good = packet(id(1), id(0), Message::Gossip)
        .incarnation(5)
        .members([member(2, 1, Alive)])
        .payload(Wire::Native);
    assert_eq!(validate(&config, &good), Ok(()));
    // One byte for the address family, four for the IP, two for the port and one for the
    // generation.
    let identity_bytes = 8;
    let incarnation_at = 1 + identity_bytes;
    let state_at = incarnation_at + 1 + identity_bytes + 2;
    let replaced = |at: usize, by: &[u8]| {
        let mut bytes = good[..at].to_vec();
        bytes.extend(by);
        bytes.extend(&good[at + 1..]);
        validate(&config, &bytes)
    };
    assert_eq!(replaced(incarnation_at, &[6]), Ok(()));
    assert_eq!(replaced(state_at, &[3]), Ok(()));
    let rejected = Err(Reject::Undecodable);
    for kind in 15..=255 {
        assert_eq!(replaced(0, &[kind]), rejected);
    }
    for state in 4..=255 {
        // Only a suspect has a tag.
        let suspect = state & 3 == Suspect as u8;
        let expected = if suspect { Ok(()) } else { rejected };
        assert_eq!(replaced(state_at, &[state]), expected, "{state}");
    }
    for overlong in [&[0x85, 0][..], &[0x85, 0x80, 0]] {
        assert_eq!(replaced(incarnation_at, overlong), rejected);
    }
    let largest = [0xff, 0xff, 0xff, 0xff, 0x0f];
    assert_eq!(replaced(incarnation_at, &largest), Ok(()));
    let too_large = [0xff, 0xff, 0xff, 0xff, 0x1f];
    assert_eq!(replaced(incarnation_at, &too_large), rejected);
}

/// A datagram with several defects is rejected for the first in the documented order.
/// Rule: RCV-3, RCV-4
#[test]
fn checks_have_documented_order() {
    for config in both_wires() {
        let wire = config.wire;
        let about = |src, dst, third| {
            let message = Message::PingReq {
                target: third,
                number: 1,
            };
            let mut payload = packet(src, dst, message).payload(wire);
            payload.push(0xff);
            payload
        };
        let result = validate(&config, &about(id(0), id(9), id(0)));
        assert_eq!(result, Err(Reject::FromMyself));
        let result = validate(&config, &about(id(1), id(9), id(0)));
        assert_eq!(result, Err(Reject::NotForMe));
        let result = validate(&config, &about(id(1), id(0), id(0)));
        assert_eq!(result, Err(Reject::NamesMyself));
        let result = validate(&config, &about(id(1), id(0), id(9)));
        assert_eq!(result, Err(Reject::Undecodable));
    }
}

/// A relayed message that names any generation of the local node as its third party is rejected,
/// updates included.
/// Rule: RCV-5
#[test]
fn third_party_must_not_be_local_node() {
    for config in both_wires() {
        for third in [id(0), support::id_gen(0, 4)] {
            let target = third;
            let origin = third;
            let number = 1;
            for message in [
                Message::PingReq { target, number },
                Message::IndirectPing { origin, number },
                Message::IndirectAck { target, number },
                Message::ForwardedAck { origin, number },
                Message::Nack { origin, number },
            ] {
                if config.wire == Wire::Foca2 && matches!(message, Message::Nack { .. }) {
                    continue;
                }
                for from in [id(1), id(9)] {
                    let updates = [member(1, 0, Down)];
                    let request = packet(from, id(0), message.clone()).members(updates);
                    let result = validate(&config, &request.payload(config.wire));
                    assert_eq!(result, Err(Reject::NamesMyself));
                }
            }
        }
    }
}

/// Rule: RCV-1
#[test]
fn envelope_is_checked_before_decoding() {
    let mut node = node_with_members(Config::simple(), [member(1, 0, Alive)]);
    let good = packet(id(1), id(0), Message::Ping { number: 1 }).bytes(Wire::Native);
    let mut validate = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = good.clone();
        change(&mut bytes);
        node.handle_datagram(NOW, &bytes)
    };
    assert_eq!(validate(&|_| {}), Ok(()));
    assert_eq!(validate(&|bytes| bytes.truncate(0)), Err(Reject::TooShort));
    assert_eq!(validate(&|bytes| bytes.truncate(1)), Err(Reject::TooShort));
    assert_eq!(validate(&|bytes| bytes.truncate(10)), Err(Reject::TooShort));
    assert_eq!(validate(&|bytes| bytes[0] ^= 1), Err(Reject::WrongWire));
    assert_eq!(validate(&|bytes| bytes[1] ^= 1), Err(Reject::WrongWire));
    assert_eq!(
        validate(&|bytes| bytes[2] ^= 1),
        Err(Reject::UnknownVersion)
    );
    for at in 3..7 {
        assert_eq!(
            validate(&|bytes| bytes[at] ^= 1),
            Err(Reject::ForeignCluster)
        );
    }
    for at in 7..good.len() {
        assert_eq!(validate(&|bytes| bytes[at] ^= 1), Err(Reject::BadChecksum));
    }
    let all = validate(&|bytes| bytes.iter_mut().skip(2).for_each(|byte| *byte ^= 1));
    assert_eq!(
        all,
        Err(Reject::UnknownVersion),
        "expected the first failing check"
    );
}

/// The magic bytes select the wire format, with no fallback to the other format.
/// Rule: 4, RCV-1
#[test]
fn magic_selects_wire_format() {
    let native = packet(id(1), id(0), Message::Ping { number: 1 });
    let accepting = |wire, accept| {
        let config = match wire {
            Wire::Native => Config::simple(),
            Wire::Foca2 => Config::simple().foca2(),
        };
        let config = config.with(|settings| settings.accept = accept);
        let mut node: Node =
            node_with_members(config.expect("valid config"), [member(1, 0, Alive)]);
        [Wire::Native, Wire::Foca2].map(|format| {
            let result = node.handle_datagram(NOW, &native.bytes(format));
            let responses = sent(&mut node, NOW);
            assert_eq!(responses.len(), usize::from(result.is_ok()));
            result
        })
    };
    let wrong = Err(Reject::WrongWire);
    for (wire, accept, expected) in [
        (Wire::Native, Accept::Own, [Ok(()), wrong]),
        (Wire::Native, Accept::Both, [Ok(()), Ok(())]),
        (Wire::Foca2, Accept::Own, [wrong, Ok(())]),
        (Wire::Foca2, Accept::Both, [Ok(()), Ok(())]),
    ] {
        assert_eq!(accepting(wire, accept), expected, "{wire:?} {accept:?}");
    }
    let config = Config::simple().with(|settings| settings.accept = Accept::Both);
    let mut node = node_with_members(config.expect("valid config"), [member(1, 0, Alive)]);
    let mut foreign = native.bytes(Wire::Native);
    foreign[6] = 1;
    let result = node.handle_datagram(NOW, &foreign);
    assert_eq!(
        result,
        Err(Reject::ForeignCluster),
        "should not fall back to Foca2"
    );
}

/// Responses use the node's own wire format, whatever the format of the request.
/// Rule: 4
#[test]
fn responses_use_own_wire_format() {
    for config in both_wires() {
        let config = config.with(|settings| settings.accept = Accept::Both);
        let mut node: Node =
            node_with_members(config.expect("valid config"), [member(1, 0, Alive)]);
        for request_wire in [Wire::Native, Wire::Foca2] {
            let ping: Packet<Id> = packet(id(1), id(0), Message::Ping { number: 5 });
            assert_eq!(node.handle_datagram(NOW, &ping.bytes(request_wire)), Ok(()));
            let responses = sent(&mut node, NOW);
            assert_eq!(responses[0].1.header.message, Message::Ack { number: 5 });
        }
        let gossip = packet(id(1), id(0), Message::Gossip);
        assert_eq!(receive(&mut node, NOW, &gossip), Ok(()));
    }
}
