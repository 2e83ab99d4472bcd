//! One datagram, decoded to its last byte. Nothing else changes before that succeeded.

use alloc::vec::Vec;

use crate::config::settings::Wire;
use crate::gossip::broadcasts::are_complete;
use crate::membership::local_member::LocalMember;
use crate::wire::accuser::Accuser;
use crate::wire::anti_entropy::Comparison;
use crate::wire::encode::COUNT_BYTES;
use crate::wire::message::Body;
use crate::wire::native::{self, EXTENSION};
use crate::{Codec, Header, Identity, Member, Message, Reject};

/// A count of no members, which could be left out. Members that know no extensions read it like none.
pub(crate) const MARK: [u8; COUNT_BYTES] = [0; COUNT_BYTES];

/// What a datagram shows about extensions.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) enum Extended {
    #[default]
    Unknown,
    /// Its sender does not take part in them.
    No,
    /// Its sender takes part in them.
    Yes,
    /// It belongs to one.
    Content,
}

/// The content of a datagram of an extension.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Extension<I> {
    /// The sender, an active member.
    pub from: I,
    /// Echo it in an answer. It proves to the sender that its datagram arrived here.
    pub nonce: u32,
    /// The most bytes that may be sent in answer, headers and envelopes included. Not limited once the sender has proved
    /// that it receives at its address.
    pub room: usize,
    /// What the sender wrote.
    pub content: Vec<u8>,
}

/// What was in the datagram behind its header. Kept for its capacity.
#[repr(C)]
pub(crate) struct Inbox<I> {
    /// Members, in their order, and who suspects them.
    pub(crate) members: Vec<(Member<I>, Accuser)>,
    /// The questions or answers of a comparison.
    pub(crate) comparison: Comparison,
    pub(crate) extended: Extended,
}

impl<I: Identity> Inbox<I> {
    pub(crate) fn new() -> Self {
        Self {
            members: Vec::new(),
            comparison: Comparison::default(),
            extended: Extended::Unknown,
        }
    }

    /// Decodes a datagram for `local`. Returns its header, and its custom broadcasts or the content of an extension.
    pub(crate) fn decode<'a, C: Codec<I>>(
        &mut self,
        codec: &C,
        local: &LocalMember<I>,
        (wire, has_extensions): (Wire, bool),
        payload: &'a [u8],
    ) -> Result<(Header<I>, &'a [u8]), Reject> {
        let is_extension = wire == Wire::Native && payload.first() == Some(&EXTENSION);
        if is_extension && !has_extensions {
            return Err(Reject::Undecodable);
        }
        let mut rest = payload;
        let header: Header<I> = match wire {
            Wire::Native => native::decode_header(codec, (local.id(), local.encoded()), &mut rest),
            Wire::Foca2 => codec.decode_header(&mut rest),
        }
        .ok_or(Reject::Undecodable)?;
        if header.src.addr() == local.id().addr() {
            return Err(Reject::FromMyself);
        }
        if !is_for(local.id(), &header) {
            return Err(Reject::NotForMe);
        }
        let third_party = header.message.third_party();
        if third_party.is_some_and(|party| party.addr() == local.id().addr()) {
            return Err(Reject::NamesMyself);
        }
        if is_extension {
            self.extended = Extended::Content;
            return Ok((header, rest));
        }
        if has_extensions {
            self.extended = shown(wire, &header.message, rest);
        }
        self.decode_body(codec, wire, header.message.kind().body, &mut rest)
            .ok_or(Reject::Undecodable)?;
        Ok((header, rest))
    }

    /// Decodes everything behind the header but custom broadcasts, which must be complete.
    fn decode_body<C: Codec<I>>(
        &mut self,
        codec: &C,
        wire: Wire,
        body: Body,
        rest: &mut &[u8],
    ) -> Option<()> {
        self.members.clear();
        if body.has_members() && !rest.is_empty() {
            self.decode_members(codec, wire, rest)?;
        }
        if matches!(body, Body::Questions | Body::Answers) {
            self.comparison.read(body, codec, rest, &mut self.members)?;
        }
        let is_complete = match body.has_broadcasts() {
            true => are_complete(rest),
            false => rest.is_empty(),
        };
        is_complete.then_some(())
    }

    fn decode_members<C: Codec<I>>(
        &mut self,
        codec: &C,
        wire: Wire,
        rest: &mut &[u8],
    ) -> Option<()> {
        const { assert!(COUNT_BYTES == size_of::<u16>()) };
        for _ in 0..foca_base::bytes::take_u16(rest)? {
            self.members.push(match wire {
                Wire::Native => native::decode_member(codec, rest)?,
                Wire::Foca2 => (codec.decode_member(rest)?, Accuser::UNKNOWN),
            });
        }
        Some(())
    }
}

/// What the rest of a datagram shows about extensions. A `Ping` or `Ack` that carries nothing ends with [`MARK`] if its
/// sender takes part in them. On `Wire::Foca2` nobody does.
fn shown<I>(wire: Wire, message: &Message<I>, rest: &[u8]) -> Extended {
    if !matches!(message, Message::Ping { .. } | Message::Ack { .. }) {
        Extended::Unknown
    } else if rest.is_empty() || wire == Wire::Foca2 {
        Extended::No
    } else if *rest == MARK {
        Extended::Yes
    } else {
        Extended::Unknown
    }
}

/// Whether a datagram is for this identity. An `Announce` is for an address. The sender of a `Ping` for an earlier
/// generation has to learn of the present one.
fn is_for<I: Identity>(id: &I, header: &Header<I>) -> bool {
    let dst = &header.dst;
    let is_for_address = matches!(header.message, Message::Announce { .. })
        || matches!(header.message, Message::Ping { .. }) && dst.generation() < id.generation();
    dst == id || is_for_address && dst.addr() == id.addr()
}
