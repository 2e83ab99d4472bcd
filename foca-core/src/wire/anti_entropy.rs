//! Wire format of anti-entropy requests (`Compare`) and responses (`Differences`), as specified in
//! `docs/PROTOCOL.md`.

use alloc::vec::Vec;

use crate::wire::accuser::Accuser;
use crate::wire::message::Body;
use crate::{Codec, Identity, Member, State};
use foca_base::bytes::{Writer, take, take_u8, take_u16, take_u32, take_u64, take_varint};
use foca_base::range_sums::{Range, Sum};

/// Flag: the sender's member table is full, so it cannot accept missing records.
pub(crate) const FULL: u8 = 1;

/// Flag: the sender is too busy to serve the request.
pub(crate) const BUSY: u8 = 2;

/// The remaining lifetime, in seconds, that marks a record as never expiring.
pub(crate) const FOREVER_SECONDS: u32 = u32::MAX;

/// First byte of an entry.
mod tag {
    pub(super) const ALL: u8 = 0;
    pub(super) const SPLIT: u8 = 1;
    pub(super) const MEMBERS: u8 = 2;
    pub(super) const EQUAL: u8 = 3;
    pub(super) const SUMS: u8 = 4;
}

/// One entry of an anti-entropy request or response.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Entry {
    /// In an anti-entropy request: the digest of the sender's whole member list.
    All(u64),
    /// In `Compare`: a request for the digests of this range's subranges.
    Split(Range),
    /// A list of `count` member records. A request (`Compare`) lists all of the sender's records in
    /// the hash range, and a response (`Differences`) those that the requester lacks.
    Members { range: Range, count: usize },
    /// In an anti-entropy response: the digests of the two whole member lists match.
    Equal,
    /// In an anti-entropy response: the digests of `count` equally sized subranges of `range`, in
    /// order.
    Sums { range: Range, count: usize },
}

/// A decoded `Compare` or `Differences` body. Its member records are stored in the inbox.
#[derive(Default)]
pub(crate) struct SyncBody {
    pub(crate) flags: u8,
    /// In `Differences`: how many records of the `Compare` changed the responder's view.
    pub(crate) applied: u16,
    pub(crate) entries: Vec<Entry>,
    pub(crate) sums: Vec<u32>,
    /// Remaining lifetime in seconds of each record in the inbox.
    pub(crate) forget_seconds: Vec<u32>,
}

impl SyncBody {
    /// Decodes a complete anti-entropy body. Returns `None` if it is malformed.
    pub(crate) fn read<I: Identity, C: Codec<I>>(
        &mut self,
        body: Body,
        codec: &C,
        input: &mut &[u8],
        inbox: &mut Vec<(Member<I>, Accuser)>,
    ) -> Option<()> {
        if cfg!(foca_small) {
            *input = &[];
            return Some(());
        }
        self.entries.clear();
        self.sums.clear();
        self.forget_seconds.clear();
        self.flags = take_u8(input).filter(|flags| *flags <= FULL | BUSY)?;
        self.applied = if body == Body::Responses {
            take_u16(input)?
        } else {
            0
        };
        while !input.is_empty() {
            let entry = self.read_entry(body, codec, input, inbox)?;
            self.entries.push(entry);
        }
        Some(())
    }

    fn read_entry<I: Identity, C: Codec<I>>(
        &mut self,
        body: Body,
        codec: &C,
        input: &mut &[u8],
        inbox: &mut Vec<(Member<I>, Accuser)>,
    ) -> Option<Entry> {
        match (take_u8(input)?, body) {
            (tag::ALL, Body::Queries) => Some(Entry::All(take_u64(input)?)),
            (tag::SPLIT, Body::Queries) => Some(Entry::Split(take_range(input)?)),
            (tag::MEMBERS, _) => {
                let range = take_range(input)?;
                let count = take_varint(input)? as usize;
                for _ in 0..count {
                    let (member, forget_seconds) = take_record(codec, input)?;
                    inbox.push((member, Accuser::UNKNOWN));
                    self.forget_seconds.push(forget_seconds);
                }
                Some(Entry::Members { range, count })
            }
            (tag::EQUAL, Body::Responses) => Some(Entry::Equal),
            (tag::SUMS, Body::Responses) => {
                let range = take_range(input)?;
                let count = usize::from(take_u8(input)?);
                if count == 0 || range.parts_max(count) < count {
                    return None;
                }
                for _ in 0..count {
                    self.sums.push(take_u32(input)?);
                }
                Some(Entry::Sums { range, count })
            }
            _ => None,
        }
    }
}

fn take_range(input: &mut &[u8]) -> Option<Range> {
    let bits = u32::from(take_u8(input)?);
    if bits == ANY_RANGE {
        let range = Range {
            first: take_u32(input)?,
            last: take_u32(input)?,
        };
        let valid = range.first <= range.last && range.prefix_bits().is_none();
        return valid.then_some(range);
    }
    let prefix = take(input, prefix_bytes(bits))?;
    let mut first = [0; 4];
    first.get_mut(..prefix.len())?.copy_from_slice(prefix);
    Range::of_prefix(u32::from_be_bytes(first), bits)
}

/// Value of the prefix length byte that marks a hash range encoded by its two bounds instead of by
/// a prefix.
const ANY_RANGE: u32 = 0xff;

const fn prefix_bytes(bits: u32) -> usize {
    bits.div_ceil(8) as usize
}

fn write_range(writer: &mut Writer<'_>, range: Range) -> Option<()> {
    let Some(bits) = range.prefix_bits() else {
        writer.u8(ANY_RANGE as u8)?;
        writer.u32(range.first)?;
        return writer.u32(range.last);
    };
    writer.u8(bits as u8)?;
    writer.bytes(&range.first.to_be_bytes()[..prefix_bytes(bits)])
}

/// Decodes a member record and its remaining lifetime in seconds.
fn take_record<I: Identity, C: Codec<I>>(codec: &C, input: &mut &[u8]) -> Option<(Member<I>, u32)> {
    let state = match take_u8(input)? {
        0 => State::Alive,
        2 => State::Down,
        3 => State::Left,
        _ => return None,
    };
    let incarnation = take_varint(input)?;
    let forget_seconds = if state.is_active() {
        FOREVER_SECONDS
    } else {
        take_varint(input)?
    };
    let id = codec.decode_identity(input)?;
    let member = Member {
        id,
        incarnation,
        state,
    };
    Some((member, forget_seconds))
}

pub(crate) fn write_all(writer: &mut Writer<'_>, digests: u64) -> Option<()> {
    writer.u8(tag::ALL)?;
    writer.u64(digests)
}

pub(crate) fn write_split(writer: &mut Writer<'_>, range: Range) -> Option<()> {
    writer.u8(tag::SPLIT)?;
    write_range(writer, range)
}

pub(crate) fn write_equal(writer: &mut Writer<'_>) -> Option<()> {
    writer.u8(tag::EQUAL)
}

pub(crate) fn write_sums(writer: &mut Writer<'_>, range: Range, sums: &[Sum]) -> Option<()> {
    writer.u8(tag::SUMS)?;
    write_range(writer, range)?;
    writer.u8(u8::try_from(sums.len()).ok()?)?;
    sums.iter()
        .try_for_each(|sum| writer.u32(sum.digests as u32))
}

/// Maximum size of an entry's header, which precedes its records or digests.
pub(crate) const HEAD_BYTES_MAX: usize = 15;

/// A member record to send in anti-entropy, with its position on the ring of address hashes.
pub(crate) struct SyncRecord<'a, I> {
    pub(crate) position: u32,
    pub(crate) member: Member<&'a I>,
    /// Remaining lifetime in seconds, if the record is a tombstone.
    pub(crate) forget_seconds: u32,
}

/// Writes as many `records` as fit. They must be sorted by their position in the hash space.
///
/// Returns the part of `range` that was covered, which ends just before the first record that did
/// not fit and so may hold none. Returns `None` if no part of it can be covered.
pub(crate) fn write_members<'a, I: Identity + 'a, C: Codec<I>>(
    writer: &mut Writer<'_>,
    codec: &C,
    mut range: Range,
    records: impl Iterator<Item = SyncRecord<'a, I>>,
) -> Option<Range> {
    writer.with(|out| {
        // Write the records first, leaving room for the longest header.
        let mut body = Writer::new(out.get_mut(HEAD_BYTES_MAX..)?);
        // Track (count, bytes) both in total and before the current position, because a range
        // cannot end between two records at the same position.
        let mut written = (0, 0);
        let mut before = (0, 0);
        let mut position = range.first;
        for record in records {
            if record.position != position {
                before = written;
                position = record.position;
            }
            if !body.whole(|writer| write_record(writer, codec, &record)) {
                if position > range.first {
                    written = before;
                    range.last = position - 1;
                } else if written.0 > 0 {
                    // More records share this position than fit in a datagram, so skip the rest.
                    range.last = position;
                } else {
                    return None;
                }
                break;
            }
            written = (written.0 + 1, body.len());
        }

        // The header's length is known only now, so move the records up to it.
        let (count, len) = written;
        let mut head = Writer::new(out);
        head.u8(tag::MEMBERS)?;
        write_range(&mut head, range)?;
        head.varint(count)?;
        let start = head.len();
        out.copy_within(HEAD_BYTES_MAX..HEAD_BYTES_MAX + len, start);
        Some(start + len)
    })?;
    Some(range)
}

/// Encodes one record. Suspects are written as alive, because anti-entropy ignores suspicions.
fn write_record<I: Identity, C: Codec<I>>(
    writer: &mut Writer<'_>,
    codec: &C,
    record: &SyncRecord<'_, I>,
) -> Option<()> {
    let Member {
        id,
        incarnation,
        state,
    } = record.member;
    let alive = state.is_active();
    writer.u8(if alive { State::Alive } else { state } as u8)?;
    writer.varint(incarnation)?;
    if !alive {
        writer.varint(record.forget_seconds)?;
    }
    writer.with(|out| codec.encode_identity(id, out))
}
