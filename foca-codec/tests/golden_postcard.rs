//! Test vectors of `PostcardCodec` on `Wire::Foca2`, whose reference is the published `foca` 2.0.0.

use foca_codec::PostcardCodec;
use foca_core::{Header, Message};

use crate::support::peers::{Format, Ours, addr, hex, peer, read_header};

peer!(foca, foca::PostcardCodec);

const OURS: &Ours = &PostcardCodec;

pub(crate) const FORMAT: Format = Format {
    name: "postcard",
    ours: OURS,
    theirs: theirs::CODEC,
    headers: HEADERS,
    members: MEMBERS,
    unusual_members: UNUSUAL_MEMBERS,
};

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

const UNUSUAL_MEMBERS: &[(&str, &str, bool)] = &[
    ("overlong port", "00 0a 00 00 02 8a be 00 01 01", true),
    (
        "overlong incarnation",
        "00 0a 00 00 02 8a 3e 81 80 00 01",
        true,
    ),
    ("overlong state", "00 0a 00 00 02 8a 3e 01 81 80 00", true),
    (
        "incarnation too great",
        "00 0a 00 00 02 8a 3e ff ff 04 01",
        false,
    ),
    ("port too great", "00 0a 00 00 02 ff ff 04 01 01", false),
    ("state 3", "00 0a 00 00 02 8a 3e 01 03", false),
    ("family 2", "02 0a 00 00 02 8a 3e 01 01", false),
    ("nothing", "", false),
];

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
