//! Parsing and construction of raw datagrams, as specified in section 2.2 of `docs/PROTOCOL.md`.

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Codec as _, Envelope as _};

use crate::cluster::Id;

/// Message type tags.
const ACK: u8 = 1;
pub(super) const PING_REQ: u8 = 2;
pub(super) const INDIRECT_PING: u8 = 3;
pub(super) const INDIRECT_ACK: u8 = 4;
pub(super) const GOSSIP: u8 = 8;

/// A parsed message of an indirect probe.
#[derive(Debug, Eq, PartialEq)]
pub(super) struct IndirectMessage<'a> {
    /// [`PING_REQ`], [`INDIRECT_PING`] or [`INDIRECT_ACK`].
    pub(super) kind: u8,
    pub(super) source: Id,
    /// The probe's sequence number.
    pub(super) number: u32,
    /// The third member that the message names: the probe's target in a `PingReq`, and otherwise
    /// the member that requested the probe.
    pub(super) other: Id,
    /// The encoded header fields from the source through the sequence number. An `Ack` lays out
    /// these fields in the same way.
    head: &'a [u8],
    /// The encoded piggybacked updates.
    updates: &'a [u8],
}

impl<'a> IndirectMessage<'a> {
    /// Parses a datagram, or returns `None` if it is truncated or not part of an indirect probe.
    pub(super) fn parse(datagram: &'a [u8]) -> Option<Self> {
        let (prefix, suffix) = envelope_bytes();
        let payload = datagram.get(prefix..datagram.len().checked_sub(suffix)?)?;
        let (&kind, body) = payload.split_first()?;
        if !matches!(kind, PING_REQ | INDIRECT_PING | INDIRECT_ACK) {
            return None;
        }
        let mut rest = body;
        let source = PostcardCodec.decode_identity(&mut rest)?;
        // Skip the incarnation, a varint that ends at the first byte below 0x80.
        let more = rest.iter().take_while(|byte| **byte >= 0x80).count();
        rest = rest.get(more + 1..)?;
        let _destination: Id = PostcardCodec.decode_identity(&mut rest)?;
        let (number, mut rest) = rest.split_first_chunk()?;
        let head = &body[..body.len() - rest.len()];
        let other = PostcardCodec.decode_identity(&mut rest)?;
        Some(Self {
            kind,
            source,
            number: u32::from_be_bytes(*number),
            other,
            head,
            updates: rest,
        })
    }

    /// Creates a message with the given header fields and no updates.
    #[cfg(test)]
    pub(super) const fn new(
        kind: u8,
        source: Id,
        number: u32,
        other: Id,
    ) -> IndirectMessage<'static> {
        IndirectMessage {
            kind,
            source,
            number,
            other,
            head: &[],
            updates: &[],
        }
    }

    /// Rewrites the message as an `Ack` that matches no probe, so that the receiver applies only
    /// its updates.
    pub(super) fn to_updates_only(&self) -> Vec<u8> {
        sealed(|bytes| {
            bytes.push(ACK);
            bytes.extend(self.head);
            bytes.extend(self.updates);
        })
    }
}

/// Returns the message type tag of a datagram.
pub(super) fn kind(datagram: &[u8]) -> Option<u8> {
    let (prefix, _) = envelope_bytes();
    datagram.get(prefix).copied()
}

/// Builds an `Ack` datagram without updates, which stands in for an ack that was received over TCP.
pub(super) fn ack(from: Id, to: Id, number: u32) -> Vec<u8> {
    sealed(|bytes| {
        bytes.push(ACK);
        put_identity(bytes, from);
        let incarnation = 0;
        bytes.push(incarnation);
        put_identity(bytes, to);
        bytes.extend(number.to_be_bytes());
    })
}

/// Builds a datagram by adding the header and checksum around the bytes that `payload` writes.
fn sealed(payload: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let (prefix, suffix) = envelope_bytes();
    let mut bytes = vec![0; prefix];
    payload(&mut bytes);
    bytes.resize(bytes.len() + suffix, 0);
    CheckedEnvelope::default().seal(&mut bytes);
    bytes
}

/// Builds an indirect probe datagram with sequence number 7.
#[cfg(test)]
pub(super) fn written(
    kind: u8,
    (source, incarnation): (Id, &[u8]),
    destination: Id,
    other: Id,
    updates: &[u8],
) -> Vec<u8> {
    sealed(|bytes| {
        bytes.push(kind);
        put_identity(bytes, source);
        bytes.extend(incarnation);
        put_identity(bytes, destination);
        bytes.extend(7_u32.to_be_bytes());
        put_identity(bytes, other);
        bytes.extend(updates);
    })
}

fn envelope_bytes() -> (usize, usize) {
    let envelope = CheckedEnvelope::default();
    (envelope.prefix_bytes(), envelope.suffix_bytes())
}

pub(super) fn put_identity(bytes: &mut Vec<u8>, id: Id) {
    put(bytes, |out| PostcardCodec.encode_identity(&id, out));
}

/// Appends the output of `encode`, at most 64 bytes, to `bytes`.
pub(super) fn put(bytes: &mut Vec<u8>, encode: impl FnOnce(&mut [u8]) -> Option<usize>) {
    let mut buf = [0; 64];
    let len = encode(&mut buf).unwrap_or_else(|| unreachable!("a socket address is short"));
    bytes.extend(&buf[..len]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::id;

    /// Builds a datagram from member 1 to member 2 about member 3, with an empty update list.
    fn indirect_datagram(kind: u8, incarnation: &[u8]) -> Vec<u8> {
        written(kind, (id(1), incarnation), id(2), id(3), &[0, 0])
    }

    #[test]
    fn indirect_messages_are_parsed() {
        for kind in [PING_REQ, INDIRECT_PING, INDIRECT_ACK] {
            for incarnation in [&[0][..], &[0x80, 1], &[0xff, 0xff, 0x7f]] {
                let bytes = indirect_datagram(kind, incarnation);
                let parsed = IndirectMessage::parse(&bytes).expect("valid message");
                assert_eq!(parsed.kind, kind);
                assert_eq!(
                    (parsed.source, parsed.number, parsed.other),
                    (id(1), 7, id(3))
                );
            }
        }
    }

    #[test]
    fn other_and_truncated_messages_are_ignored() {
        for kind in [0, ACK, 5, 8, 14] {
            assert_eq!(IndirectMessage::parse(&indirect_datagram(kind, &[0])), None);
        }
        let bytes = indirect_datagram(PING_REQ, &[0]);
        let updates = 2;
        for len in 0..bytes.len() - updates {
            assert_eq!(IndirectMessage::parse(&bytes[..len]), None, "{len} bytes");
        }
    }

    #[test]
    fn updates_only_message_is_an_ack_from_the_same_member() {
        let bytes = indirect_datagram(INDIRECT_ACK, &[0x80, 1]);
        let parsed = IndirectMessage::parse(&bytes).expect("valid message");
        let expected = sealed(|bytes| {
            bytes.push(ACK);
            put_identity(bytes, id(1));
            bytes.extend([0x80, 1]);
            put_identity(bytes, id(2));
            bytes.extend(7_u32.to_be_bytes());
            bytes.extend([0, 0]);
        });
        assert_eq!(parsed.to_updates_only(), expected);
    }
}
