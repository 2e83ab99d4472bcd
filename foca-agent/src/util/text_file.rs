//! Size-limited reading of UTF-8 and UTF-16 text files.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// Reads and [decodes](decode) a file of at most `bytes_max` bytes. May block if the file is a
/// pipe.
pub(crate) fn read(path: &Path, bytes_max: u64) -> io::Result<String> {
    decode(&read_limited(File::open(path)?, bytes_max)?)
}

/// Reads `source` to its end, or fails as soon as it exceeds `bytes_max`.
pub(crate) fn read_limited(source: impl Read, bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(bytes_max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        let problem = format!("it has more than {} KiB", bytes_max / 1_024);
        return Err(io::Error::new(ErrorKind::FileTooLarge, problem));
    }
    Ok(bytes)
}

/// Decodes text as UTF-16 if it starts with a UTF-16 byte order mark, and as UTF-8 otherwise. Any
/// byte order mark is stripped.
pub(crate) fn decode(bytes: &[u8]) -> io::Result<String> {
    let text = match bytes {
        [0xFF, 0xFE, utf16 @ ..] => decode_utf16(utf16, u16::from_le_bytes)?,
        [0xFE, 0xFF, utf16 @ ..] => decode_utf16(utf16, u16::from_be_bytes)?,
        _ => decode_utf8(bytes)?,
    };
    // NUL characters indicate UTF-32, or UTF-16 without a byte order mark.
    if text.contains('\0') {
        return Err(invalid("it contains NUL bytes: save it as UTF-8"));
    }
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

fn decode_utf8(bytes: &[u8]) -> io::Result<String> {
    str::from_utf8(bytes).map(str::to_owned).map_err(|error| {
        let valid = &bytes[..error.valid_up_to()];
        let line = valid.iter().filter(|byte| **byte == b'\n').count() + 1;
        invalid(format!(
            "line {line} is not in UTF-8: save the file as UTF-8"
        ))
    })
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let units = bytes.chunks(2).map(|pair| match *pair {
        [a, b] => unit([a, b]),
        // An unpaired surrogate makes the truncated unit an error.
        _ => 0xD800,
    });
    let units: Vec<u16> = units.collect();
    String::from_utf16(&units).map_err(|_| invalid("it is invalid UTF-16: save it as UTF-8"))
}

fn invalid(problem: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, problem.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endless_input_stops_at_the_limit() {
        let error = read_limited(io::repeat(b'x'), 2_048).unwrap_err();
        assert_eq!(error.to_string(), "it has more than 2 KiB");
        let exact = read_limited(io::repeat(b'x').take(2_048), 2_048);
        assert_eq!(exact.unwrap().len(), 2_048);
    }

    #[test]
    fn unsupported_encodings_are_errors() {
        for bytes in [
            &b"a\0=\0"[..],
            b"\xff\xfe\0\0a\0\0\0",
            b"\xff\xfea",
            b"\xe9",
        ] {
            let error = decode(bytes).unwrap_err().to_string();
            assert!(error.ends_with("as UTF-8"), "{error}");
        }
    }
}
