//! Per-thread log capture.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use tracing::subscriber::{DefaultGuard, NoSubscriber, set_default};
use tracing::{Dispatch, Level};

/// A shared buffer for log output.
#[derive(Clone, Default)]
struct Bytes(Arc<Mutex<Vec<u8>>>);

impl Write for Bytes {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("no panic").write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Captures the current thread's log lines until it is dropped.
pub struct Log {
    bytes: Bytes,
    _guard: DefaultGuard,
    /// With a single subscriber, `tracing` caches a callsite's interest from the first thread that
    /// reaches it. If that thread runs another test, the callsite is disabled for all threads.
    _second: Dispatch,
}

impl Log {
    /// Starts to capture the lines that an application logs by default.
    pub fn begin() -> Self {
        Self::with_max_level(Level::INFO)
    }

    /// Starts to capture the lines up to `level`.
    pub fn with_max_level(level: Level) -> Self {
        let second = Dispatch::new(NoSubscriber::default());
        let bytes = Bytes::default();
        let writer = bytes.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_writer(move || writer.clone())
            .with_max_level(level)
            .with_ansi(false)
            .without_time()
            .with_target(false);
        Self {
            bytes,
            _guard: set_default(subscriber.finish()),
            _second: second,
        }
    }

    /// Returns the captured text.
    pub fn text(&self) -> String {
        let bytes = self.bytes.0.lock().expect("no panic").clone();
        String::from_utf8(bytes).expect("text")
    }

    /// Removes and returns the captured lines.
    pub fn take(&self) -> Vec<String> {
        let bytes = std::mem::take(&mut *self.bytes.0.lock().expect("no panic"));
        let text = String::from_utf8(bytes).expect("text");
        text.lines().map(|line| line.trim().to_owned()).collect()
    }
}
