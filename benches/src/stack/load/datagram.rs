//! The parts of the wire format that the load generator reads or writes itself, as specified in
//! section 2 of `docs/PROTOCOL.md`.

use foca_base::bytes::{Writer, take, take_u8, take_u32, take_varint};
use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Codec, Envelope as _, Identity as _, Member};
use foca_runtime::NodeId;

/// Message kinds.
pub(super) mod kind {
    pub(crate) const PING: u8 = 0;
    pub(crate) const ACK: u8 = 1;
    pub(crate) const INDIRECT_PING: u8 = 3;
    pub(crate) const INDIRECT_ACK: u8 = 4;
    pub(crate) const ANNOUNCE: u8 = 6;
    pub(crate) const GOSSIP: u8 = 8;
    pub(crate) const COMPARE: u8 = 12;
    pub(crate) const DIFFERENCES: u8 = 13;
    pub(crate) const EXTENSION: u8 = 15;
}

/// Entry types of an extension payload.
const VALUE: u8 = 5;
const QUERY: u8 = 128;
const RESPONSE: u8 = 129;

/// The body of a response after the query's number: the status *done*, the code 0, and a payload.
const RESPONSE_BODY: &[u8] = b"\0\0ok\n";

/// An upper bound on the size of a header, and of everything else that this module encodes.
const ENCODED_BYTES_MAX: usize = 256;

/// A datagram whose addressing is decoded.
#[derive(Clone)]
pub(super) struct Datagram {
    pub(super) kind: u8,
    pub(super) src: NodeId,
    pub(super) incarnation: u32,
    pub(super) dst: NodeId,
    /// The payload after the destination.
    pub(super) rest: Vec<u8>,
}

impl Datagram {
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut envelope = CheckedEnvelope::default();
        let input = &mut envelope.open(bytes).ok()?;
        let kind = take_u8(input)?;
        let src = PostcardCodec.decode_identity(input)?;
        let incarnation = take_varint(input)?;
        let dst = match kind {
            kind::ANNOUNCE => {
                NodeId::placeholder(&Codec::<NodeId>::decode_addr(&PostcardCodec, input)?)
            }
            _ => PostcardCodec.decode_identity(input)?,
        };
        Some(Self {
            kind,
            src,
            incarnation,
            dst,
            rest: input.to_vec(),
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let header = encode(|writer| {
            writer.u8(self.kind)?;
            write_identity(writer, &self.src)?;
            writer.varint(self.incarnation)?;
            match self.kind {
                kind::ANNOUNCE => writer
                    .with(|out| Codec::<NodeId>::encode_addr(&PostcardCodec, self.dst.addr(), out)),
                _ => write_identity(writer, &self.dst),
            }
        });
        let mut envelope = CheckedEnvelope::default();
        let mut bytes = vec![0; envelope.prefix_bytes()];
        bytes.extend(header);
        bytes.extend(&self.rest);
        bytes.resize(bytes.len() + envelope.suffix_bytes(), 0);
        envelope.seal(&mut bytes);
        bytes
    }

    /// Returns the extension body that responds to this datagram, or `None` if it is not a query.
    pub(super) fn query_response(&self) -> Option<Vec<u8>> {
        if self.kind != kind::EXTENSION {
            return None;
        }
        let input = &mut &self.rest[..];
        let _echo = take_u32(input)?;
        let nonce = take_u32(input)?;
        let _format = take_u8(input)?;
        let _clock = take_varint(input)?;
        let mut body = extension_start(nonce);
        loop {
            if take_u8(input)? != QUERY {
                return None;
            }
            let len = take_varint(input)?;
            let number = take(input, len as usize)?.get(..4)?;
            body.extend([RESPONSE, (number.len() + RESPONSE_BODY.len()) as u8]);
            body.extend(number);
            body.extend(RESPONSE_BODY);
            if input.is_empty() {
                return Some(body);
            }
        }
    }
}

/// Returns the body of a `Gossip` with one record.
pub(super) fn gossip_body(member: &Member<NodeId>) -> Vec<u8> {
    encode(|writer| {
        writer.bytes(&1_u16.to_be_bytes())?;
        writer.u8(member.state as u8)?;
        writer.varint(member.incarnation)?;
        write_identity(writer, &member.id)
    })
}

/// Returns the body of an extension datagram with the first version of a member's metadata.
pub(super) fn value_body(owner: &NodeId, value: &[u8]) -> Vec<u8> {
    let len = value.len() as u32;
    encode(|writer| {
        writer.bytes(&extension_start(0))?;
        writer.u8(VALUE)?;
        write_identity(writer, owner)?;
        // The version, the whole length, and the offset and length of this fragment.
        for number in [1, len, 0, len] {
            writer.varint(number)?;
        }
        writer.bytes(value)
    })
}

/// Returns the fields before an extension's entries: `echo`, a nonce, the format and the clock.
fn extension_start(echo: u32) -> Vec<u8> {
    [&echo.to_be_bytes()[..], &1_u32.to_be_bytes(), &[0, 0]].concat()
}

fn write_identity(writer: &mut Writer<'_>, id: &NodeId) -> Option<()> {
    writer.with(|out| PostcardCodec.encode_identity(id, out))
}

fn encode(write: impl FnOnce(&mut Writer<'_>) -> Option<()>) -> Vec<u8> {
    let mut bytes = [0; ENCODED_BYTES_MAX];
    let mut writer = Writer::new(&mut bytes);
    write(&mut writer).expect("the buffer is large enough");
    let len = writer.len();
    bytes[..len].to_vec()
}
