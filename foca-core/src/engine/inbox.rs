//! Decoding of incoming datagrams. A datagram is decoded completely before it can change any state.

use alloc::vec::Vec;

use crate::config::settings::Wire;
use crate::gossip::broadcasts::are_complete;
use crate::membership::local_member::LocalMember;
use crate::wire::accuser::Accuser;
use crate::wire::anti_entropy::SyncBody;
use crate::wire::encode::COUNT_BYTES;
use crate::wire::message::Body;
use crate::wire::native::{self, EXTENSION};
use crate::{Codec, Header, Identity, Member, Message, Reject, State};

/// The bytes that advertise extension support: an explicit member count of zero, which members
/// without that support read as an empty list.
pub(crate) const MARK: [u8; COUNT_BYTES] = [0; COUNT_BYTES];

/// One in this many `Ping`s, selected by probe number, is sent without membership updates, and so
/// is its `Ack`. Only such empty datagrams can advertise extension support, and under constant
/// churn there would otherwise be none.
pub(crate) const BARE_PINGS: u32 = 8;

/// What a datagram reveals about its sender's extension support.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub(crate) enum Extended {
    #[default]
    Unknown,
    /// The sender does not support extensions.
    No,
    /// The sender supports extensions.
    Yes,
    /// The datagram carries an extension payload.
    Content,
}

/// A received extension datagram.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Extension<I> {
    /// The sender, an active member.
    pub from: I,
    /// The sender's address validation token. Echo it in the response to prove receipt.
    pub nonce: u32,
    /// Maximum total size of the responses in bytes, including headers and the checksum or
    /// encryption overhead. Unlimited once the sender's address is verified.
    pub room: usize,
    /// The extension's payload.
    pub content: Vec<u8>,
}

/// The decoded body of the current datagram. Reused to avoid allocations.
#[repr(C)]
pub(crate) struct Inbox<I> {
    /// The datagram's member records, in wire order. The record of a suspect comes with a tag that
    /// identifies the member that raised the suspicion.
    pub(crate) members: Vec<(Member<I>, Accuser)>,
    /// The body of an anti-entropy request or response.
    pub(crate) sync_body: SyncBody,
    pub(crate) extended: Extended,
}

impl<I: Identity> Inbox<I> {
    pub(crate) fn new() -> Self {
        Self {
            members: Vec::new(),
            sync_body: SyncBody::default(),
            extended: Extended::Unknown,
        }
    }

    /// Decodes a datagram addressed to `local`. Returns its header and the remaining bytes, which
    /// hold custom broadcasts or an extension payload.
    pub(crate) fn decode<'a, C: Codec<I>>(
        &mut self,
        codec: &C,
        local: &LocalMember<I>,
        wire: Wire,
        has_extensions: bool,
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

        // An ordinary datagram can show whether its sender supports extensions (EXT-5).
        if has_extensions {
            self.extended = extension_support(wire, &header.message, rest);
        }
        self.decode_body(codec, wire, header.message.kind().body, &mut rest)
            .ok_or(Reject::Undecodable)?;
        if has_extensions && self.is_unexpected_in_bare_ack(&header, rest) {
            self.extended = Extended::No;
        }
        Ok((header, rest))
    }

    /// Returns whether an `Ack` carries something that a sender with extensions would have left
    /// out.
    fn is_unexpected_in_bare_ack(&self, header: &Header<I>, broadcasts: &[u8]) -> bool {
        let is_suspicion_of_receiver = |(member, _): &(Member<I>, Accuser)| {
            member.state == State::Suspect && member.id.addr() == header.dst.addr()
        };
        matches!(header.message, Message::Ack { number } if number % BARE_PINGS == 0)
            && !(broadcasts.is_empty() && self.members.iter().all(is_suspicion_of_receiver))
    }

    /// Decodes a datagram body. Custom broadcasts are only validated, and left in `rest`.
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
        if matches!(body, Body::Queries | Body::Responses) {
            self.sync_body.read(body, codec, rest, &mut self.members)?;
        }
        let is_complete = if body.has_broadcasts() {
            are_complete(rest)
        } else {
            rest.is_empty()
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

/// Infers extension support from a datagram body. An empty `Ping` or `Ack` ends with [`MARK`] if
/// its sender supports extensions, which is never the case on `Wire::Foca2`.
fn extension_support<I>(wire: Wire, message: &Message<I>, rest: &[u8]) -> Extended {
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

/// Returns whether a datagram is addressed to `id`.
///
/// For a join request (`Announce`), only the address must match. A `Ping` to an earlier generation
/// of `id` is accepted too, because its sender needs to learn the current generation.
fn is_for<I: Identity>(id: &I, header: &Header<I>) -> bool {
    let dst = &header.dst;
    let is_for_address = matches!(header.message, Message::Announce { .. })
        || matches!(header.message, Message::Ping { .. }) && dst.generation() < id.generation();
    dst == id || is_for_address && dst.addr() == id.addr()
}
