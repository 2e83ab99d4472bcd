//! The `Compare` and `Differences` examples of `docs/PROTOCOL.md`, and invalid encodings.

use crate::support;

use std::net::SocketAddr;

use foca_core::{Config, Instant, Member, Message, Reject, State, Wire};
use support::anti_entropy::{
    Body, Entry, FULL, FULL_RANGE, Record, alive, body_bytes, compare, flagged_differences,
    tombstone,
};
use support::view::{View, siphash, summary};
use support::wire::{Packet, exchange, packet, sealed, sent};
use support::{Node, Policy, id, node, unsalted_node};

use State::{Alive, Down, Left};

const NOW: Instant = Instant::ZERO;

/// Three datagrams: a's first request to b, a request from b with every entry type, and a's
/// response. The checksums were computed with zlib, and the digests with an independent SipHash.
const EXAMPLES: [&str; 3] = [
    "f0 ca | 01 | 00 00 00 00 | 0c | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 00 00 00 | 01 02 03 04 | 00 | 00 a7 05 b5 66 1a 3f e3 92 | c2 3c 04 46",
    "f0 ca | 01 | 00 00 00 00 | 0c | 00 0a 00 00 02 8a 3e | 00 | 00 7f 00 00 01 c0 3e | 05 06 07 08 | 01 02 03 04 | 01 | 00 67 0a 98 4c 64 fd fe 11 | 01 1f c0 ff ee 00 | 01 ff 00 00 00 03 00 00 00 04 | 02 00 02 03 05 d8 04 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 00 00 00 0a 00 00 02 8a 3e | ff 19 99 b7",
    "f0 ca | 01 | 00 00 00 00 | 0d | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 01 02 03 04 | 09 0a 0b 0c | 01 | 00 01 | 03 | 04 1f c0 ff ee 00 02 00 00 00 00 00 00 00 00 | 04 ff 00 00 00 03 00 00 00 04 02 00 00 00 00 00 00 00 00 | 02 00 02 00 ac 02 00 7f 00 00 01 c0 3e 02 80 80 04 80 a3 05 00 0a 00 00 04 8a 3e | e9 76 59 05",
];

/// The documented digests, as (address, incarnation, is tombstone, address hash, digest).
const DIGESTS: [(&str, u32, bool, u64, u64); 4] = [
    (
        "127.0.0.1:8000",
        300,
        false,
        0xb36a_a0d5_8d7d_2268,
        0x5437_48cb_c1b9_5b23,
    ),
    (
        "10.0.0.2:7946",
        0,
        false,
        0x1db9_dcfb_9831_34f1,
        0x52ce_6c9a_5886_886f,
    ),
    (
        "[2001:db8::1]:9000",
        5,
        true,
        0x0c17_8bc5_529c_c64a,
        0xfd44_4e11_623c_01c4,
    ),
    (
        "10.0.0.4:7946",
        65_536,
        true,
        0xdc71_199d_8c2b_5ac5,
        0xc2c0_94d4_e882_18bb,
    ),
];

fn bytes(example: &str) -> Vec<u8> {
    let digits = example.split_whitespace().filter(|hex| *hex != "|");
    let byte = |hex| u8::from_str_radix(hex, 16).expect("two hex digits");
    digits.map(byte).collect()
}

fn named(n: usize) -> SocketAddr {
    DIGESTS[n].0.parse().expect("valid address")
}

fn record(n: usize, incarnation: u32, state: State) -> Member<SocketAddr> {
    Member {
        id: named(n),
        incarnation,
        state,
    }
}

/// Two ranges of two positions each: `TWO` is a 31-bit prefix and `ODD` is not a prefix.
const TWO: (u32, u32) = (0xc0ff_ee00, 0xc0ff_ee01);
const ODD: (u32, u32) = (3, 4);

fn packets() -> Vec<Packet<SocketAddr>> {
    let a = named(0);
    let b = named(1);
    let c = named(2);
    let d = named(3);
    let view = |members: &[Member<SocketAddr>]| View::new(0, members.iter().cloned()).total();
    let live = [record(0, 300, Alive), record(1, 0, Alive)];
    let all = [&live[..], &[record(2, 5, Left), record(3, 65_536, Down)]].concat();
    let first = [Entry::All(view(&live))];
    let requests = [
        Entry::All(view(&all)),
        Entry::Split(TWO),
        Entry::Split(ODD),
        Entry::Members(FULL_RANGE, vec![tombstone(c, 5, Left, 600), alive(b, 0)]),
    ];
    let responses = [
        Entry::Equal,
        Entry::Sums(TWO, vec![0, 0]),
        Entry::Sums(ODD, vec![0, 0]),
        Entry::Members(
            FULL_RANGE,
            vec![alive(a, 300), tombstone(d, 65_536, Down, 86_400)],
        ),
    ];
    let first_request = compare(a, b, (0, 0x0102_0304), &first).incarnation(300);
    let mut request = compare(b, a, (0x0506_0708, 0x0102_0304), &requests);
    request.comparison[0] = FULL;
    let mut response = flagged_differences(a, b, (0x0102_0304, 0x090a_0b0c), FULL, &responses);
    response.comparison[2] = 1;
    vec![first_request, request, response.incarnation(300)]
}

/// Rule: 2.3
#[test]
fn examples_match_document() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/PROTOCOL.md");
    let document = std::fs::read_to_string(path).expect("readable docs/PROTOCOL.md");
    for example in EXAMPLES {
        assert!(
            document.contains(example),
            "missing from docs/PROTOCOL.md: {example}"
        );
    }
    for (addr, _, _, hash, digest) in DIGESTS {
        let row = format!("`{hash:016x}` | `{digest:016x}` |");
        assert!(document.contains(&row), "of {addr}: {row}");
    }
}

/// Rule: 2.3
#[test]
fn examples_have_documented_meaning() {
    for (example, packet) in EXAMPLES.iter().zip(packets()) {
        assert_eq!(packet.bytes(Wire::Native), bytes(example), "{packet:?}");
        assert_eq!(Packet::read(Wire::Native, &bytes(example)), packet);
        packet.body();
    }
}

/// The reference SipHash matches the test vector of the SipHash paper and the documented digests.
/// Rule: REC-1
#[test]
fn digest_is_siphash() {
    let paper: Vec<u8> = (0..15).collect();
    let key = [0x0706_0504_0302_0100, 0x0f0e_0d0c_0b0a_0908];
    assert_eq!(siphash(key, &paper), 0xa129_ca61_49be_45e5);
    for (n, (_, incarnation, is_tombstone, hash, digest)) in DIGESTS.into_iter().enumerate() {
        for state in if is_tombstone {
            [Down, Left]
        } else {
            [Alive, State::Suspect]
        } {
            let records = summary(0, &record(n, incarnation, state));
            assert_eq!(records, ((hash >> 32) as u32, digest));
        }
    }
}

/// The core's root digest matches the reference implementation across keys, generations and states.
/// Rule: REC-1
#[test]
fn core_digests_match_reference() {
    for key in [0, 1, 0x0123_4567_89ab_cdef] {
        let config = Config::lan().with(|settings| settings.reconciliation_key = key);
        let mut node = node(support::id_gen(0, 3), config.expect("valid config"), 1);
        let states = [Alive, State::Suspect, Down, Left];
        let members = (1..40).map(|n| Member {
            id: support::id_gen(n, n % 3),
            incarnation: u32::from(n) * 1_000,
            state: states[usize::from(n) % 4],
        });
        node.merge(NOW, members);
        let view = View::from_node(&node);
        for sum in [view.total(), view.total() ^ 1] {
            let request = compare(id(1), *node.identity(), (0, 1), &[Entry::All(sum)]);
            let request = Packet {
                header: foca_core::Header {
                    src: support::id_gen(4, 1),
                    ..request.header.clone()
                },
                ..request
            };
            let responses = exchange(&mut node, NOW, &request);
            let [Entry::Equal] = responses[0].1.body().entries[..] else {
                assert_ne!(sum, view.total(), "key {key}");
                continue;
            };
            assert_eq!(sum, view.total(), "key {key}");
        }
    }
}

/// Creates node a of the examples, at incarnation 300.
fn node_a() -> Node<SocketAddr> {
    let config = Config::simple().with(|settings| {
        settings.reconciliation = Some(support::seconds(5).into());
        settings.suspicion = support::seconds(600).into();
    });
    let mut node = unsalted_node(
        named(0),
        config.expect("valid config"),
        Policy::default(),
        1,
    );
    node.restore(NOW, [Member::alive(named(1))]);
    let suspicion = packet(named(1), named(0), Message::Gossip);
    exchange(
        &mut node,
        NOW,
        &suspicion.members([record(0, 299, State::Suspect)]),
    );
    node
}

/// Rule: 2.2
#[test]
fn core_encodes_examples() {
    let [first_request, _, response] = &packets()[..] else {
        panic!("expected three examples")
    };
    let mut initiator = node_a();
    let first = std::iter::from_fn(|| {
        let now = initiator.poll_timeout().expect("joined node has a timer");
        initiator.handle_timeout(now);
        Some(sent(&mut initiator, now))
    });
    let is_compare = |packet: &Packet<_>| matches!(packet.header.message, Message::Compare { .. });
    let mut written = first
        .flatten()
        .map(|(_, packet)| packet)
        .find(is_compare)
        .expect("anti-entropy is enabled");
    let Message::Compare { nonce, .. } = &mut written.header.message else {
        panic!("{written:?}")
    };
    assert_ne!(*nonce, 0);
    *nonce = 0x0102_0304;
    assert_eq!(&written, first_request);

    let mut first_request = node_a();
    first_request.merge(NOW, [record(3, 65_536, Down)]);
    let full = first_request.config().with(|settings| {
        settings.members_max = 3;
        // Keeps tombstones from being evicted, so that the table counts as full.
        settings.suspicion = support::seconds(10_000).into();
    });
    assert_eq!(
        first_request.set_config(NOW, full.expect("valid config")),
        Ok(())
    );
    let mut responses = exchange(&mut first_request, NOW, &packets()[1]);
    assert_eq!(responses.len(), 1);
    let (to, mut written) = responses.remove(0);
    assert_eq!(to, named(1));
    let Message::Differences { nonce, .. } = &mut written.header.message else {
        panic!("{written:?}")
    };
    assert_ne!(*nonce, 0);
    *nonce = 0x090a_0b0c;
    assert_eq!(&written, response);
}

/// Rule: 2.2
#[test]
fn core_decodes_examples() {
    for (example, (packet, dst)) in EXAMPLES.iter().zip(packets().iter().zip([1, 0, 1])) {
        let config = Config::lan();
        let mut node = node(named(dst), config, 1);
        node.restore(NOW, [Member::alive(named(1 - dst))]);
        assert_eq!(node.handle_datagram(NOW, &bytes(example)), Ok(()));
        let request = matches!(packet.header.message, Message::Compare { .. });
        let records = packet.body().entries.into_iter().filter_map(|entry| {
            if let Entry::Members(_, records) = entry {
                request.then_some(records)
            } else {
                None
            }
        });
        for Record { member, .. } in records.flatten() {
            assert_eq!(node.member(&member.id), Some(&member));
        }
        let sender = node.member(&named(1 - dst)).expect("sender is a member");
        assert_eq!(sender.incarnation, packet.header.incarnation);
    }
}

/// Returns a node, and an empty `Compare` and `Differences` addressed to it.
fn victim() -> (Node, Packet<support::Id>, Packet<support::Id>) {
    let mut node = node(id(0), Config::lan(), 1);
    node.restore(NOW, (1..5).map(|n| Member::alive(id(n))));
    let request = compare(id(1), id(0), (0, 7), &[]);
    let responses = flagged_differences(id(1), id(0), (7, 7), 0, &[]);
    (node, request, responses)
}

fn assert_undecodable(node: &mut Node, packet: &Packet<support::Id>, why: &str) {
    let before: Vec<_> = node.all_members().copied().collect();
    let due = node.poll_timeout();
    let accepted = node.stats().datagrams_accepted;
    let datagram = sealed(&packet.payload(Wire::Native));
    let result = node.handle_datagram(NOW, &datagram);
    assert_eq!(result, Err(Reject::Undecodable), "{why}");
    assert_eq!(node.all_members().copied().collect::<Vec<_>>(), before);
    assert_eq!(node.poll_timeout(), due, "{why}");
    assert_eq!(node.stats().datagrams_accepted, accepted);
    assert_eq!(support::transmits(node, NOW), [], "{why}");
}

/// Rule: 2.2
#[test]
fn non_canonical_body_is_rejected() {
    let new = support::anti_entropy::record_bytes(&alive(id(9), 0));
    let members = |range: &[u8]| [&[2][..], range, &[1], &new].concat();
    let mut split_33 = vec![1, 33];
    split_33.extend([0; 5]);
    let requests: Vec<(&str, Vec<u8>)> = vec![
        (
            "0-bit long form",
            [&[1, 255][..], &[0; 4], &[255; 4]].concat(),
        ),
        ("32-bit long form", [&[1, 255][..], &[0; 8]].concat()),
        (
            "1-bit long form",
            [&members(&[255, 0, 0, 0, 0, 0x7f, 255, 255, 255])[..]].concat(),
        ),
        ("bits set beyond the prefix", vec![1, 4, 0xa8]),
        ("bit set beyond a 31-bit prefix", vec![1, 31, 0, 0, 0, 1]),
        ("33-bit prefix", split_33),
        ("254-bit prefix", [&[1, 254][..], &[0; 32]].concat()),
        ("reversed range", vec![1, 255, 0, 0, 0, 9, 0, 0, 0, 8]),
        ("Equal in a request", vec![3]),
        ("Sums in a request", vec![4, 0, 1, 0, 0, 0, 0]),
        ("entry type 5", vec![5]),
        ("entry type 255", vec![255]),
        (
            "suspect record",
            vec![2, 0, 1, 1, 0, 0, 10, 0, 0, 9, 0xd8, 0x36, 0],
        ),
        (
            "state 4",
            vec![2, 0, 1, 4, 0, 0, 0, 10, 0, 0, 9, 0xd8, 0x36, 0],
        ),
        ("count exceeds records", [&[2, 0, 2][..], &new].concat()),
        (
            "count of u32::MAX",
            [&[2, 0, 255, 255, 255, 255, 15][..], &new].concat(),
        ),
        ("overlong varint", [&[2, 0, 0x81, 0][..], &new].concat()),
    ];
    let responses: Vec<(&str, Vec<u8>)> = vec![
        ("All in a response", vec![0, 0, 0, 0, 0, 0, 0, 0, 0]),
        ("Split in a response", vec![1, 0]),
        ("no sums", vec![4, 0, 0]),
        (
            "two sums for one position",
            vec![4, 32, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0, 0, 0],
        ),
        ("missing sum", vec![4, 0, 2, 0, 0, 0, 0]),
    ];
    let (mut node, request, response) = victim();
    for (packet, entries) in [(&request, requests), (&response, responses)] {
        for (why, entry) in entries {
            let mut packet = packet.clone();
            // The valid entry that precedes the invalid entry must not be applied either.
            packet.comparison.extend(members(&[0]));
            packet.comparison.extend(entry);
            assert_undecodable(&mut node, &packet, why);
        }
        for flags in [4, 8, 0x80, 0xff] {
            let mut packet = packet.clone();
            packet.comparison[0] = flags;
            assert_undecodable(&mut node, &packet, "unknown flags");
        }
        let mut packet = packet.clone();
        packet.comparison.extend(members(&[0]));
        assert_eq!(support::wire::receive(&mut node, NOW, &packet), Ok(()));
        support::transmits(&mut node, NOW);
    }
}

/// A truncated anti-entropy body is accepted only if it ends on an entry boundary.
/// Rule: 2.2
#[test]
fn truncated_body_is_rejected() {
    let records = vec![alive(id(8), 70_000), tombstone(id(9), 1, Down, 90_000)];
    let requests = vec![
        Entry::All(1),
        Entry::Split((0x0102_0000, 0x0102_ffff)),
        Entry::Split((1, 9)),
        Entry::Members((0, 7), records.clone()),
    ];
    let responses = vec![
        Entry::Equal,
        Entry::Sums(FULL_RANGE, vec![1, 2, 3]),
        Entry::Members((5, 9), records),
    ];
    let (node, request, response) = victim();
    drop(node);
    for (packet, entries) in [(request, requests), (response, responses)] {
        let applied = packet.body().applied;
        let border = |count: usize| body_bytes(0, applied, &entries[..count]).len();
        let borders: Vec<_> = (0..=entries.len()).map(border).collect();
        let whole = body_bytes(0, applied, &entries);
        for length in 0..=whole.len() {
            let (mut node, ..) = victim();
            let mut cut = packet.clone();
            cut.comparison = whole[..length].to_vec();
            if borders.contains(&length) {
                assert_eq!(support::wire::receive(&mut node, NOW, &cut), Ok(()));
                let Body { entries: read, .. } = cut.body();
                assert_eq!(read[..], entries[..read.len()]);
            } else {
                assert_undecodable(&mut node, &cut, &format!("{length} bytes"));
            }
        }
    }
}
