//! Reading of tags straight from a member's encoded metadata.
//!
//! A decoded map of four short tags takes ten times the memory of their encoding, and is no faster
//! to search.

use crate::metadata::tags;

/// Maximum size of a member's encoded tags for them to be searched linearly. Larger tag sets are
/// decoded into a map, so that a peer cannot make every lookup slow.
const SCAN_BYTES_MAX: usize = 1_024;

/// The byte range of the key-value pairs within a metadata value.
#[derive(Clone, Copy, Default)]
pub(crate) struct TagRange {
    start: u16,
    end: u16,
}

impl TagRange {
    /// Validates the tags in a metadata value and returns their range, which is empty if they are
    /// malformed.
    ///
    /// Returns `None` if they have to be decoded into a map instead: they are large, their keys are
    /// unsorted or repeated, or their encoding is not the shortest.
    pub(crate) fn locate(value: &[u8]) -> Option<Self> {
        let range = tags::encoded_range(value);
        if range.len() > SCAN_BYTES_MAX {
            return None;
        }
        let Ok((pairs, [])) = postcard::take_from_bytes::<Vec<(&str, &str)>>(&value[range.clone()])
        else {
            return Some(Self::default());
        };
        let range = Self {
            // Skips the number of pairs.
            start: u16::try_from(range.start + 1).ok()?,
            end: u16::try_from(range.end).ok()?,
        };
        let is_sorted = pairs.is_sorted_by(|(key, _), (next_key, _)| key < next_key);
        (is_sorted && range.scan(value).eq(pairs)).then_some(range)
    }

    /// Iterates over the tags of the metadata value in which this range was located.
    pub(crate) fn scan(self, value: &[u8]) -> TagScan<'_> {
        TagScan(&value[self.start.into()..self.end.into()])
    }
}

/// An iterator over encoded tags, which yields each key with its value.
#[derive(Clone)]
pub(crate) struct TagScan<'a>(&'a [u8]);

impl<'a> TagScan<'a> {
    /// Returns the value of a tag. Faster than `find`, because it checks only that value for UTF-8.
    pub(crate) fn get(mut self, key: &str) -> Option<&'a str> {
        loop {
            let is_match = self.take_string()? == key.as_bytes();
            let value = self.take_string()?;
            if is_match {
                return str::from_utf8(value).ok();
            }
        }
    }

    /// Consumes a string that is prefixed with its length as a varint of one or two bytes.
    fn take_string(&mut self) -> Option<&'a [u8]> {
        let (len, rest) = match self.0 {
            [len @ ..0x80, rest @ ..] => (usize::from(*len), rest),
            [low, high, rest @ ..] => (usize::from(low & 0x7F) | usize::from(*high) << 7, rest),
            _ => return None,
        };
        let (string, rest) = rest.split_at_checked(len)?;
        self.0 = rest;
        Some(string)
    }
}

impl<'a> Iterator for TagScan<'a> {
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        let key = str::from_utf8(self.take_string()?).ok()?;
        let value = str::from_utf8(self.take_string()?).ok()?;
        Some((key, value))
    }
}
