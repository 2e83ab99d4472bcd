//! The bytes behind the header of `Compare` and `Differences`, as `docs/PROTOCOL.md` has them.

use alloc::vec::Vec;

use crate::wire::accuser::Accuser;
use crate::wire::message::Body;
use crate::{Codec, Identity, Member, State};
use foca_base::bytes::{Writer, take, take_u8, take_u16, take_u32, take_u64, take_varint};
use foca_base::range_sums::{Range, Sum};

/// The sender has no room for new members, so it cannot take over what it lacks.
pub(crate) const FULL: u8 = 1;

/// The sender has no time for this now.
pub(crate) const BUSY: u8 = 2;

/// The seconds of a record that is never forgotten.
pub(crate) const FOR_EVER_SECONDS: u32 = u32::MAX;

/// First byte of an entry.
mod tag {
    pub(super) const ALL: u8 = 0;
    pub(super) const SPLIT: u8 = 1;
    pub(super) const MEMBERS: u8 = 2;
    pub(super) const EQUAL: u8 = 3;
    pub(super) const SUMS: u8 = 4;
}

/// One question or one answer.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Entry {
    /// `Compare`: the sum of the digests of everything that the sender knows.
    All(u64),
    /// `Compare`: what are the sums of the parts of this range?
    Split(Range),
    /// `Compare`: everything that the sender knows in this range. `Differences`: what the receiver
    /// lacks there. So many statements, in their order.
    Members { range: Range, count: usize },
    /// `Differences`: everything is the same.
    Equal,
    /// `Differences`: the sums of so many equal parts of this range, in their order.
    Sums { range: Range, count: usize },
}

/// A decoded `Compare` or `Differences`, without the members, which are in the inbox.
#[derive(Default)]
pub(crate) struct Comparison {
    pub(crate) flags: u8,
    /// `Differences`: how many statements of the `Compare` changed something.
    pub(crate) applied: u16,
    pub(crate) entries: Vec<Entry>,
    pub(crate) sums: Vec<u32>,
    /// For each member in the inbox: in how many seconds it is forgotten.
    pub(crate) forget_seconds: Vec<u32>,
}

impl Comparison {
    /// Decodes all of it. `None` if no member would have written it.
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
        self.applied = match body == Body::Answers {
            true => take_u16(input)?,
            false => 0,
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
            (tag::ALL, Body::Questions) => Some(Entry::All(take_u64(input)?)),
            (tag::SPLIT, Body::Questions) => Some(Entry::Split(take_range(input)?)),
            (tag::MEMBERS, _) => {
                let range = take_range(input)?;
                let count = take_varint(input)? as usize;
                for _ in 0..count {
                    let (member, forget_seconds) = take_statement(codec, input)?;
                    inbox.push((member, Accuser::UNKNOWN));
                    self.forget_seconds.push(forget_seconds);
                }
                Some(Entry::Members { range, count })
            }
            (tag::EQUAL, Body::Answers) => Some(Entry::Equal),
            (tag::SUMS, Body::Answers) => {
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

/// In place of a number of bits: a range that is no prefix.
const ANY_RANGE: u32 = 0xff;

/// Bytes that hold so many bits.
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

/// A record, and in how many seconds it is forgotten if the member is down.
fn take_statement<I: Identity, C: Codec<I>>(
    codec: &C,
    input: &mut &[u8],
) -> Option<(Member<I>, u32)> {
    let state = match take_u8(input)? {
        0 => State::Alive,
        2 => State::Down,
        3 => State::Left,
        _ => return None,
    };
    let incarnation = take_varint(input)?;
    let forget_seconds = match state.is_active() {
        true => FOR_EVER_SECONDS,
        false => take_varint(input)?,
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

/// The most bytes before the statements of a members entry, or the sums of a sums entry.
pub(crate) const HEAD_BYTES_MAX: usize = 15;

/// The record of a member, and its position in the view.
pub(crate) struct Statement<'a, I> {
    pub(crate) position: u32,
    pub(crate) member: Member<&'a I>,
    /// In how many seconds it is forgotten, if the member is down.
    pub(crate) forget_seconds: u32,
}

/// Writes statements about members, at positions that do not go back, for as long as they fit.
///
/// Returns the part of the range that was dealt with: up to the position before the first statement without room. `None` if
/// not even the first fits.
pub(crate) fn write_members<'a, I: Identity + 'a, C: Codec<I>>(
    writer: &mut Writer<'_>,
    codec: &C,
    mut range: Range,
    statements: impl Iterator<Item = Statement<'a, I>>,
) -> Option<Range> {
    writer.with(|out| {
        // The statements come first, where they will stand if the head is as long as it can be.
        let mut body = Writer::new(out.get_mut(HEAD_BYTES_MAX..)?);
        // Statements and their bytes: all, and those before the latest position. A range cannot end between two statements
        // of one position.
        let (mut written, mut before, mut position) = ((0, 0), (0, 0), range.first);
        for statement in statements {
            if statement.position != position {
                (before, position) = (written, statement.position);
            }
            if !body.whole(|it| write_statement(it, codec, &statement)) {
                if position > range.first {
                    (written, range.last) = (before, position - 1);
                } else if written.0 > 0 {
                    // More at one position than a datagram holds: the rest is left out.
                    range.last = position;
                } else {
                    return None;
                }
                break;
            }
            written = (written.0 + 1, body.len());
        }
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

/// Suspicions are not compared: a suspect is written as alive.
fn write_statement<I: Identity, C: Codec<I>>(
    writer: &mut Writer<'_>,
    codec: &C,
    statement: &Statement<'_, I>,
) -> Option<()> {
    let Member {
        id,
        incarnation,
        state,
    } = statement.member;
    let alive = state.is_active();
    writer.u8(if alive { State::Alive } else { state } as u8)?;
    writer.varint(incarnation)?;
    if !alive {
        writer.varint(statement.forget_seconds)?;
    }
    writer.with(|out| codec.encode_identity(id, out))
}
