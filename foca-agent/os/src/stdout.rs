//! Writing to stdout.

use std::io::{self, Write as _};

use crate::blocking::Blocking;
use crate::error::Failure;

/// Writes `text` to stdout and flushes it. A broken pipe is reported as [`Failure::Unread`].
pub fn put(text: &str) -> Result<(), Failure> {
    let mut stdout = Blocking(io::stdout().lock());
    let written = stdout.write_all(text.as_bytes());
    written.and_then(|()| stdout.flush()).map_err(|error| {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Failure::Unread;
        }
        Failure::Running(format!("cannot write to stdout: {error}"))
    })
}
