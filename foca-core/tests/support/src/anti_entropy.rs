//! Reference codec for the bodies of `Compare` and `Differences`, written from `docs/PROTOCOL.md`.

// An unexpected variant fails the test.
#![allow(clippy::wildcard_enum_match_arm)]

use foca_codec::PostcardCodec;
use foca_core::{Codec, Identity, Member, Message, State};

use crate::wire::{Packet, identity_bytes, packet, read_identity, read_varint, take, varint};

/// An inclusive range of positions in the hashed address space.
pub type Span = (u32, u32);

pub const FULL_RANGE: Span = (0, u32::MAX);

pub const FULL: u8 = 1;
pub const BUSY: u8 = 2;

/// The `forget_seconds` value of a tombstone that never expires.
pub const NEVER: u32 = u32::MAX;

/// A member record in an anti-entropy message. Tombstones also carry their remaining lifetime.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Record<I> {
    pub member: Member<I>,
    pub forget_seconds: Option<u32>,
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Entry<I> {
    All(u64),
    Split(Span),
    Members(Span, Vec<Record<I>>),
    Equal,
    Sums(Span, Vec<u32>),
}

/// The body of an anti-entropy request (`Compare`) or response (`Differences`). Only a response has
/// `applied`, the number of the request's records that changed the responder's member list.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Body<I> {
    pub flags: u8,
    pub applied: Option<u16>,
    pub entries: Vec<Entry<I>>,
}

pub fn alive<I>(id: I, incarnation: u32) -> Record<I> {
    let state = State::Alive;
    Record {
        member: Member {
            id,
            incarnation,
            state,
        },
        forget_seconds: None,
    }
}

pub fn tombstone<I>(id: I, incarnation: u32, state: State, forget_seconds: u32) -> Record<I> {
    Record {
        member: Member {
            id,
            incarnation,
            state,
        },
        forget_seconds: Some(forget_seconds),
    }
}

/// Splits `span` into `parts` equal subranges and returns the subrange at `index`.
pub fn part(span: Span, index: usize, parts: usize) -> Span {
    let width = u64::from(span.1) - u64::from(span.0) + 1;
    let start = |index: usize| u64::from(span.0) + index as u64 * width / parts as u64;
    (start(index) as u32, (start(index + 1) - 1) as u32)
}

pub fn parts(span: Span, parts: usize) -> Vec<Span> {
    (0..parts).map(|index| part(span, index, parts)).collect()
}

/// Builds a `Compare` request. `words` holds the echo and the nonce of its header.
pub fn compare<I>(src: I, dst: I, words: (u32, u32), entries: &[Entry<I>]) -> Packet<I>
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    let (echo, nonce) = words;
    let mut packet = packet(src, dst, Message::Compare { echo, nonce });
    packet.comparison = body_bytes(0, None, entries);
    packet
}

/// Builds a `Differences` response. `words` holds the echo and the nonce of its header.
pub fn differences<I>(src: I, dst: I, words: (u32, u32), entries: &[Entry<I>]) -> Packet<I>
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    flagged_differences(src, dst, words, 0, entries)
}

pub fn flagged_differences<I>(
    src: I,
    dst: I,
    words: (u32, u32),
    flags: u8,
    entries: &[Entry<I>],
) -> Packet<I>
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    let (echo, nonce) = words;
    let mut packet = packet(src, dst, Message::Differences { echo, nonce });
    packet.comparison = body_bytes(flags, Some(0), entries);
    packet
}

pub fn body_bytes<I: Identity>(flags: u8, applied: Option<u16>, entries: &[Entry<I>]) -> Vec<u8>
where
    PostcardCodec: Codec<I>,
{
    let mut bytes = vec![flags];
    bytes.extend(applied.iter().flat_map(|count| count.to_be_bytes()));
    for entry in entries {
        match entry {
            Entry::All(sum) => {
                bytes.push(0);
                bytes.extend(sum.to_be_bytes());
            }
            Entry::Split(span) => {
                bytes.push(1);
                bytes.extend(span_bytes(*span));
            }
            Entry::Members(span, records) => {
                bytes.push(2);
                bytes.extend(span_bytes(*span));
                bytes.extend(varint(records.len() as u32));
                bytes.extend(records.iter().flat_map(record_bytes));
            }
            Entry::Equal => bytes.push(3),
            Entry::Sums(span, sums) => {
                bytes.push(4);
                bytes.extend(span_bytes(*span));
                bytes.push(sums.len() as u8);
                bytes.extend(sums.iter().flat_map(|sum| sum.to_be_bytes()));
            }
        }
    }
    bytes
}

/// Encodes a range, using the short form if it is a bit prefix.
fn span_bytes((first, last): Span) -> Vec<u8> {
    let width = u64::from(last) - u64::from(first) + 1;
    if width.is_power_of_two() && u64::from(first) % width == 0 {
        let bits = 32 - width.ilog2();
        let bytes = bits.div_ceil(8) as usize;
        return [&[bits as u8], &first.to_be_bytes()[..bytes]].concat();
    }
    [&[255], &first.to_be_bytes()[..], &last.to_be_bytes()].concat()
}

pub fn record_bytes<I: Identity>(record: &Record<I>) -> Vec<u8>
where
    PostcardCodec: Codec<I>,
{
    let state = match record.member.state {
        State::Alive => 0,
        State::Suspect => 1,
        State::Down => 2,
        State::Left => 3,
    };
    let mut bytes = vec![state];
    bytes.extend(varint(record.member.incarnation));
    bytes.extend(record.forget_seconds.map(varint).unwrap_or_default());
    bytes.extend(identity_bytes(&record.member.id));
    bytes
}

impl<I: Identity> Packet<I>
where
    PostcardCodec: Codec<I>,
{
    /// Decodes the anti-entropy body of this packet.
    ///
    /// # Panics
    ///
    /// Panics if this is not a canonically encoded `Compare` or `Differences`.
    pub fn body(&self) -> Body<I> {
        let mut input = &self.comparison[..];
        let [flags] = take(&mut input);
        let is_request = matches!(self.header.message, Message::Compare { .. });
        let is_response = matches!(self.header.message, Message::Differences { .. });
        assert!(
            is_request || is_response,
            "not an anti-entropy message: {:?}",
            self.header.message
        );
        let applied = is_response.then(|| u16::from_be_bytes(take(&mut input)));
        let mut entries = vec![];
        while !input.is_empty() {
            entries.push(read_entry(&mut input));
        }
        let reencoded = body_bytes(flags, applied, &entries);
        assert_eq!(
            reencoded, self.comparison,
            "non-canonical encoding: {entries:?}"
        );
        Body {
            flags,
            applied,
            entries,
        }
    }
}

fn read_entry<I: Identity>(input: &mut &[u8]) -> Entry<I>
where
    PostcardCodec: Codec<I>,
{
    match take(input) {
        [0] => Entry::All(u64::from_be_bytes(take(input))),
        [1] => Entry::Split(read_span(input)),
        [2] => {
            let span = read_span(input);
            let count = read_varint(input);
            let records = (0..count).map(|_| read_record(input)).collect();
            Entry::Members(span, records)
        }
        [3] => Entry::Equal,
        [4] => {
            let span = read_span(input);
            let [count] = take(input);
            let sums = (0..count).map(|_| u32::from_be_bytes(take(input)));
            Entry::Sums(span, sums.collect())
        }
        [other] => panic!("unknown entry type {other}"),
    }
}

fn read_span(input: &mut &[u8]) -> Span {
    let [bits] = take(input);
    if bits == 255 {
        return (
            u32::from_be_bytes(take(input)),
            u32::from_be_bytes(take(input)),
        );
    }
    let mut first = [0; 4];
    for byte in &mut first[..usize::from(bits).div_ceil(8)] {
        [*byte] = take(input);
    }
    let first = u32::from_be_bytes(first);
    (
        first,
        first | u32::MAX.checked_shr(bits.into()).unwrap_or(0),
    )
}

fn read_record<I: Identity>(input: &mut &[u8]) -> Record<I>
where
    PostcardCodec: Codec<I>,
{
    let state = match take(input) {
        [0] => State::Alive,
        [2] => State::Down,
        [3] => State::Left,
        [other] => panic!("invalid record state {other}"),
    };
    let incarnation = read_varint(input);
    let forget_seconds = (state != State::Alive).then(|| read_varint(input));
    Record {
        member: Member {
            id: read_identity(input),
            incarnation,
            state,
        },
        forget_seconds,
    }
}
