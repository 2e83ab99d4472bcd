//! Both codecs on `Wire::Foca2`, against fixed bytes and the published `foca` crates.

use foca_core::{Header, Member, Message, State};
use proptest::prelude::*;
use proptest::sample::Index;

use crate::support::peers::{
    Format, header_bytes, headers, hex, member_bytes, members, read_header, read_member,
};
use crate::support::strategies::{self, borrowed, socket_addr};
use crate::{golden_bincode, golden_postcard};

const FORMATS: [Format; 2] = [golden_postcard::FORMAT, golden_bincode::FORMAT];

/// Rule: 3.1
#[test]
fn headers_match_the_test_vectors() {
    for format in FORMATS {
        let Format {
            name, ours, theirs, ..
        } = format;
        for (header, bytes) in headers().iter().zip(format.headers.map(hex)) {
            let read = Some((header.clone(), bytes.len()));
            assert_eq!(header_bytes(ours, header), bytes, "{name}: {header:?}");
            assert_eq!((theirs.header_bytes)(header), bytes, "{name}: {header:?}");
            assert_eq!(read_header(ours, &bytes), read, "{name}");
            assert_eq!((theirs.read_header)(&bytes), read, "{name}");
        }
    }
}

/// Rule: 3.1
#[test]
fn members_match_the_test_vectors() {
    for format in FORMATS {
        let Format {
            name, ours, theirs, ..
        } = format;
        for (member, bytes) in members().iter().zip(format.members.map(hex)) {
            let read = Some((*member, bytes.len()));
            assert_eq!(member_bytes(ours, member), bytes, "{name}: {member:?}");
            assert_eq!((theirs.member_bytes)(member), bytes, "{name}: {member:?}");
            assert_eq!(read_member(ours, &bytes), read, "{name}");
            assert_eq!((theirs.read_member)(&bytes), read, "{name}");
        }
    }
}

/// Rule: 3.2
#[test]
fn unrepresentable_values_encode_as_the_nearest() {
    let left = Member {
        state: State::Left,
        incarnation: 70_000,
        ..members()[2]
    };
    let [ping, announce, challenge] = [
        Message::Ping {
            number: 0xABCD_EF07,
        },
        Message::Announce { nonce: 1, proof: 2 },
        Message::Challenge { echo: 0, cookie: 0 },
    ]
    .map(|message| Header {
        message,
        ..headers()[0]
    });
    for format in FORMATS {
        let Format { name, ours, .. } = format;
        assert_eq!(member_bytes(ours, &left), hex(format.members[2]), "{name}");
        assert_eq!(header_bytes(ours, &ping), hex(format.headers[0]), "{name}");
        assert_eq!(
            header_bytes(ours, &announce),
            hex(format.headers[6]),
            "{name}"
        );
        let encoded = ours.encode_header(&borrowed(&challenge), &mut [0; 128]);
        assert_eq!(encoded, None, "{name}");
    }
}

#[test]
fn unusual_members_decode_as_in_foca() {
    for format in FORMATS {
        let Format {
            name, ours, theirs, ..
        } = format;
        for (case, bytes, is_valid) in format.unusual_members {
            let bytes = hex(bytes);
            let read = is_valid.then(|| (members()[1], bytes.len()));
            assert_eq!(read_member(ours, &bytes), read, "{name}: {case}");
            assert_eq!((theirs.read_member)(&bytes), read, "{name}: {case}");
        }
    }
}

#[test]
fn truncated_input_is_rejected_and_trailing_bytes_are_kept() {
    fn check<T: std::fmt::Debug + PartialEq>(vectors: &[&str], read: impl Fn(&[u8]) -> Option<T>) {
        for vector in vectors {
            let bytes = hex(vector);
            for length in 0..bytes.len() {
                assert_eq!(read(&bytes[..length]), None, "{length} bytes of {vector}");
            }
            let longer = [&bytes[..], &[0, 3]].concat();
            assert_eq!(read(&longer), read(&bytes), "{vector}");
        }
    }

    for format in FORMATS {
        check(&format.headers, |bytes| read_header(format.ours, bytes));
        check(&format.headers, format.theirs.read_header);
        check(&format.members, |bytes| read_member(format.ours, bytes));
        check(&format.members, format.theirs.read_member);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn headers_round_trip_through_both_crates(header in strategies::header(socket_addr())) {
        for Format { name, ours, theirs, .. } in FORMATS {
            let bytes = header_bytes(ours, &header);
            prop_assert_eq!(&bytes, &(theirs.header_bytes)(&header), "{}", name);
            let read = Some((header.clone(), bytes.len()));
            prop_assert_eq!(&read_header(ours, &bytes), &read, "{}", name);
            prop_assert_eq!(&(theirs.read_header)(&bytes), &read, "{}", name);
        }
    }

    #[test]
    fn members_round_trip_through_both_crates(member in strategies::member(socket_addr())) {
        for Format { name, ours, theirs, .. } in FORMATS {
            let bytes = member_bytes(ours, &member);
            prop_assert_eq!(&bytes, &(theirs.member_bytes)(&member), "{}", name);
            let read = Some((member, bytes.len()));
            prop_assert_eq!(&read_member(ours, &bytes), &read, "{}", name);
            prop_assert_eq!(&(theirs.read_member)(&bytes), &read, "{}", name);
        }
    }

    #[test]
    fn damaged_bytes_decode_as_in_foca(
        header in strategies::header(socket_addr()),
        member in strategies::member(socket_addr()),
        damage in prop::collection::vec((any::<Index>(), any::<u8>()), 1..4),
    ) {
        for Format { name, ours, theirs, .. } in FORMATS {
            let mut bytes = header_bytes(ours, &header);
            damage.iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = *byte);
            prop_assert_eq!(read_header(ours, &bytes), (theirs.read_header)(&bytes), "{}", name);
            let mut bytes = member_bytes(ours, &member);
            damage.iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = *byte);
            prop_assert_eq!(read_member(ours, &bytes), (theirs.read_member)(&bytes), "{}", name);
        }
    }
}
