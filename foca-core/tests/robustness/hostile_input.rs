//! Hostile input, which must not cause panics, exceed limits or amplify traffic.

use crate::support;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Codec, Config, Envelope, Header, Identity, Instant, Member, Message, State, Wire};
use proptest::prelude::*;
use support::anti_entropy::{BUSY, Entry, FULL_RANGE, Record, Span, body_bytes, compare};
use support::wire::{Packet, packet, sealed};
use support::{
    Id, Node, Policy, addr, id, id_gen, member, millis, node_with, on_both_wires, transmits,
};

const MEMBERS_MAX: usize = 30;
const OUTBOX_MAX: usize = 20;
const EVENTS_MAX: usize = 10;

/// Returns configs with limits low enough for the tests to reach.
fn configs() -> [Config; 2] {
    let config = Config::local().with(|settings| {
        settings.members_max = MEMBERS_MAX;
        settings.outbox_max = OUTBOX_MAX;
        settings.events_max = EVENTS_MAX;
        settings.broadcasts_max = 5;
        settings.relays_max = 2;
        settings.datagram_bytes_max = 700;
    });
    on_both_wires(&config.expect("valid config"))
}

fn identity() -> impl Strategy<Value = Id> {
    let generations = prop_oneof![3 => 0..2_u16, 1 => Just(u16::MAX)];
    (prop_oneof![4 => 0..8_u16, 1 => 0..500_u16], generations).prop_map(|(n, nth)| id_gen(n, nth))
}

fn number() -> impl Strategy<Value = u32> {
    prop_oneof![
        0..3_u32,
        Just(u32::from(u16::MAX)),
        Just(u32::MAX),
        any::<u32>()
    ]
}

fn state() -> impl Strategy<Value = State> {
    prop::sample::select(&[State::Alive, State::Suspect, State::Down, State::Left])
}

/// Generates any message. All variants share one strategy type, because a union of many types takes
/// seconds to compile.
fn message() -> impl Strategy<Value = Message<Id>> {
    let parts = (0..15, identity(), number(), number());
    parts.prop_map(|(kind, other, number, second)| match kind {
        0 => Message::Ping { number },
        1 => Message::Ack { number },
        2 => Message::PingReq {
            target: other,
            number,
        },
        3 => Message::IndirectPing {
            origin: other,
            number,
        },
        4 => Message::IndirectAck {
            target: other,
            number,
        },
        5 => Message::ForwardedAck {
            origin: other,
            number,
        },
        6 => Message::Nack {
            origin: other,
            number,
        },
        7 => Message::Announce {
            nonce: number,
            proof: second,
        },
        8 => Message::Feed { echo: number },
        9 => Message::Gossip,
        10 => Message::Broadcast,
        11 => Message::TurnUndead { echo: number },
        12 => Message::Challenge {
            echo: number,
            cookie: second,
        },
        13 => Message::Compare {
            echo: number,
            nonce: second,
        },
        _ => Message::Differences {
            echo: number,
            nonce: second,
        },
    })
}

fn span() -> impl Strategy<Value = Span> {
    let prefix = (any::<u32>(), 0..33_u32).prop_map(|(at, bits)| {
        let below = u32::MAX.checked_shr(bits).unwrap_or(0);
        (at & !below, at | below)
    });
    let any_two = (any::<u32>(), any::<u32>()).prop_map(|(a, b)| (a.min(b), a.max(b)));
    prop_oneof![Just(FULL_RANGE), prefix, any_two]
}

fn record() -> BoxedStrategy<Record<Id>> {
    let records = (member_of_any_state(), number()).prop_map(|(mut member, seconds)| {
        if member.state == State::Suspect {
            member.state = State::Alive;
        }
        Record {
            forget_seconds: (member.state != State::Alive).then_some(seconds),
            member,
        }
    });
    records.boxed()
}

/// Generates the encoded body of a `Compare` or a `Differences`.
fn anti_entropy_body(is_request: bool) -> BoxedStrategy<Vec<u8>> {
    let members = (span(), prop::collection::vec(record(), 0..12));
    let entry = if is_request {
        prop_oneof![
            any::<u64>().prop_map(Entry::All),
            span().prop_map(Entry::Split),
            members.prop_map(|(span, records)| Entry::Members(span, records)),
        ]
        .boxed()
    } else {
        prop_oneof![
            Just(Entry::Equal),
            (span(), prop::collection::vec(any::<u32>(), 1..20)).prop_map(|(span, mut sums)| {
                let positions = u64::from(span.1 - span.0) + 1;
                sums.truncate(usize::try_from(positions).unwrap_or(usize::MAX));
                Entry::Sums(span, sums)
            }),
            members.prop_map(|(span, records)| Entry::Members(span, records)),
        ]
        .boxed()
    };
    let applied = (!is_request).then_some(7);
    (0..5_u8, prop::collection::vec(entry, 0..10))
        .prop_map(move |(flags, entries)| body_bytes(flags, applied, &entries))
        .boxed()
}

fn member_of_any_state() -> impl Strategy<Value = Member<Id>> {
    (identity(), number(), state()).prop_map(|(id, incarnation, state)| Member {
        id,
        incarnation,
        state,
    })
}

/// Generates well-formed packets with arbitrary content.
fn arbitrary_packet() -> BoxedStrategy<Packet<Id>> {
    let member = member_of_any_state();
    let items = prop::collection::vec(prop::collection::vec(any::<u8>(), 1..40), 0..4);
    let dst = prop_oneof![8 => Just(id(0)), 1 => identity()];
    let header = (identity(), number(), dst, message());
    let bodies = (anti_entropy_body(true), anti_entropy_body(false));
    let parts = (header, prop::collection::vec(member, 0..12), items, bodies);
    let arbitrary_packet = parts.prop_map(
        |((src, incarnation, dst, message), members, items, bodies)| {
            let comparison = if let Message::Compare { .. } = message {
                bodies.0
            } else if let Message::Differences { .. } = message {
                bodies.1
            } else {
                vec![]
            };
            let bare = matches!(
                message,
                Message::Announce { .. } | Message::Challenge { .. } | Message::Broadcast
            ) || !comparison.is_empty();
            let no_items = matches!(message, Message::TurnUndead { .. });
            Packet {
                tags: vec![],
                comparison,
                members: if bare { vec![] } else { members },
                items: if bare || no_items { vec![] } else { items },
                header: Header {
                    src,
                    incarnation,
                    dst,
                    message,
                },
            }
        },
    );
    arbitrary_packet.boxed()
}

/// A packet, the corruption to apply to it, and the delay before its delivery.
#[derive(Clone, Debug)]
struct Mutation {
    packet: Packet<Id>,
    changes: Vec<(prop::sample::Index, u8)>,
    cut: Option<prop::sample::Index>,
    after_ms: u64,
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let changes = prop_oneof![
        1 => Just(vec![]),
        1 => prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..5),
    ];
    let cut = prop::option::weighted(0.1, any::<prop::sample::Index>());
    let after_ms = prop_oneof![3 => 0..3_u64, 1 => 0..600_u64];
    (arbitrary_packet(), changes, cut, after_ms).prop_map(|(packet, changes, cut, after_ms)| {
        Mutation {
            packet,
            changes,
            cut,
            after_ms,
        }
    })
}

impl Mutation {
    /// Encodes the packet with a corrupted payload and a valid checksum.
    fn datagram(&self, wire: Wire) -> Vec<u8> {
        let native_only = matches!(
            self.packet.header.message,
            Message::Nack { .. }
                | Message::Challenge { .. }
                | Message::Compare { .. }
                | Message::Differences { .. }
        );
        if native_only && wire == Wire::Foca2 {
            return vec![];
        }
        let mut payload = self.packet.payload(wire);
        for (at, byte) in &self.changes {
            let len = payload.len();
            payload[at.index(len)] = *byte;
        }
        if let Some(cut) = self.cut {
            payload.truncate(cut.index(payload.len()));
        }
        match wire {
            Wire::Native => sealed(&payload),
            Wire::Foca2 => payload,
        }
    }
}

fn victim(config: &Config) -> Node {
    let mut node = node_with(id(0), config.clone(), Policy::everything(), 3);
    node.restore(Instant::ZERO, (1..4).map(|n| Member::alive(id(n))));
    node
}

/// Asserts that the node is within all its limits. Drains its queues if `poll` is set.
fn assert_bounds<I>(node: &mut Node<I>, now: Instant, poll: bool)
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    assert!(node.all_members().count() <= MEMBERS_MAX);
    assert!(
        node.all_members()
            .all(|member| member.id.addr() != node.identity().addr())
    );
    assert!(node.poll_timeout().is_none_or(|at| at > now));
    if !poll {
        return;
    }
    let sent = transmits(node, now);
    // A probe's `Ping` is sent even if the outbox is full.
    assert!(sent.len() <= OUTBOX_MAX + 1, "{}", sent.len());
    let bytes_max = node.config().datagram_bytes_max;
    assert!(sent.iter().all(|(_, datagram)| datagram.len() <= bytes_max));
    assert!(std::iter::from_fn(|| node.poll_event()).count() <= EVENTS_MAX + 1);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(support::cases(300)))]

    /// Rule: BOUND-2
    #[test]
    fn arbitrary_bytes_stay_within_limits(
        datagrams in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 1..20),
        with_envelope in any::<bool>(),
    ) {
        for config in configs() {
            let mut node = victim(&config);
            for bytes in &datagrams {
                let datagram = if with_envelope && config.wire == Wire::Native { sealed(bytes) } else { bytes.clone() };
                let _ = node.handle_datagram(Instant::ZERO, &datagram);
                assert_bounds(&mut node, Instant::ZERO, true);
            }
        }
    }

    /// Limits hold for forged, corrupted and truncated payloads that have a valid checksum.
    /// Rule: BOUND-2
    #[test]
    fn corrupted_payloads_stay_within_limits(
        mutations in prop::collection::vec(mutation(), 1..60),
        polls in any::<bool>(),
    ) {
        for config in configs() {
            let mut node = victim(&config);
            let mut now = Instant::ZERO;
            for mutation in &mutations {
                now = now + millis(mutation.after_ms);
                let _ = node.handle_datagram(now, &mutation.datagram(config.wire));
                node.handle_timeout(now);
                assert_bounds(&mut node, now, polls);
            }
            assert_bounds(&mut node, now, true);
        }
    }

    /// An unverified address gets at most three times the bytes received from it.
    /// Rule: ADDR-2, REC-10
    #[test]
    fn unverified_address_amplification_limit(
        mutations in prop::collection::vec(mutation(), 1..8),
    ) {
        let [native, _] = configs();
        let mut node = node_with(id(0), native.clone(), Policy::everything(), 3);
        let mut received: BTreeMap<SocketAddr, usize> = BTreeMap::new();
        for mutation in &mutations {
            let datagram = mutation.datagram(native.wire);
            let _ = node.handle_datagram(Instant::ZERO, &datagram);
            let claimed = claimed_source(&datagram);
            if let Some(claimed) = claimed {
                *received.entry(claimed).or_default() += datagram.len();
            }
            for (to, reply) in transmits(&mut node, Instant::ZERO) {
                let credit = received.entry(to).or_default();
                let allowed = 3 * *credit;
                prop_assert!(reply.len() <= allowed, "{} of {allowed} to {to}", reply.len());
            }
        }
        prop_assert_eq!(node.all_members().count(), 0, "unverified sender was added");
    }
}

fn claimed_source(datagram: &[u8]) -> Option<SocketAddr> {
    let mut envelope = CheckedEnvelope::default();
    let payload = envelope.open(datagram).ok()?;
    let claimed: Id = PostcardCodec.decode_identity(&mut payload.get(1..)?)?;
    Some(claimed.addr)
}

/// A flood of suspicions, stale or at rising incarnations, causes at most four gossip rounds per
/// probe period.
/// Rule: REF-5
#[test]
fn refutation_datagrams_are_bounded() {
    for config in configs() {
        for step in [0, 1] {
            let mut node = victim(&config);
            let mut sent = 0;
            for turn in 0..20 {
                let suspicions = (0..50).map(|n| member(0, step * (turn * 50 + n), State::Suspect));
                let gossip = packet(id(1), id(0), Message::Gossip).members(suspicions);
                let datagram = gossip.bytes(config.wire);
                assert_eq!(node.handle_datagram(Instant::ZERO, &datagram), Ok(()));
                sent += transmits(&mut node, Instant::ZERO).len();
            }
            assert!(sent <= 4 * config.indirect_probes, "{sent}");
        }
    }
}

/// A peer gets at most `replies_max` replies per probe period.
/// Rule: RCV-12
#[test]
fn replies_to_one_peer_are_bounded() {
    for config in configs() {
        let config = config
            .with(|settings| settings.outbox_max = 4_096)
            .expect("valid config");
        let mut node = victim(&config);
        for message in [
            Message::Ping { number: 1 },
            Message::Announce { nonce: 0, proof: 0 },
        ] {
            let request = packet(id(1), id(0), message);
            for _ in 0..1_000 {
                let bytes = request.bytes(config.wire);
                assert_eq!(node.handle_datagram(Instant::ZERO, &bytes), Ok(()));
            }
        }
        let to_peer = transmits(&mut node, Instant::ZERO)
            .iter()
            .filter(|(to, _)| *to == addr(1))
            .count();
        assert!(to_peer <= config.replies_max.into(), "{to_peer}");
        assert!(node.stats().replies_limited >= 1_900);
        let later = Instant::ZERO + config.probe_period;
        let ping = packet(id(1), id(0), Message::Ping { number: 1 });
        assert_eq!(
            node.handle_datagram(later, &ping.bytes(config.wire)),
            Ok(())
        );
        assert_eq!(
            transmits(&mut node, later).len(),
            1,
            "rate limit should have recovered"
        );
    }
}

/// Peers that keep requesting the full range get `BUSY` once the rate limit is reached.
/// Rule: REC-11
#[test]
fn anti_entropy_flood_is_rate_limited() {
    let rate = 20_000;
    let [native, _] = configs();
    let config = native
        .with(|settings| {
            settings.reconciliation_bytes_per_second = rate.try_into().expect("nonzero");
            settings.probe_period = support::seconds(1);
            settings.members_max = 1_000;
            settings.outbox_max = 1_000;
        })
        .expect("valid config");
    let mut node = victim(&config);
    node.restore(Instant::ZERO, (4..500).map(|n| Member::alive(id(n))));
    let everything = [Entry::Members(FULL_RANGE, vec![])];
    let padded = [&everything[..], &vec![Entry::Split((1, 2)); 40]].concat();
    let mut bytes = 0;
    let mut busy = 0;
    for ms in 0..5_000 {
        let now = Instant::ZERO + millis(ms);
        let initiator = id(1 + ms as u16 % 3);
        let request = compare(initiator, id(0), (0, 1), &padded).bytes(config.wire);
        assert_eq!(node.handle_datagram(now, &request), Ok(()));
        for (_, sent) in transmits(&mut node, now) {
            let packet = Packet::<Id>::read(config.wire, &sent);
            if let Message::Differences { .. } = packet.header.message {
                match packet.body().flags & BUSY {
                    0 => bytes += sent.len(),
                    _ => busy += 1,
                }
            }
        }
        let allowed = rate as usize * (1_000 + ms as usize) / 1_000 + config.datagram_bytes_max;
        assert!(bytes <= allowed, "{bytes} of {allowed} after {ms} ms");
    }
    assert!(bytes >= rate as usize * 4, "{bytes}");
    assert!(
        busy > 0 && busy <= 3 * 6 * usize::from(config.replies_max),
        "{busy}"
    );
}
