//! Blocking writes to standard streams.

use std::io::{self, ErrorKind, Write};
use std::thread;
use std::time::Duration;

const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// A writer that waits while its stream is full. Any process that shares the stream, such as a
/// handler, can make it non-blocking.
pub struct Blocking<W>(pub W);

impl<W: Write> Write for Blocking<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        retry(|| self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        retry(|| self.0.flush())
    }
}

fn retry<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match operation() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(RETRY_INTERVAL),
            outcome => return outcome,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A stream that takes one byte, and is full on every other call.
    #[derive(Default)]
    struct Slow {
        bytes: Vec<u8>,
        is_full: bool,
    }

    impl Write for Slow {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.flush()?;
            self.bytes.write(&bytes[..1])
        }

        fn flush(&mut self) -> io::Result<()> {
            self.is_full = !self.is_full;
            if self.is_full {
                Err(ErrorKind::WouldBlock.into())
            } else {
                Ok(())
            }
        }
    }

    #[test]
    fn partial_writes_are_continued() {
        let mut writer = Blocking(Slow::default());
        writer.write_all(b"line").unwrap();
        writer.flush().unwrap();
        assert_eq!(writer.0.bytes, b"line");
    }
}
