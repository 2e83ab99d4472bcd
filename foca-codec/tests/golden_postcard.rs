//! `PostcardCodec` on `Wire::Foca2` against fixed bytes and the published `foca` 2.0.0.

use crate::support::{peers, strategies};

use foca_codec::PostcardCodec;
use foca_core::{Header, Member, Message, State};
use peers::{
    Ours, addr, header_bytes, headers, hex, member_bytes, members, peer, read_header, read_member,
};
use proptest::prelude::*;
use strategies::borrowed;

peer!(foca, foca::PostcardCodec);

const OURS: &Ours = &PostcardCodec;

/// From 127.0.0.1:8000 at incarnation 300 to 10.0.0.2:7946; third party [2001:db8::1]:9000.
const HEADERS: [&str; 11] = [
    // Ping 7
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 00 07",
    // Ack 7
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 01 07",
    // PingReq, IndirectPing, IndirectAck 7
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 02 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 07",
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 03 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 07",
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 04 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 07",
    // ForwardedAck 200
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 05 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 c8",
    // Announce, Feed, Gossip, Broadcast, TurnUndead
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 06",
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 07",
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 08",
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 09",
    "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 0a",
];

/// 127.0.0.1:8000 Alive 0, 10.0.0.2:7946 Suspect 1, [2001:db8::1]:9000 Down 65535.
const MEMBERS: [&str; 3] = [
    "00 7f 00 00 01 c0 3e 00 00",
    "00 0a 00 00 02 8a 3e 01 01",
    "01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 ff ff 03 02",
];

/// Rule: 3.1
#[test]
fn headers_match_the_test_vectors() {
    for (header, bytes) in headers().iter().zip(HEADERS.map(hex)) {
        let read = Some((header.clone(), bytes.len()));
        assert_eq!(header_bytes(OURS, header), bytes, "{header:?}");
        assert_eq!(theirs::header_bytes(header), bytes, "{header:?}");
        assert_eq!(read_header(OURS, &bytes), read);
        assert_eq!(theirs::read_header(&bytes), read);
    }
}

/// Rule: 3.1
#[test]
fn members_match_the_test_vectors() {
    for (member, bytes) in members().iter().zip(MEMBERS.map(hex)) {
        let read = Some((*member, bytes.len()));
        assert_eq!(member_bytes(OURS, member), bytes, "{member:?}");
        assert_eq!(theirs::member_bytes(member), bytes, "{member:?}");
        assert_eq!(read_member(OURS, &bytes), read);
        assert_eq!(theirs::read_member(&bytes), read);
    }
}

/// Rule: 3.2
#[test]
fn unrepresentable_values_encode_as_the_nearest() {
    let [a, _, c] = members();
    let left = Member {
        state: State::Left,
        incarnation: 70_000,
        ..c
    };
    assert_eq!(member_bytes(OURS, &left), hex(MEMBERS[2]));

    let mut ping = headers()[0].clone();
    ping.message = Message::Ping {
        number: 0xABCD_EF07,
    };
    assert_eq!(header_bytes(OURS, &ping), hex(HEADERS[0]));

    let mut announce = headers()[6].clone();
    announce.message = Message::Announce { nonce: 1, proof: 2 };
    assert_eq!(header_bytes(OURS, &announce), hex(HEADERS[6]));

    let message = Message::Challenge { echo: 0, cookie: 0 };
    let challenge = Header {
        src: a.id,
        incarnation: 0,
        dst: c.id,
        message,
    };
    assert_eq!(
        OURS.encode_header(&borrowed(&challenge), &mut [0; 128]),
        None
    );
}

/// Both implementations treat unusual header bytes alike.
#[test]
fn unusual_headers_decode_as_in_foca() {
    let announce = |incarnation| {
        Some(Header {
            src: addr("127.0.0.1:8000"),
            incarnation,
            dst: addr("10.0.0.2:7946"),
            message: Message::Announce { nonce: 0, proof: 0 },
        })
    };
    for (case, bytes, header) in [
        (
            "overlong port",
            "00 7f 00 00 01 c0 be 00 ac 02 00 0a 00 00 02 8a 3e 06",
            announce(300),
        ),
        (
            "overlong incarnation",
            "00 7f 00 00 01 c0 3e ac 82 00 00 0a 00 00 02 8a 3e 06",
            announce(300),
        ),
        (
            "overlong message",
            "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 86 80 80 80 00",
            announce(300),
        ),
        (
            "overlong family",
            "80 00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 06",
            announce(300),
        ),
        (
            "greatest incarnation",
            "00 7f 00 00 01 c0 3e ff ff 03 00 0a 00 00 02 8a 3e 06",
            announce(65_535),
        ),
        (
            "incarnation too great",
            "00 7f 00 00 01 c0 3e ff ff 04 00 0a 00 00 02 8a 3e 06",
            None,
        ),
        (
            "incarnation of four bytes",
            "00 7f 00 00 01 c0 3e ac 82 80 00 00 0a 00 00 02 8a 3e 06",
            None,
        ),
        (
            "message 11",
            "00 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 0b",
            None,
        ),
        (
            "family 2",
            "02 7f 00 00 01 c0 3e ac 02 00 0a 00 00 02 8a 3e 06",
            None,
        ),
        ("nothing", "", None),
    ] {
        let bytes = hex(bytes);
        let read = header.map(|header| (header, bytes.len()));
        assert_eq!(read_header(OURS, &bytes), read, "{case}");
        assert_eq!(theirs::read_header(&bytes), read, "{case}");
    }
}

#[test]
fn unusual_members_decode_as_in_foca() {
    let suspect = |incarnation| {
        Some(Member {
            id: addr("10.0.0.2:7946"),
            incarnation,
            state: State::Suspect,
        })
    };
    for (case, bytes, member) in [
        ("overlong port", "00 0a 00 00 02 8a be 00 01 01", suspect(1)),
        (
            "overlong incarnation",
            "00 0a 00 00 02 8a 3e 81 80 00 01",
            suspect(1),
        ),
        (
            "overlong state",
            "00 0a 00 00 02 8a 3e 01 81 80 00",
            suspect(1),
        ),
        (
            "incarnation too great",
            "00 0a 00 00 02 8a 3e ff ff 04 01",
            None,
        ),
        ("port too great", "00 0a 00 00 02 ff ff 04 01 01", None),
        ("state 3", "00 0a 00 00 02 8a 3e 01 03", None),
        ("family 2", "02 0a 00 00 02 8a 3e 01 01", None),
        ("nothing", "", None),
    ] {
        let bytes = hex(bytes);
        let read = member.map(|member| (member, bytes.len()));
        assert_eq!(read_member(OURS, &bytes), read, "{case}");
        assert_eq!(theirs::read_member(&bytes), read, "{case}");
    }
}

#[test]
fn truncated_input_is_rejected_and_trailing_bytes_are_kept() {
    for bytes in HEADERS.map(hex) {
        for length in 0..bytes.len() {
            assert_eq!(read_header(OURS, &bytes[..length]), None);
            assert_eq!(theirs::read_header(&bytes[..length]), None);
        }
        let longer = [&bytes[..], &[0, 3]].concat();
        assert_eq!(read_header(OURS, &longer), read_header(OURS, &bytes));
        assert_eq!(theirs::read_header(&longer), theirs::read_header(&bytes));
    }
    for bytes in MEMBERS.map(hex) {
        for length in 0..bytes.len() {
            assert_eq!(read_member(OURS, &bytes[..length]), None);
            assert_eq!(theirs::read_member(&bytes[..length]), None);
        }
        let longer = [&bytes[..], &[0, 3]].concat();
        assert_eq!(read_member(OURS, &longer), read_member(OURS, &bytes));
        assert_eq!(theirs::read_member(&longer), theirs::read_member(&bytes));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn headers_round_trip_through_both_crates(
        header in strategies::header(strategies::socket_addr()),
    ) {
        let bytes = header_bytes(OURS, &header);
        prop_assert_eq!(&bytes, &theirs::header_bytes(&header));
        let read = Some((header, bytes.len()));
        prop_assert_eq!(&read_header(OURS, &bytes), &read);
        prop_assert_eq!(&theirs::read_header(&bytes), &read);
    }

    #[test]
    fn members_round_trip_through_both_crates(
        member in strategies::member(strategies::socket_addr()),
    ) {
        let bytes = member_bytes(OURS, &member);
        prop_assert_eq!(&bytes, &theirs::member_bytes(&member));
        let read = Some((member, bytes.len()));
        prop_assert_eq!(&read_member(OURS, &bytes), &read);
        prop_assert_eq!(&theirs::read_member(&bytes), &read);
    }

    #[test]
    fn damaged_bytes_decode_as_in_foca(
        header in strategies::header(strategies::socket_addr()),
        member in strategies::member(strategies::socket_addr()),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let mut bytes = header_bytes(OURS, &header);
        damage.iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = *byte);
        prop_assert_eq!(read_header(OURS, &bytes), theirs::read_header(&bytes));
        let mut bytes = member_bytes(OURS, &member);
        damage.iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = *byte);
        prop_assert_eq!(read_member(OURS, &bytes), theirs::read_member(&bytes));
    }
}
