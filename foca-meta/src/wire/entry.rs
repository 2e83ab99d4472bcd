//! Encoding and decoding of a datagram's payload: a format byte, the sender's Lamport clock, and
//! entries.

use alloc::vec::Vec;

use foca_core::{Codec, Identity};

use crate::config::{EVENT_BYTES_MAX, VALUE_BYTES_MAX};
use crate::store::Item;
use crate::store::key::Key;
use crate::wire::query::{ANSWER, QUERY, Query, Response};
use foca_base::bytes::{Writer, take, take_u8, take_u32, take_u64, take_varint};
use foca_base::range_sums::Range;

/// The format version, which is the first byte of the payload. Other values are reserved for future
/// formats.
pub(crate) const FORMAT: u8 = 0;

/// Type tags: the first byte of each entry in a datagram.
mod tag {
    pub(super) const SUMS: u8 = 0;
    pub(super) const WHOLE: u8 = 1;
    pub(super) const NEWS: u8 = 2;
    pub(super) const HAVE: u8 = 3;
    pub(super) const WANT: u8 = 4;
    pub(super) const VALUE: u8 = 5;
    pub(super) const EVENT: u8 = 6;
    /// This type tag and all higher ones are followed by the entry's length, so that entries of
    /// unknown types can be skipped.
    pub(super) const FIRST_WITH_LENGTH: u8 = 128;
}

/// The key, version number and digest that identify an event or one version of a metadata value.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Version {
    pub(crate) key: Key,
    pub(crate) version: u32,
    pub(crate) digest: u32,
}

impl Version {
    pub(crate) const fn new<I>(key: Key, item: &Item<I>) -> Self {
        Self {
            key,
            version: item.version,
            digest: item.digest,
        }
    }

    /// Returns the sort key that decides between two versions of the metadata of the same member
    /// and generation. The greater one wins.
    pub(crate) const fn rank(self) -> (u32, u32) {
        (self.version, self.digest)
    }
}

/// A fragment of a member's metadata, which may be the whole value.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Fragment<'a, I> {
    pub(crate) owner: I,
    pub(crate) version: u32,
    /// The length of the whole value.
    pub(crate) total: usize,
    pub(crate) offset: usize,
    pub(crate) bytes: &'a [u8],
}

/// The wire form of a user event.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct WireEvent<'a, I> {
    pub(crate) from: I,
    pub(crate) time: u32,
    /// Milliseconds since the event was sent.
    pub(crate) age: u32,
    pub(crate) bytes: &'a [u8],
}

#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Entry<'a, I> {
    /// The digests of the equally sized subranges of the hash range `range`, in order.
    Sums {
        range: Range,
        sums: Vec<u32>,
    },
    /// A marker that this datagram lists every metadata value and event that the sender has in the
    /// hash range.
    Whole(Range),
    /// Gossip: the sender has recently learned this metadata version or event.
    News(Version),
    /// Anti-entropy: the sender holds this metadata version or event.
    Have(Version),
    /// A request for a metadata value or event, starting at byte `offset`.
    Want {
        key: Key,
        offset: usize,
    },
    Value(Fragment<'a, I>),
    Event(WireEvent<'a, I>),
    /// A query for the receiver's application.
    Query(Query<'a>),
    /// The response to the receiver's query with this number.
    Response(u32, Response<&'a [u8]>),
}

/// Decodes a payload into the sender's Lamport clock and the entries of known types. Returns `None`
/// if the payload is malformed.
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
            entries.extend(read_length_prefixed_entry(input)?);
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
            let split_bits = u32::from(take_u8(input)?);
            if split_bits > 8 || range.prefix_bits()? + split_bits > 32 {
                return None;
            }
            let sums = (0..1 << split_bits)
                .map(|_| take_u32(input))
                .collect::<Option<_>>()?;
            Entry::Sums { range, sums }
        }
        tag::WHOLE => Entry::Whole(read_range(input)?),
        tag::NEWS => Entry::News(read_version(input)?),
        tag::HAVE => Entry::Have(read_version(input)?),
        tag::WANT => Entry::Want {
            key: take_u64(input)?,
            offset: read_length(input, VALUE_BYTES_MAX)?,
        },
        tag::VALUE => {
            let owner = codec.decode_identity(input)?;
            let version = take_varint(input)?;
            let total = read_length(input, VALUE_BYTES_MAX)?;
            let offset = read_length(input, total)?;
            let len = read_length(input, total - offset)?;
            Entry::Value(Fragment {
                owner,
                version,
                total,
                offset,
                bytes: take(input, len)?,
            })
        }
        tag::EVENT => Entry::Event(WireEvent {
            from: codec.decode_identity(input)?,
            time: take_varint(input)?,
            age: take_varint(input)?,
            bytes: read_length(input, EVENT_BYTES_MAX).and_then(|len| take(input, len))?,
        }),
        _ => return None,
    })
}

/// Decodes a length-prefixed entry. Returns `Some(None)` for an unknown tag, and `None` if the
/// entry is malformed.
fn read_length_prefixed_entry<'a, I>(input: &mut &'a [u8]) -> Option<Option<Entry<'a, I>>> {
    let kind = take_u8(input)?;
    let len = usize::try_from(take_varint(input)?).ok()?;
    let bytes = take(input, len)?;
    Some(match kind {
        QUERY => Some(Entry::Query(Query::read(bytes)?)),
        ANSWER => {
            let (number, response) = Response::read(bytes)?;
            Some(Entry::Response(number, response))
        }
        _ => None,
    })
}

fn read_version(input: &mut &[u8]) -> Option<Version> {
    Some(Version {
        key: take_u64(input)?,
        version: take_varint(input)?,
        digest: take_u32(input)?,
    })
}

fn read_length(input: &mut &[u8], limit: usize) -> Option<usize> {
    let len = usize::try_from(take_varint(input)?).ok()?;
    (len <= limit).then_some(len)
}

/// Encodes a range of the hash space as a prefix: its length in bits, then its value.
fn write_range(writer: &mut Writer<'_>, range: Range) -> Option<()> {
    let bits = range.prefix_bits()?;
    writer.u8(bits as u8)?;
    writer.varint(range.first.checked_shr(32 - bits).unwrap_or(0))
}

fn read_range(input: &mut &[u8]) -> Option<Range> {
    let bits = u32::from(take_u8(input)?);
    let prefix = take_varint(input)?;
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
    is_gossip: bool,
) -> Option<()> {
    writer.u8(if is_gossip { tag::NEWS } else { tag::HAVE })?;
    writer.u64(version.key)?;
    writer.varint(version.version)?;
    writer.u32(version.digest)
}

pub(crate) fn write_want(writer: &mut Writer<'_>, key: Key, offset: usize) -> Option<()> {
    writer.u8(tag::WANT)?;
    writer.u64(key)?;
    writer.varint(offset as u32)
}

/// Writes as much of a value from `offset` on as fits, and returns the number of value bytes
/// written.
pub(crate) fn write_value<I: Identity, C: Codec<I>>(
    writer: &mut Writer<'_>,
    codec: &C,
    item: &Item<I>,
    offset: usize,
) -> Option<usize> {
    /// Maximum size, in bytes, of the varint that holds the fragment's length.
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
