//! The content of a datagram: a format, the sender's clock, and entries. `docs/PROTOCOL.md` has the tables.

use alloc::vec::Vec;

use foca_core::{Codec, Identity};

use crate::config::{EVENT_BYTES_MAX, VALUE_BYTES_MAX};
use crate::store::Item;
use crate::store::key::Name;
use crate::wire::query::{ANSWER, Answer, Ask, QUESTION};
use foca_base::bytes::{Writer, take, take_u8, take_u32, take_u64, take_varint};
use foca_base::range_sums::Range;

/// The first byte. Datagrams that begin with another one are of a later format.
pub(crate) const FORMAT: u8 = 0;

/// First byte of an entry.
mod tag {
    pub(super) const SUMS: u8 = 0;
    pub(super) const WHOLE: u8 = 1;
    pub(super) const NEWS: u8 = 2;
    pub(super) const HAVE: u8 = 3;
    pub(super) const WANT: u8 = 4;
    pub(super) const VALUE: u8 = 5;
    pub(super) const EVENT: u8 = 6;
    /// This and all greater ones are followed by the length of their entry.
    pub(super) const FIRST_WITH_LENGTH: u8 = 128;
}

/// Which version of an item its sender has.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Version {
    pub(crate) name: Name,
    pub(crate) version: u32,
    pub(crate) digest: u32,
}

impl Version {
    pub(crate) const fn of<I>(name: Name, item: &Item<I>) -> Self {
        Self {
            name,
            version: item.version,
            digest: item.digest,
        }
    }

    /// What decides between two versions of the metadata of one life.
    pub(crate) const fn rank(self) -> (u32, u32) {
        (self.version, self.digest)
    }
}

/// Metadata of a member, or a part of it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Part<'a, I> {
    pub(crate) owner: I,
    pub(crate) version: u32,
    /// Length of the whole.
    pub(crate) total: usize,
    pub(crate) offset: usize,
    pub(crate) bytes: &'a [u8],
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Entry<'a, I> {
    /// The sums of equal parts of this range, in their order.
    Sums {
        range: Range,
        sums: Vec<u32>,
    },
    /// This datagram names everything that its sender has in this range.
    Whole(Range),
    /// The sender has this, and has learnt it lately.
    News(Version),
    /// The sender has this.
    Have(Version),
    /// Please send the item of this name, from this byte on.
    Want {
        name: Name,
        offset: usize,
    },
    Value(Part<'a, I>),
    Event {
        from: I,
        time: u32,
        /// Milliseconds since it was sent.
        age: u32,
        bytes: &'a [u8],
    },
    /// The sender asks the application here.
    Question(Ask<'a>),
    /// What has become of the receiver's question with this number.
    Answer(u32, Answer<&'a [u8]>),
}

/// Reads a whole datagram: the sender's clock, and the entries that this version knows. `None` if no member would have
/// written it.
pub(crate) fn read<'a, I: Identity, C: Codec<I>>(
    codec: &C,
    content: &'a [u8],
) -> Option<(u32, Vec<Entry<'a, I>>)> {
    let input = &mut &*content;
    if take_u8(input)? != FORMAT {
        return None;
    }
    let clock = take_varint(input)?;
    let mut entries = Vec::new();
    while let Some(kind) = input.first() {
        if *kind < tag::FIRST_WITH_LENGTH {
            entries.push(read_entry(codec, input)?);
        } else {
            entries.extend(read_long_entry(input)?);
        }
    }
    Some((clock, entries))
}

fn read_entry<'a, I: Identity, C: Codec<I>>(
    codec: &C,
    input: &mut &'a [u8],
) -> Option<Entry<'a, I>> {
    Some(match take_u8(input)? {
        tag::SUMS => {
            let range = read_range(input)?;
            let more = u32::from(take_u8(input)?);
            if more > 8 || range.prefix_bits()? + more > 32 {
                return None;
            }
            let sums = (0..1 << more)
                .map(|_| take_u32(input))
                .collect::<Option<_>>()?;
            Entry::Sums { range, sums }
        }
        tag::WHOLE => Entry::Whole(read_range(input)?),
        tag::NEWS => Entry::News(read_version(input)?),
        tag::HAVE => Entry::Have(read_version(input)?),
        tag::WANT => Entry::Want {
            name: take_u64(input)?,
            offset: read_length(input, VALUE_BYTES_MAX)?,
        },
        tag::VALUE => {
            let owner = codec.decode_identity(input)?;
            let version = take_varint(input)?;
            let total = read_length(input, VALUE_BYTES_MAX)?;
            let offset = read_length(input, total)?;
            let len = read_length(input, total - offset)?;
            Entry::Value(Part {
                owner,
                version,
                total,
                offset,
                bytes: take(input, len)?,
            })
        }
        tag::EVENT => {
            let from = codec.decode_identity(input)?;
            let (time, age) = (take_varint(input)?, take_varint(input)?);
            let len = read_length(input, EVENT_BYTES_MAX)?;
            Entry::Event {
                from,
                time,
                age,
                bytes: take(input, len)?,
            }
        }
        _ => return None,
    })
}

/// Reads an entry with a length. Nothing if it is one of a later version.
fn read_long_entry<'a, I>(input: &mut &'a [u8]) -> Option<Option<Entry<'a, I>>> {
    let kind = take_u8(input)?;
    let len = usize::try_from(take_varint(input)?).ok()?;
    let bytes = take(input, len)?;
    Some(match kind {
        QUESTION => Some(Entry::Question(Ask::read(bytes)?)),
        ANSWER => {
            let (number, answer) = Answer::read(bytes)?;
            Some(Entry::Answer(number, answer))
        }
        _ => None,
    })
}

fn read_version(input: &mut &[u8]) -> Option<Version> {
    Some(Version {
        name: take_u64(input)?,
        version: take_varint(input)?,
        digest: take_u32(input)?,
    })
}

fn read_length(input: &mut &[u8], most: usize) -> Option<usize> {
    let len = usize::try_from(take_varint(input)?).ok()?;
    (len <= most).then_some(len)
}

/// All ranges are prefixes: their number of bits, and their value.
fn write_range(writer: &mut Writer<'_>, range: Range) -> Option<()> {
    let bits = range.prefix_bits()?;
    writer.u8(bits as u8)?;
    writer.varint(range.first.checked_shr(32 - bits).unwrap_or(0))
}

fn read_range(input: &mut &[u8]) -> Option<Range> {
    let (bits, prefix) = (u32::from(take_u8(input)?), take_varint(input)?);
    let is_valid = bits <= 32 && u64::from(prefix) >> bits == 0;
    let first = is_valid.then(|| prefix.checked_shl(32 - bits).unwrap_or(0))?;
    Range::of_prefix(first, bits)
}

pub(crate) fn write_sums(writer: &mut Writer<'_>, range: Range, sums: &[u32]) -> Option<()> {
    writer.u8(tag::SUMS)?;
    write_range(writer, range)?;
    writer.u8(sums.len().ilog2() as u8)?;
    sums.iter().try_for_each(|sum| writer.u32(*sum))
}

pub(crate) fn write_whole(writer: &mut Writer<'_>, range: Range) -> Option<()> {
    writer.u8(tag::WHOLE)?;
    write_range(writer, range)
}

pub(crate) fn write_version(
    writer: &mut Writer<'_>,
    version: Version,
    is_news: bool,
) -> Option<()> {
    writer.u8(if is_news { tag::NEWS } else { tag::HAVE })?;
    writer.u64(version.name)?;
    writer.varint(version.version)?;
    writer.u32(version.digest)
}

pub(crate) fn write_want(writer: &mut Writer<'_>, name: Name, offset: usize) -> Option<()> {
    writer.u8(tag::WANT)?;
    writer.u64(name)?;
    writer.varint(offset as u32)
}

/// Writes metadata from `offset` on, as much of it as there is room for. Returns how much.
pub(crate) fn write_value<I: Identity, C: Codec<I>>(
    writer: &mut Writer<'_>,
    codec: &C,
    item: &Item<I>,
    offset: usize,
) -> Option<usize> {
    /// Longest length in front of the bytes.
    const LENGTH_BYTES: usize = 3;
    let rest = item.bytes.get(offset..)?;
    writer.u8(tag::VALUE)?;
    writer.with(|out| codec.encode_identity(&item.owner, out))?;
    writer.varint(item.version)?;
    writer.varint(item.bytes.len() as u32)?;
    writer.varint(offset as u32)?;
    let len = rest.len().min(writer.room().checked_sub(LENGTH_BYTES)?);
    writer.varint(len as u32)?;
    writer.bytes(&rest[..len])?;
    (len > 0 || rest.is_empty()).then_some(len)
}

pub(crate) fn write_event<I: Identity, C: Codec<I>>(
    writer: &mut Writer<'_>,
    codec: &C,
    item: &Item<I>,
    age: u32,
) -> Option<()> {
    writer.u8(tag::EVENT)?;
    writer.with(|out| codec.encode_identity(&item.owner, out))?;
    writer.varint(item.version)?;
    writer.varint(age)?;
    writer.varint(item.bytes.len() as u32)?;
    writer.bytes(&item.bytes)
}
