//! A minimal `Wire::Native` parser and encoder, for injected bugs that rewrite datagrams.

use foca_codec::CheckedEnvelope;
use foca_core::{Envelope as _, MAGIC};

use crate::check::bad_datagrams::{put_identity, put_varint};
use crate::check::identity::Id;
use crate::check::wire::{HEADER_BYTES, TRAILER_BYTES, take_identity, take_varint};

const PING: u8 = 0;
pub(super) const ACK: u8 = 1;
pub(super) const PING_REQ: u8 = 2;
const FORWARDED_ACK: u8 = 5;
pub(super) const ANNOUNCE: u8 = 6;
const FEED: u8 = 7;
const GOSSIP: u8 = 8;
const BROADCAST: u8 = 9;
pub(super) const TURN_UNDEAD: u8 = 10;
const CHALLENGE: u8 = 11;
pub(super) const COMPARE: u8 = 12;
pub(super) const DIFFERENCES: u8 = 13;

pub(super) const SUSPECT: u8 = 1;
pub(super) const DOWN: u8 = 2;
pub(super) const LEFT: u8 = 3;

/// A parsed datagram.
#[derive(Clone, Debug)]
pub(super) struct Packet {
    pub(super) kind: u8,
    pub(super) source: Id,
    pub(super) incarnation: u32,
    /// The target or origin of an indirect probe.
    pub(super) third: Option<Id>,
    /// Raw bytes from the destination field up to the updates.
    middle: Vec<u8>,
    /// Updates as (state, incarnation, identity).
    pub(super) members: Vec<(u8, u32, Id)>,
    /// Raw bytes after the updates.
    pub(super) rest: Vec<u8>,
}

impl Packet {
    /// Parses a datagram. Returns `None` if it is not in the native format.
    pub(super) fn parse(datagram: &[u8]) -> Option<Self> {
        let end = datagram.len().checked_sub(TRAILER_BYTES)?;
        let mut input = datagram.get(HEADER_BYTES..end)?;
        if !datagram.starts_with(&MAGIC) {
            return None;
        }

        let (&kind, rest) = input.split_first()?;
        input = rest;
        let source = take_identity(&mut input)?;
        let incarnation = take_varint(&mut input)?;

        let behind = input;
        match kind {
            ANNOUNCE => {
                take_varint(&mut input)?;
            }
            _ => {
                take_identity(&mut input)?;
            }
        }
        let words = match kind {
            GOSSIP | BROADCAST => 0,
            ANNOUNCE | CHALLENGE | COMPARE | DIFFERENCES => 2,
            _ => 1,
        };
        input = input.get(4 * words..)?;
        let third = match kind {
            PING_REQ..=FORWARDED_ACK => Some(take_identity(&mut input)?),
            _ => None,
        };
        let middle = behind[..behind.len() - input.len()].to_vec();

        let mut members = vec![];
        if matches!(kind, PING..=FORWARDED_ACK | FEED | GOSSIP | TURN_UNDEAD) && !input.is_empty() {
            let (count, rest) = input.split_first_chunk()?;
            input = rest;
            for _ in 0..u16::from_be_bytes(*count) {
                let (state, rest) = input.split_first()?;
                input = rest;
                // The high bits of `state` may encode the origin of the update.
                let incarnation = take_varint(&mut input)?;
                members.push((*state, incarnation, take_identity(&mut input)?));
            }
        }

        let rest = input.to_vec();
        Some(Self {
            kind,
            source,
            incarnation,
            third,
            middle,
            members,
            rest,
        })
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; HEADER_BYTES];
        bytes.push(self.kind);
        put_identity(&mut bytes, self.source);
        put_varint(&mut bytes, self.incarnation);
        bytes.extend(&self.middle);
        if !self.members.is_empty() || (!self.rest.is_empty() && self.kind < 9) {
            bytes.extend((self.members.len() as u16).to_be_bytes());
        }
        for (state, incarnation, id) in &self.members {
            bytes.push(*state);
            put_varint(&mut bytes, *incarnation);
            put_identity(&mut bytes, *id);
        }
        bytes.extend(&self.rest);
        bytes.extend([0; TRAILER_BYTES]);
        CheckedEnvelope::default().seal(&mut bytes);
        bytes
    }
}

/// Applies `change` to a native datagram and re-encodes it. Other formats pass through unchanged.
pub(super) fn rewrite(datagram: &[u8], change: impl FnOnce(&mut Packet)) -> Vec<u8> {
    match Packet::parse(datagram) {
        None => datagram.to_vec(),
        Some(mut packet) => {
            change(&mut packet);
            packet.bytes()
        }
    }
}
