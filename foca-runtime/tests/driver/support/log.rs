//! Per-thread log capture.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use tracing::Dispatch;
use tracing::subscriber::{DefaultGuard, NoSubscriber, set_default};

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
pub(crate) struct Log {
    bytes: Bytes,
    _guard: DefaultGuard,
    /// With a single subscriber, `tracing` caches a callsite's interest from the first thread that
    /// reaches it. If that thread runs another test, the callsite is disabled for all threads.
    _second: Dispatch,
}

impl Log {
    pub(crate) fn begin() -> Self {
        let second = Dispatch::new(NoSubscriber::default());
        let bytes = Bytes::default();
        let writer = bytes.clone();
        let subscriber = tracing_subscriber::fmt()
            .with_writer(move || writer.clone())
            .with_ansi(false)
            .without_time()
            .with_target(false);
        Self {
            bytes,
            _guard: set_default(subscriber.finish()),
            _second: second,
        }
    }

    pub(crate) fn text(&self) -> String {
        let bytes = self.bytes.0.lock().expect("no panic").clone();
        String::from_utf8(bytes).expect("text")
    }
}
