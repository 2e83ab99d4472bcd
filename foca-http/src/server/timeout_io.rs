//! A connection that does not wait for ever.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::rt::{Read, ReadBufCursor, Write};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::connection::Connection;
use crate::Why;

const READ_BYTES: usize = 4_096;

/// How long a reader may take to close the connection after the answer. If we closed it first while it still sends, the
/// system would take back what it has not read.
const GOODBYE_TIME_MAX: Duration = Duration::from_secs(1);

/// A stream as hyper wants it, whose other end must send its request in time, and take the answer.
pub(super) struct Paced<T> {
    inner: T,
    connection: Arc<Connection>,
    /// The time for the request, and then for what `waits_for` says.
    sleep: Pin<Box<Sleep>>,
    waits_for: Option<Wait>,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum Wait {
    Reader,
    Goodbye,
}

impl<T: AsyncRead + AsyncWrite + Unpin> Paced<T> {
    pub(super) fn new(inner: T, connection: Arc<Connection>) -> Self {
        let sleep = Box::pin(sleep(connection.bounds.request_time_max));
        Self {
            inner,
            connection,
            sleep,
            waits_for: None,
        }
    }

    /// Waits for at most this time, which begins with the first call.
    fn poll_limit(&mut self, cx: &mut Context<'_>, wait: Wait, limit: Duration) -> Poll<()> {
        if self.waits_for.replace(wait) != Some(wait) {
            self.sleep.set(sleep(limit));
        }
        self.sleep.as_mut().poll(cx)
    }

    /// Frees the slot of a stream whose client has stopped sending. Fails if the client is gone.
    ///
    /// TCP does not tell a close from a half-close until data is written, so the stream continues,
    /// but must not lock out other clients meanwhile.
    fn watch_for_close(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        while self.connection.has_slot() {
            let mut bytes = [0; READ_BYTES];
            let mut read = ReadBuf::new(&mut bytes);
            if Pin::new(&mut self.inner)
                .poll_read(cx, &mut read)?
                .is_pending()
            {
                break;
            }
            if read.filled().is_empty() {
                self.connection.release_slot();
                // On a Unix socket even an empty write fails after a full close.
                let _ = Pin::new(&mut self.inner).poll_write(cx, &[])?;
            }
        }
        Ok(())
    }

    fn give_up<R>(&self, why: Why) -> Poll<io::Result<R>> {
        self.connection.refused.count(why);
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> Read for Paced<T> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let mut bytes = [0; READ_BYTES];
        let room = buffer.remaining().min(READ_BYTES);
        let mut read = ReadBuf::new(&mut bytes[..room]);
        match Pin::new(&mut this.inner).poll_read(cx, &mut read) {
            Poll::Ready(outcome) => {
                buffer.put_slice(read.filled());
                Poll::Ready(outcome)
            }
            Poll::Pending if this.connection.has_request() => Poll::Pending,
            Poll::Pending => {
                ready!(this.sleep.as_mut().poll(cx));
                this.give_up(Why::HeadTime)
            }
        }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> Write for Paced<T> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.connection.is_over() {
            return this.give_up(Why::Unread);
        }
        if let Poll::Ready(outcome) = Pin::new(&mut this.inner).poll_write(cx, bytes) {
            this.waits_for = None;
            return Poll::Ready(outcome);
        }
        ready!(this.poll_limit(cx, Wait::Reader, this.connection.pause_max()));
        this.give_up(Why::Unread)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        // With half-close allowed, hyper no longer reads during a response, but it flushes whenever
        // the task wakes.
        this.watch_for_close(cx)?;
        Pin::new(&mut this.inner).poll_flush(cx)
    }

    /// Says that the answer is complete, and waits until the reader has closed the connection.
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(Pin::new(&mut this.inner).poll_shutdown(cx))?;
        let mut bytes = [0; READ_BYTES];
        loop {
            if this
                .poll_limit(cx, Wait::Goodbye, GOODBYE_TIME_MAX)
                .is_ready()
            {
                return Poll::Ready(Ok(()));
            }
            let mut read = ReadBuf::new(&mut bytes);
            let outcome = ready!(Pin::new(&mut this.inner).poll_read(cx, &mut read));
            if outcome.is_err() || read.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
        }
    }
}
