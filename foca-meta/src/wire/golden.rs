//! Golden tests for the encoding of every entry in `docs/PROTOCOL.md`.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use foca_codec::PostcardCodec;
use foca_core::Instant;
use proptest::prelude::*;

use crate::age::{Age, BootTime};
use crate::meta::datagram_builder::DatagramBuilder;
use crate::outbox::{Message, Peer};
use crate::patch::Patches;
use crate::query::Queries;
use crate::store::key::{Hashes, is_event};
use crate::store::{Item, Store};
use crate::wire::entry::{Entry, Fragment, Version, Want, read};
use crate::wire::query::{Query, Response};
use foca_base::bytes::Writer;
use foca_base::range_sums::Range;

fn start() -> BootTime {
    BootTime::new(Instant::ZERO, core::time::Duration::ZERO)
}

fn owner(port: u16) -> SocketAddr {
    SocketAddrV4::new(Ipv4Addr::LOCALHOST, port).into()
}

fn item(version: u32, bytes: &[u8], is_event: bool) -> Item<SocketAddr> {
    Item {
        owner: owner(8_000),
        version,
        digest: 0x0102_0304,
        bytes: bytes.into(),
        rounds_left: 0,
        supports_patches: false,
        age: is_event.then_some(Age::new(300, start())),
    }
}

const fn want(key: u64, offset: usize, base: u32) -> Want {
    Want { key, offset, base }
}

/// Returns a store with metadata at position 2 of the hash space and an event at position 3.
fn store(bytes: &[u8]) -> Store<SocketAddr> {
    let mut store = Store::new(0, usize::MAX);
    for (key, item) in [
        (2 << 32, item(5, bytes, false)),
        (3 << 32, item(9, b"go", true)),
    ] {
        store.insert(key, item);
        store.set_visible(key, true);
    }
    store
}

/// Builds one datagram from `messages`, and returns it with the messages that did not fit.
fn build(
    store: &Store<SocketAddr>,
    messages: &[Message],
    room: usize,
) -> (Vec<u8>, VecDeque<Message>) {
    let mut build = DatagramBuilder {
        now: start(),
        clock: 9,
        store,
        codec: &PostcardCodec,
        to: &Peer::unsolicited(owner(1)),
        patches: &mut Patches::new(usize::MAX),
        queries: &Queries::new(0, 0, Instant::ZERO),
    };
    let (mut out, mut messages) = (alloc::vec![0; room], messages.iter().copied().collect());
    let len = build.write(&mut messages, &mut out);
    out.truncate(len);
    (out, messages)
}

/// Rule: 2.5
#[test]
fn entries_match_the_specification() {
    let store = store(b"hi");
    let send = |key| Message::Send(want(key, 0, 0), 1);
    let pair = Range { first: 2, last: 3 };
    let mark = [1, 32, 0];
    let key = 2 << 32;
    let request = [4, 0, 0, 0, 7, 0, 0, 0, 0, 0xAC, 2];
    let addr = [0, 127, 0, 0, 1, 0xC0, 0x3E];

    let expected: [(Message, Vec<u8>); 8] = [
        (Message::RootDigest, [0, 0, 0, 0, 2, 4, 6, 8].into()),
        (Message::Describe(pair), {
            let [one, other] = [(2, 5), (3, 9)]
                .map(|(position, version)| [3, 0, 0, 0, position, 0, 0, 0, 0, version, 1, 2, 3, 4]);
            [&[1, 31, 1][..], &one, &other, &mark].concat()
        }),
        (
            Message::Announce(key),
            [2, 0, 0, 0, 2, 0, 0, 0, 0, 5, 1, 2, 3, 4, 1, 32, 0].into(),
        ),
        (
            Message::Have(key),
            [3, 0, 0, 0, 2, 0, 0, 0, 0, 5, 1, 2, 3, 4, 1, 32, 0].into(),
        ),
        (
            Message::Want(want(7 << 32, 300, 0)),
            [&request[..], &mark].concat(),
        ),
        (
            Message::Want(want(7 << 32, 300, 4)),
            [&[130, 12, 4][..], &request, &mark].concat(),
        ),
        (send(key), [&[5][..], &addr, &[5, 2, 0, 2], b"hi"].concat()),
        (
            send(3 << 32),
            [&[6][..], &addr, &[9, 0xAC, 2, 2], b"go"].concat(),
        ),
    ];

    for (message, bytes) in expected {
        let (written, rest) = build(&store, &[message], 100);
        assert_eq!(
            (&written[..2], &written[2..]),
            (&[0, 9][..], &bytes[..]),
            "{message:?}"
        );
        assert!(rest.is_empty());
        let read = |bytes| read::<SocketAddr, _>(&PostcardCodec, bytes);
        let (clock, entries) = read(&written).expect("valid");
        assert_eq!((clock, entries.is_empty()), (9, false));
        // No truncated datagram decodes to the same entries.
        let shorter = (0..written.len()).filter_map(|len| read(&written[..len]));
        assert!(
            !{ shorter }.any(|(_, decoded)| decoded == entries),
            "{message:?}"
        );
    }

    assert_eq!(read::<SocketAddr, _>(&PostcardCodec, &[1, 9]), None);
}

/// Rule: 2.5
#[test]
fn patches_match_the_specification() {
    let key = 2 << 32;
    let mut store = store(b"a long value, version 5");
    store.note_patch_support(key);
    let mut patches = Patches::new(usize::MAX);
    let old = item(4, b"a long value, version 4", false);
    patches.record(key, &old, store.get(key).expect("stored"));

    let mut to = Peer::unsolicited(owner(1));
    let mut respond = |base: Option<u32>| {
        to.supports_patches = base.is_some();
        let base = base.unwrap_or(0);
        let mut builder = DatagramBuilder {
            now: start(),
            clock: 9,
            store: &store,
            codec: &PostcardCodec,
            to: &to,
            patches: &mut patches,
            queries: &Queries::new(0, 0, Instant::ZERO),
        };
        let mut out = [0; 100];
        let len = builder.write(&mut [Message::Send(want(key, 0, base), 1)].into(), &mut out);
        out[..len].to_vec()
    };

    let value = [5, 0, 127, 0, 0, 1, 0xC0, 0x3E, 5];
    let patch = [1, 2, 3, 4, 5, 0, 0, 22, 1, b'5'];
    assert_eq!(
        respond(Some(4)),
        [&[0, 9, 130, 23, 4][..], &value, &[10, 0, 10], &patch].concat()
    );

    let whole = [
        &[0, 9, 130, 36, 0][..],
        &value,
        &[23, 0, 23],
        b"a long value, version 5",
    ];
    assert_eq!(
        respond(Some(3)),
        whole.concat(),
        "no delta leads from version 3"
    );

    assert_eq!(respond(Some(5)), [], "the peer is up to date");
    let plain = [
        &[0, 9][..],
        &value,
        &[23, 0, 23],
        b"a long value, version 5",
    ];
    assert_eq!(respond(None), plain.concat(), "the peer is older");
}

/// Rule: 2.5
#[test]
fn queries_and_responses_match_the_specification() {
    let done = |code, bytes: &'static [u8]| Response::Done { code, bytes };
    let responses: [(Response<&[u8]>, &[u8]); 4] = [
        (done(3, b"no"), &[129, 8, 0, 0, 0, 7, 0, 3, b'n', b'o']),
        (Response::Pending, &[129, 5, 0, 0, 0, 7, 1]),
        (Response::NoHandler, &[129, 5, 0, 0, 0, 7, 2]),
        (Response::Retry, &[129, 5, 0, 0, 0, 7, 3]),
    ];
    let written = |write: &dyn Fn(&mut Writer<'_>) -> Option<()>| {
        let mut out = [0; 100];
        let mut writer = Writer::new(&mut out);
        write(&mut writer).expect("fits");
        let len = writer.len();
        out[..len].to_vec()
    };
    let read_one = |entry: &[u8]| {
        let datagram = [&[0, 9][..], entry].concat();
        let read = read::<SocketAddr, _>(&PostcardCodec, &datagram);
        read.map(|(_, entries)| std::format!("{entries:?}"))
    };
    for (response, bytes) in responses {
        assert_eq!(written(&|writer| response.write(7, writer)), bytes);
        let expected: [Entry<'_, SocketAddr>; 1] = [Entry::Response(7, response)];
        assert_eq!(read_one(bytes), Some(std::format!("{expected:?}")));
    }
    let later = read_one(&[129, 6, 0, 0, 0, 7, 99, 1]);
    assert!(later.is_some_and(|debug| debug.contains("Pending")));

    let query = Query {
        number: 7,
        millis: 300,
        name: "load",
        payload: b"1m",
    };
    let bytes = [&[128, 15, 0, 0, 0, 7, 0, 0, 1, 44, 4][..], b"load1m"].concat();
    assert_eq!(written(&|writer| query.write(writer)), bytes);
    let expected: [Entry<'_, SocketAddr>; 1] = [Entry::Query(query)];
    assert_eq!(read_one(&bytes), Some(std::format!("{expected:?}")));
    // The name overruns the entry, or is not UTF-8.
    for (at, wrong) in [(10, 7), (11, 0xFF)] {
        let mut bytes = bytes.clone();
        bytes[at] = wrong;
        assert_eq!(read_one(&bytes), None);
    }
}

/// Rule: 2.5
#[test]
fn range_encoding_is_canonical() {
    let read = |range: &[u8]| {
        let datagram = [&[0, 9, 1][..], range].concat();
        let (_, entries) = read::<SocketAddr, _>(&PostcardCodec, &datagram)?;
        Some(std::format!("{entries:?}"))
    };
    for (range, bytes) in [
        (Range::ALL, &[0, 0][..]),
        (Range::ALL.part(255, 256), &[8, 0xFF, 1]),
        (Range { first: 1, last: 1 }, &[32, 1]),
    ] {
        let expected: [Entry<'_, SocketAddr>; 1] = [Entry::Whole(range)];
        assert_eq!(read(bytes), Some(std::format!("{expected:?}")));
    }
    assert_eq!((read(&[0, 1]), read(&[33, 0])), (None, None));
}

/// Rule: 2.5
#[test]
fn unknown_length_prefixed_entries_are_skipped() {
    let have = [3, 0, 0, 0, 2, 0, 0, 0, 0, 5, 1, 2, 3, 4];
    let read = |entries: &[&[u8]]| {
        let datagram = [&[0, 9][..], &entries.concat()].concat();
        let (_, entries) = read::<SocketAddr, _>(&PostcardCodec, &datagram)?;
        Some(std::format!("{entries:?}"))
    };
    let alone = read(&[&have]);
    assert!(alone.as_ref().is_some_and(|debug| debug.contains("Have")));
    let long = [&[0xFF, 0xAC, 2][..], &[7; 300]].concat();
    for later in [&[131, 0][..], &[131, 2, 3, 4], &long] {
        assert_eq!(read(&[later, &have]), alone);
        assert_eq!(read(&[&have, later]), alone);
        assert_eq!(read(&[&have, &later[..later.len() - 1]]), None);
    }
    // Unknown entries without a length prefix cannot be skipped.
    for kind in [7, 127] {
        assert_eq!(read(&[&[kind, 0], &have]), None);
    }
}

/// Rule: 2.5
#[test]
fn keys_distinguish_events_from_metadata() {
    let hashes = Hashes::new(0);
    for port in 0..100 {
        let id = owner(port);
        let key = hashes.member_key::<SocketAddr>(&PostcardCodec, &id);
        assert!(!is_event(key));
        let event = hashes.event_key(&PostcardCodec, &id, 1, b"x");
        assert!(is_event(event));
        assert_ne!(event, hashes.event_key(&PostcardCodec, &id, 2, b"x"));
    }
    // SipHash-2-4 of the encoded address 00 7f 00 00 01 c0 3e, computed by another implementation.
    let key = hashes.member_key::<SocketAddr>(&PostcardCodec, &owner(8_000));
    assert_eq!(
        (key, hashes.digest(key, 0, 1, b"hi")),
        (0x132e_896a_7bb9_1f2f, 0x02d2_e0c5)
    );
}

#[test]
fn long_value_is_sent_in_the_requested_number_of_datagrams() {
    let value: Vec<u8> = (0..250_u8).collect();
    let store = store(&value);
    let mut messages = VecDeque::from([Message::Send(want(2 << 32, 0, 0), 3)]);
    let mut received = Vec::new();
    while !messages.is_empty() {
        let (datagram, rest) = build(&store, messages.make_contiguous(), 60);
        messages = rest;
        let (_, entries) = read::<SocketAddr, _>(&PostcardCodec, &datagram).expect("valid");
        let [Entry::Value(Fragment { offset, bytes, .. })] = &entries[..] else {
            panic!("{entries:?}");
        };
        assert_eq!(*offset, received.len());
        received.extend_from_slice(bytes);
    }
    assert!((100..180).contains(&received.len()) && value.starts_with(&received));
}

proptest! {
    #[test]
    fn arbitrary_bytes_decode_or_fail(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let mut content = alloc::vec![0, 1];
        content.extend_from_slice(&bytes);
        let read = read::<SocketAddr, _>(&PostcardCodec, &content);
        prop_assert!(read.is_none_or(|(_, entries)| entries.len() <= bytes.len()));
    }
}

#[test]
fn greater_version_wins_and_then_greater_digest() {
    let version = |version, digest| Version {
        key: 0,
        version,
        digest,
    };
    assert!(version(2, 0).rank() > version(1, 9).rank());
    assert!(version(1, 9).rank() > version(1, 8).rank());
}
