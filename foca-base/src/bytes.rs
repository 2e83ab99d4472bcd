//! Integer encoding and decoding. Encodings are canonical, and non-canonical input is rejected.

/// A cursor for writing into a byte slice. Writes return `None` if they do not fit.
pub struct Writer<'a> {
    out: &'a mut [u8],
    len: usize,
}

impl<'a> Writer<'a> {
    /// Creates a writer at the start of `out`.
    pub const fn new(out: &'a mut [u8]) -> Self {
        Self { out, len: 0 }
    }

    /// Returns the number of bytes written.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns the remaining capacity in bytes.
    pub const fn room(&self) -> usize {
        self.out.len() - self.len
    }

    /// Runs `write`, and rolls back its output if it fails. Returns whether it succeeded.
    pub fn whole(&mut self, write: impl FnOnce(&mut Self) -> Option<()>) -> bool {
        let before = self.len;
        let is_written = write(self).is_some();
        if !is_written {
            self.len = before;
        }
        is_written
    }

    /// Passes the unwritten space to `write`, and advances by the length that it returns.
    #[inline]
    pub fn with(&mut self, write: impl FnOnce(&mut [u8]) -> Option<usize>) -> Option<()> {
        let rest = self.out.get_mut(self.len..)?;
        let room = rest.len();
        self.len += write(rest).filter(|len| *len <= room)?;
        Some(())
    }

    /// Writes a byte slice.
    #[inline]
    pub fn bytes(&mut self, bytes: &[u8]) -> Option<()> {
        let dst = self.out.get_mut(self.len..)?.get_mut(..bytes.len())?;
        dst.copy_from_slice(bytes);
        self.len += bytes.len();
        Some(())
    }

    /// Writes one byte.
    #[inline]
    pub fn u8(&mut self, byte: u8) -> Option<()> {
        *self.out.get_mut(self.len)? = byte;
        self.len += 1;
        Some(())
    }

    /// Writes a big-endian `u32`.
    #[inline]
    pub fn u32(&mut self, word: u32) -> Option<()> {
        let dst = self.out.get_mut(self.len..)?.first_chunk_mut()?;
        *dst = word.to_be_bytes();
        self.len += dst.len();
        Some(())
    }

    /// Writes a big-endian `u64`.
    pub fn u64(&mut self, long: u64) -> Option<()> {
        self.bytes(&long.to_be_bytes())
    }

    /// Writes an unsigned LEB128 varint.
    #[inline]
    pub fn varint(&mut self, mut value: u32) -> Option<()> {
        while value >= 0x80 {
            self.u8(value as u8 | 0x80)?;
            value >>= 7;
        }
        self.u8(value as u8)
    }
}

/// Reads `len` bytes and advances `input`.
#[inline]
pub fn take<'a>(input: &mut &'a [u8], len: usize) -> Option<&'a [u8]> {
    let (bytes, rest) = input.split_at_checked(len)?;
    *input = rest;
    Some(bytes)
}

/// Reads one byte.
#[inline]
pub fn take_u8(input: &mut &[u8]) -> Option<u8> {
    input.split_off_first().copied()
}

/// Reads a big-endian `u16`.
#[inline]
pub fn take_u16(input: &mut &[u8]) -> Option<u16> {
    take_array(input).map(u16::from_be_bytes)
}

/// Reads a big-endian `u32`.
#[inline]
pub fn take_u32(input: &mut &[u8]) -> Option<u32> {
    take_array(input).map(u32::from_be_bytes)
}

/// Reads a big-endian `u64`.
pub fn take_u64(input: &mut &[u8]) -> Option<u64> {
    take_array(input).map(u64::from_be_bytes)
}

#[inline]
fn take_array<const N: usize>(input: &mut &[u8]) -> Option<[u8; N]> {
    let (bytes, rest) = input.split_first_chunk()?;
    *input = rest;
    Some(*bytes)
}

/// Reads an unsigned LEB128 varint, rejecting overlong encodings.
#[inline]
pub fn take_varint(input: &mut &[u8]) -> Option<u32> {
    if let [byte @ 0..0x80, rest @ ..] = *input {
        *input = rest;
        return Some(u32::from(*byte));
    }
    take_long_varint(input)
}

fn take_long_varint(input: &mut &[u8]) -> Option<u32> {
    let mut value = 0_u32;
    for shift in (0..35).step_by(7) {
        let byte = take_u8(input)?;
        let bits = u32::from(byte & 0x7f);
        // The fifth byte holds only four bits, and a trailing zero byte is not canonical.
        if (shift == 28 && byte > 0x0f) || (shift > 0 && byte == 0) {
            return None;
        }
        value |= bits << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn varint(value: u32) -> alloc::vec::Vec<u8> {
        let mut out = [0; 5];
        let mut writer = Writer::new(&mut out);
        writer.varint(value).unwrap();
        let len = writer.len();
        out[..len].to_vec()
    }

    #[test]
    fn varints_are_canonical() {
        assert_eq!(varint(0), [0]);
        assert_eq!(varint(127), [0x7f]);
        assert_eq!(varint(300), [0xac, 0x02]);
        assert_eq!(varint(u32::MAX), [0xff, 0xff, 0xff, 0xff, 0x0f]);
        for value in [
            0,
            1,
            127,
            128,
            300,
            16_383,
            16_384,
            1 << 21,
            1 << 28,
            u32::MAX,
        ] {
            let bytes = varint(value);
            let mut input = &bytes[..];
            assert_eq!(take_varint(&mut input), Some(value));
            assert!(input.is_empty());
            assert_eq!(take_varint(&mut &bytes[..bytes.len() - 1]), None);
        }
        for junk in [&[0x80, 0][..], &[0xff, 0xff, 0xff, 0xff, 0x1f], &[0x80; 6]] {
            assert_eq!(take_varint(&mut &junk[..]), None, "{junk:?}");
        }
    }

    #[test]
    fn a_writer_never_passes_the_end() {
        let mut out = [0; 7];
        let mut writer = Writer::new(&mut out);
        assert_eq!(writer.u32(0x0102_0304), Some(()));
        assert_eq!(writer.u32(0), None);
        assert_eq!(writer.varint(0x7FFF), Some(()));
        assert_eq!(writer.u8(0), None);
        assert_eq!(writer.with(|_| Some(7)), None);
        assert_eq!(out, [1, 2, 3, 4, 0xFF, 0xFF, 1]);
    }

    #[test]
    fn writer_writes_all_or_nothing() {
        let mut out = [9; 3];
        let mut writer = Writer::new(&mut out);
        assert!(!writer.whole(|writer| writer.u32(1)));
        assert!(writer.whole(|writer| writer.u8(1)));
        assert!(!writer.whole(|writer| {
            writer.u8(2)?;
            writer.bytes(&[3; 2])
        }));
        assert_eq!((writer.len(), writer.room()), (1, 2));
    }
}
