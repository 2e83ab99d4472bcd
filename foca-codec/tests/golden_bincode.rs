//! Test vectors of `BincodeCodec` on `Wire::Foca2`, whose reference is the published `foca` 0.19.

use foca_codec::BincodeCodec;
use foca_codec::bincode::config;

use crate::support::peers::{Format, Ours, peer};

peer!(foca_019, foca_019::BincodeCodec(super::config::standard()));

const STANDARD: BincodeCodec = BincodeCodec(config::standard());
const OURS: &Ours = &STANDARD;

pub(crate) const FORMAT: Format = Format {
    name: "bincode",
    ours: OURS,
    theirs: theirs::CODEC,
    headers: HEADERS,
    members: MEMBERS,
    unusual_members: UNUSUAL_MEMBERS,
};

/// The test vectors of `golden_postcard.rs`. Integers up to 250 are one byte, others `fb` and two
/// bytes, little endian: port 8000 is 1f40, 7946 is 1f0a, 9000 is 2328, incarnation 300 is 012c.
const HEADERS: [&str; 11] = [
    // Ping 7
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 00 07",
    // Ack 7
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 01 07",
    // PingReq, IndirectPing, IndirectAck 7
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 02 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 fb 28 23 07",
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 03 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 fb 28 23 07",
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 04 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 fb 28 23 07",
    // ForwardedAck 200
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 05 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 fb 28 23 c8",
    // Announce, Feed, Gossip, Broadcast, TurnUndead
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 06",
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 07",
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 08",
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 09",
    "00 7f 00 00 01 fb 40 1f fb 2c 01 00 0a 00 00 02 fb 0a 1f 0a",
];

/// 127.0.0.1:8000 Alive 0, 10.0.0.2:7946 Suspect 1, [2001:db8::1]:9000 Down 65535.
const MEMBERS: [&str; 3] = [
    "00 7f 00 00 01 fb 40 1f 00 00",
    "00 0a 00 00 02 fb 0a 1f 01 01",
    "01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 fb 28 23 fb ff ff 02",
];

const UNUSUAL_MEMBERS: &[(&str, &str, bool)] = &[
    (
        "overlong incarnation",
        "00 0a 00 00 02 fb 0a 1f fb 01 00 01",
        true,
    ),
    (
        "overlong state",
        "00 0a 00 00 02 fb 0a 1f 01 fc 01 00 00 00",
        true,
    ),
    (
        "incarnation of 32 bits",
        "00 0a 00 00 02 fb 0a 1f fc 01 00 00 00 01",
        false,
    ),
    ("reserved marker", "00 0a 00 00 02 fb 0a 1f ff 01", false),
    ("state 3", "00 0a 00 00 02 fb 0a 1f 01 03", false),
    ("family 2", "02 0a 00 00 02 fb 0a 1f 01 01", false),
    ("nothing", "", false),
];

/// Bincode 1's configuration, with fixed-width integers and variant tags.
mod fixed_width {
    use super::*;
    use crate::support::peers::{
        header_bytes, headers, hex, member_bytes, members, read_header, read_member,
    };

    peer!(
        foca_019,
        foca_019::BincodeCodec(super::config::legacy().with_big_endian())
    );

    const OURS: &Ours = &BincodeCodec(config::legacy().with_big_endian());

    #[test]
    fn bytes_follow_the_configuration() {
        let member = &members()[1];
        let bytes = hex("00 00 00 00 0a 00 00 02 1f 0a 00 01 00 00 00 01");
        assert_eq!(member_bytes(OURS, member), bytes);
        assert_eq!((theirs::CODEC.member_bytes)(member), bytes);
        assert_eq!(read_member(OURS, &bytes), Some((*member, bytes.len())));
        assert_eq!(
            (theirs::CODEC.read_member)(&bytes),
            Some((*member, bytes.len()))
        );
        for header in headers() {
            let bytes = header_bytes(OURS, &header);
            assert_eq!(bytes, (theirs::CODEC.header_bytes)(&header));
            assert_eq!(
                read_header(OURS, &bytes),
                (theirs::CODEC.read_header)(&bytes)
            );
        }
    }
}
