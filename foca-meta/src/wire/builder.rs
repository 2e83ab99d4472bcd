//! One datagram: as many lines of a letter as fit.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant};

use crate::outbox::Line;
use crate::query::incoming::Heard;
use crate::query::outgoing::Asked;
use crate::store::Store;
use crate::store::key::{Name, is_event, position};
use crate::user_events::age_at;
use crate::wire::entry::{
    FORMAT, Version, write_event, write_sums, write_value, write_version, write_want, write_whole,
};
use crate::wire::query::Answer;
use foca_base::bytes::Writer;
use foca_base::range_sums::Range;

/// Most versions in one range that are listed. Of more, sums are shown.
const LISTED_MAX: usize = 32;

/// What lines refer to.
pub(crate) struct Page<'a, I: Identity, C> {
    /// With the time that the machine was suspended.
    pub(crate) now: Instant,
    pub(crate) clock: u32,
    pub(crate) store: &'a Store<I>,
    pub(crate) codec: &'a C,
    /// Who receives it.
    pub(crate) to: &'a I::Addr,
    pub(crate) asked: &'a Asked<I>,
    pub(crate) heard: &'a Heard<I>,
}

/// What became of a line.
enum Written {
    Yes,
    /// The rest of it is another line.
    Partly(Line),
    /// There is no room.
    No,
}

impl<I: Identity, C: Codec<I>> Page<'_, I, C> {
    /// Writes lines until one does not fit, and removes them. Returns the length; 0 if there was nothing to say.
    pub(crate) fn write(&self, lines: &mut VecDeque<Line>, out: &mut [u8]) -> usize {
        let mut writer = Writer::new(out);
        let begins = writer.whole(|it| {
            it.u8(FORMAT)?;
            it.varint(self.clock)
        });
        let header = writer.len();
        while let Some(line) = lines.pop_front().filter(|_| begins) {
            let is_first = writer.len() == header;
            match self.write_line(line, is_first, &mut writer) {
                Written::Yes => {}
                Written::Partly(rest) => {
                    lines.push_front(rest);
                    break;
                }
                // It fits into no datagram.
                Written::No if is_first => {}
                Written::No => {
                    lines.push_front(line);
                    break;
                }
            }
        }
        match writer.len() > header {
            true => writer.len(),
            false => 0,
        }
    }

    /// As [`write`](Self::write), but leaves `excess` bytes of `out` unused. A line that cannot be split may use them, and
    /// gets a datagram of its own.
    pub(crate) fn write_short(
        &self,
        lines: &mut VecDeque<Line>,
        out: &mut [u8],
        excess: usize,
    ) -> usize {
        let is_indivisible = |line: &Line| {
            matches!(
                line,
                Line::PaddedCheck(_) | Line::Question(..) | Line::Answer(_)
            ) || matches!(line, Line::Send { name, .. } if is_event(*name))
        };
        while excess > 0 && lines.front().is_some_and(is_indivisible) {
            let len = self.write(&mut lines.drain(..1).collect(), out);
            if len > 0 {
                return len;
            }
        }
        let room = out.len().saturating_sub(excess);
        self.write(lines, &mut out[..room])
    }

    fn write_line(&self, line: Line, is_first: bool, writer: &mut Writer<'_>) -> Written {
        let is_written = match line {
            Line::Sum => {
                let sum = self.store.sum(Range::ALL);
                writer.whole(|it| write_sums(it, Range::ALL, &[sum]))
            }
            Line::Check(name) => writer.whole(|writer| write_check(writer, name)),
            Line::PaddedCheck(name) => {
                is_first && writer.whole(|writer| write_padded_check(writer, name))
            }
            Line::SyncCheck => {
                let sum = !self.store.sum(Range::ALL);
                writer.whole(|writer| write_sums(writer, Range::ALL, &[sum]))
            }
            Line::Show(range) => return self.show(range, is_first, writer),
            Line::Tell(name) | Line::Have(name) => {
                let Some(item) = self.store.get(name) else {
                    return Written::Yes;
                };
                let (version, is_news) = (Version::of(name, item), matches!(line, Line::Tell(_)));
                writer.whole(|it| write_version(it, version, is_news))
            }
            Line::Want { name, offset } => writer.whole(|it| write_want(it, name, offset)),
            Line::Send {
                name,
                offset,
                datagrams,
            } => return self.send(name, offset, datagrams, is_first, writer),
            Line::Question(number, millis) => {
                let Some(open) = self.asked.get(number) else {
                    return Written::Yes;
                };
                writer.whole(|it| open.ask(number, millis).write(it))
            }
            Line::Answer(number) => {
                let answer = self.heard.get(self.to, number);
                let again = Answer::<&[u8]>::Again;
                writer.whole(|it| answer.write(number, it))
                    || is_first && writer.whole(|it| again.write(number, it))
            }
        };
        match is_written {
            true => Written::Yes,
            false => Written::No,
        }
    }

    /// Shows what there is in a range: few versions, or else sums.
    fn show(&self, range: Range, is_first: bool, writer: &mut Writer<'_>) -> Written {
        let listed = self.store.list(range).take(LISTED_MAX + 1);
        let listed: Vec<Version> = listed.map(|(name, item)| Version::of(name, item)).collect();
        let is_listed = listed.len() <= LISTED_MAX
            && writer.whole(|it| {
                write_whole(it, range)?;
                let mut versions = listed.iter();
                versions.try_for_each(|version| write_version(it, *version, false))
            });
        if is_listed {
            return Written::Yes;
        }
        if !is_first && listed.len() <= LISTED_MAX {
            return Written::No;
        }
        // About four items in each part.
        let bits = range.prefix_bits().unwrap_or(32);
        let expected = self.store.shown() >> bits;
        let wanted = (expected.max(LISTED_MAX) / 4).ilog2().min(8);
        for more in (1..=wanted.min(32 - bits)).rev() {
            let parts = (0..1 << more).map(|number| range.part(number, 1 << more));
            let sums: Vec<u32> = parts.map(|part| self.store.sum(part)).collect();
            if writer.whole(|it| write_sums(it, range, &sums)) {
                return Written::Yes;
            }
            if !is_first {
                return Written::No;
            }
        }
        Written::No
    }

    /// Sends an item. One that fits into a datagram is not divided.
    fn send(
        &self,
        name: Name,
        offset: usize,
        datagrams: u8,
        is_first: bool,
        writer: &mut Writer<'_>,
    ) -> Written {
        let Some(item) = self.store.get(name) else {
            return Written::Yes;
        };
        if let Some(age) = item.age {
            let age = age_at(age, self.now);
            return match writer.whole(|it| write_event(it, self.codec, item, age)) {
                true => Written::Yes,
                false => Written::No,
            };
        }
        // It has changed, and is shorter now.
        let offset = match offset < item.bytes.len() {
            true => offset,
            false => 0,
        };
        let mut sent = None;
        let is_written = writer.whole(|it| {
            sent = write_value(it, self.codec, item, offset);
            let end = offset + sent?;
            (is_first || end == item.bytes.len()).then_some(())
        });
        let end = offset + sent.unwrap_or(0);
        if !is_written {
            Written::No
        } else if end == item.bytes.len() || datagrams <= 1 {
            Written::Yes
        } else {
            Written::Partly(Line::Send {
                name,
                offset: end,
                datagrams: datagrams - 1,
            })
        }
    }
}

/// Writes a sum for the position of `name` that is wrong on purpose, so that the peer lists what it holds there.
fn write_check(writer: &mut Writer<'_>, name: Name) -> Option<()> {
    // An empty position has the sum 0.
    const WRONG_SUM: u32 = 1;
    write_sums(writer, Range::of_prefix(position(name), 32)?, &[WRONG_SUM])
}

/// Writes a check and fills the datagram with entries that every version reads and that have no effect.
fn write_padded_check(writer: &mut Writer<'_>, name: Name) -> Option<()> {
    write_check(writer, name)?;
    let range = Range::of_prefix(position(name), 32)?;
    while writer.whole(|writer| write_whole(writer, range)) {}
    Some(())
}

/// Whether a datagram has room for so many bytes, with these identities in its headers.
pub(crate) fn fits<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
    len: usize,
    ids: &[&I],
    foca: &Foca<I, C, B>,
) -> bool {
    /// Bytes of a datagram besides its content and its identities.
    const HEADERS_BYTES: usize = 96;
    let room = foca.config().datagram_bytes_max;
    let mut out = alloc::vec![0; room];
    let encoded = ids
        .iter()
        .map(|id| foca.codec().encode_identity(id, &mut out));
    let ids: usize = encoded.map(|len| len.unwrap_or(0)).sum();
    len + HEADERS_BYTES + ids <= room
}
