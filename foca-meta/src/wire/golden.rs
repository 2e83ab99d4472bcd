//! The bytes of every entry, as `docs/PROTOCOL.md` has them.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use foca_codec::PostcardCodec;
use foca_core::Instant;
use proptest::prelude::*;

use crate::outbox::Line;
use crate::query::incoming::Heard;
use crate::query::outgoing::Asked;
use crate::store::key::{Hashes, is_event};
use crate::store::{Item, Store};
use crate::wire::builder::Page;
use crate::wire::entry::{Entry, Part, Version, read};
use crate::wire::query::{Answer, Ask};
use foca_base::bytes::Writer;
use foca_base::range_sums::Range;

fn owner(port: u16) -> SocketAddr {
    SocketAddrV4::new(Ipv4Addr::LOCALHOST, port).into()
}

fn item(version: u32, bytes: &[u8], is_event: bool) -> Item<SocketAddr> {
    Item {
        owner: owner(8_000),
        version,
        digest: 0x0102_0304,
        bytes: bytes.into(),
        tells: 0,
        age: is_event.then_some((300, Instant::ZERO)),
    }
}

/// Two items: metadata at position 2 and an event at position 3.
fn store(bytes: &[u8]) -> Store<SocketAddr> {
    let mut store = Store::new();
    for (name, item) in [
        (2 << 32, item(5, bytes, false)),
        (3 << 32, item(9, b"go", true)),
    ] {
        store.insert(name, item);
        store.show(name, true);
    }
    store
}

/// One datagram of these lines, and what is left of them.
fn page(store: &Store<SocketAddr>, lines: &[Line], room: usize) -> (Vec<u8>, VecDeque<Line>) {
    let page = Page {
        now: Instant::ZERO,
        clock: 9,
        store,
        codec: &PostcardCodec,
        to: &owner(1),
        asked: &Asked::new(0, 0, Instant::ZERO),
        heard: &Heard::new(),
    };
    let (mut out, mut lines) = (alloc::vec![0; room], lines.iter().copied().collect());
    let len = page.write(&mut lines, &mut out);
    out.truncate(len);
    (out, lines)
}

/// Rule: 2.5
#[test]
fn every_entry_has_its_documented_bytes() {
    let store = store(b"hi");
    let send = |name| Line::Send {
        name,
        offset: 0,
        datagrams: 8,
    };
    let pair = Range { first: 2, last: 3 };
    let (want, name) = (
        Line::Want {
            name: 7 << 32,
            offset: 300,
        },
        2 << 32,
    );
    let addr = [0, 127, 0, 0, 1, 0xC0, 0x3E];
    let expected: [(Line, Vec<u8>); 7] = [
        (Line::Sum, [0, 0, 0, 0, 2, 4, 6, 8].into()),
        (Line::Show(pair), {
            let [one, other] = [(2, 5), (3, 9)]
                .map(|(position, version)| [3, 0, 0, 0, position, 0, 0, 0, 0, version, 1, 2, 3, 4]);
            [&[1, 31, 1][..], &one, &other].concat()
        }),
        (
            Line::Tell(name),
            [2, 0, 0, 0, 2, 0, 0, 0, 0, 5, 1, 2, 3, 4].into(),
        ),
        (
            Line::Have(name),
            [3, 0, 0, 0, 2, 0, 0, 0, 0, 5, 1, 2, 3, 4].into(),
        ),
        (want, [4, 0, 0, 0, 7, 0, 0, 0, 0, 0xAC, 2].into()),
        (send(name), [&[5][..], &addr, &[5, 2, 0, 2], b"hi"].concat()),
        (
            send(3 << 32),
            [&[6][..], &addr, &[9, 0xAC, 2, 2], b"go"].concat(),
        ),
    ];
    for (line, bytes) in expected {
        let (written, rest) = page(&store, &[line], 100);
        assert_eq!(
            (&written[..2], &written[2..]),
            (&[0, 9][..], &bytes[..]),
            "{line:?}"
        );
        assert!(rest.is_empty());
        let read = |bytes| read::<SocketAddr, _>(&PostcardCodec, bytes);
        let (clock, entries) = read(&written).expect("it is valid");
        assert_eq!((clock, entries.is_empty()), (9, false));
        // Nothing shorter is the same datagram.
        let shorter = (0..written.len()).filter_map(|len| read(&written[..len]));
        assert!(!{ shorter }.any(|(_, it)| it == entries), "{line:?}");
    }
    assert_eq!(read::<SocketAddr, _>(&PostcardCodec, &[1, 9]), None);
}

/// Rule: 2.5
#[test]
fn questions_and_answers_have_their_documented_bytes() {
    let done = |code, bytes: &'static [u8]| Answer::Done { code, bytes };
    let answers: [(Answer<&[u8]>, &[u8]); 4] = [
        (done(3, b"no"), &[129, 8, 0, 0, 0, 7, 0, 3, b'n', b'o']),
        (Answer::Working, &[129, 5, 0, 0, 0, 7, 1]),
        (Answer::Nobody, &[129, 5, 0, 0, 0, 7, 2]),
        (Answer::Again, &[129, 5, 0, 0, 0, 7, 3]),
    ];
    let written = |write: &dyn Fn(&mut Writer<'_>) -> Option<()>| {
        let mut out = [0; 100];
        let mut writer = Writer::new(&mut out);
        write(&mut writer).expect("there is room");
        let len = writer.len();
        out[..len].to_vec()
    };
    let read_one = |entry: &[u8]| {
        let datagram = [&[0, 9][..], entry].concat();
        let read = read::<SocketAddr, _>(&PostcardCodec, &datagram);
        read.map(|(_, entries)| std::format!("{entries:?}"))
    };
    for (answer, bytes) in answers {
        assert_eq!(written(&|it| answer.write(7, it)), bytes);
        let expected: [Entry<'_, SocketAddr>; 1] = [Entry::Answer(7, answer)];
        assert_eq!(read_one(bytes), Some(std::format!("{expected:?}")));
    }
    let later = read_one(&[129, 6, 0, 0, 0, 7, 99, 1]);
    assert!(later.is_some_and(|it| it.contains("Working")));

    let ask = Ask {
        number: 7,
        millis: 300,
        name: "load",
        payload: b"1m",
    };
    let bytes = [&[128, 15, 0, 0, 0, 7, 0, 0, 1, 44, 4][..], b"load1m"].concat();
    assert_eq!(written(&|it| ask.write(it)), bytes);
    let expected: [Entry<'_, SocketAddr>; 1] = [Entry::Question(ask)];
    assert_eq!(read_one(&bytes), Some(std::format!("{expected:?}")));
    // The name is longer than the entry, or no text.
    for (at, wrong) in [(10, 7), (11, 0xFF)] {
        let mut bytes = bytes.clone();
        bytes[at] = wrong;
        assert_eq!(read_one(&bytes), None);
    }
}

/// Rule: 2.5
#[test]
fn range_has_one_spelling() {
    let read = |range: &[u8]| {
        let datagram = [&[0, 9, 1][..], range].concat();
        let (_, entries) = read::<SocketAddr, _>(&PostcardCodec, &datagram)?;
        Some(std::format!("{entries:?}"))
    };
    for (range, bytes) in [
        (Range::ALL, &[0, 0][..]),
        (Range::ALL.part(255, 256), &[8, 0xFF, 1]),
        (Range::ALL.part(1, 1 << 32), &[32, 1]),
    ] {
        let expected: [Entry<'_, SocketAddr>; 1] = [Entry::Whole(range)];
        assert_eq!(read(bytes), Some(std::format!("{expected:?}")));
    }
    assert_eq!((read(&[0, 1]), read(&[33, 0])), (None, None));
}

/// Rule: 2.5
#[test]
fn entries_of_later_versions_are_skipped() {
    let have = [3, 0, 0, 0, 2, 0, 0, 0, 0, 5, 1, 2, 3, 4];
    let read = |entries: &[&[u8]]| {
        let datagram = [&[0, 9][..], &entries.concat()].concat();
        let (_, entries) = read::<SocketAddr, _>(&PostcardCodec, &datagram)?;
        Some(std::format!("{entries:?}"))
    };
    let alone = read(&[&have]);
    assert!(alone.as_ref().is_some_and(|it| it.contains("Have")));
    let long = [&[0xFF, 0xAC, 2][..], &[7; 300]].concat();
    for later in [&[130, 0][..], &[130, 2, 3, 4], &long] {
        assert_eq!(read(&[later, &have]), alone);
        assert_eq!(read(&[&have, later]), alone);
        assert_eq!(read(&[&have, &later[..later.len() - 1]]), None);
    }
    // Nobody knows where these end.
    for kind in [7, 127] {
        assert_eq!(read(&[&[kind, 0], &have]), None);
    }
}

/// Rule: 2.5
#[test]
fn names_tell_events_from_metadata() {
    let hashes = Hashes::new(0);
    for port in 0..100 {
        let id = owner(port);
        let name = hashes.of_member::<SocketAddr, _>(&PostcardCodec, &id);
        assert!(!is_event(name));
        let event = hashes.of_event(&PostcardCodec, &id, 1, b"x");
        assert!(is_event(event));
        assert_ne!(event, hashes.of_event(&PostcardCodec, &id, 2, b"x"));
    }
    // SipHash-2-4 of the encoded address 00 7f 00 00 01 c0 3e, computed by another implementation.
    let name = hashes.of_member::<SocketAddr, _>(&PostcardCodec, &owner(8_000));
    assert_eq!(
        (name, hashes.digest(name, 0, 1, b"hi")),
        (0x132e_896a_7bb9_1f2f, 0x02d2_e0c5)
    );
}

#[test]
fn long_value_takes_as_many_datagrams_as_were_asked_for() {
    let value: Vec<u8> = (0..250_u8).collect();
    let store = store(&value);
    let mut lines = VecDeque::from([Line::Send {
        name: 2 << 32,
        offset: 0,
        datagrams: 3,
    }]);
    let mut received = Vec::new();
    while !lines.is_empty() {
        let (datagram, rest) = page(&store, lines.make_contiguous(), 60);
        lines = rest;
        let (_, entries) = read::<SocketAddr, _>(&PostcardCodec, &datagram).expect("it is valid");
        let [Entry::Value(Part { offset, bytes, .. })] = &entries[..] else {
            panic!("{entries:?}");
        };
        assert_eq!(*offset, received.len());
        received.extend_from_slice(bytes);
    }
    assert!((100..180).contains(&received.len()) && value.starts_with(&received));
}

proptest! {
    #[test]
    fn any_bytes_are_read_or_refused(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let mut content = alloc::vec![0, 1];
        content.extend_from_slice(&bytes);
        let read = read::<SocketAddr, _>(&PostcardCodec, &content);
        prop_assert!(read.is_none_or(|(_, entries)| entries.len() <= bytes.len()));
    }
}

#[test]
fn greater_version_wins_and_then_greater_digest() {
    let version = |version, digest| Version {
        name: 0,
        version,
        digest,
    };
    assert!(version(2, 0).rank() > version(1, 9).rank());
    assert!(version(1, 9).rank() > version(1, 8).rank());
}
