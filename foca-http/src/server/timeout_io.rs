//! An I/O wrapper that enforces read and write timeouts.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::rt::{Read, ReadBufCursor, Write};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

use super::connection::Connection;
use crate::RejectReason;

const READ_BYTES: usize = 4_096;

/// How long to wait, after the response, for the client to close the connection. If the server
/// closed while the client was still sending, the connection would be reset and the unread response
/// discarded.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);

/// Adapts a tokio stream to hyper, and times out clients that send the request or read the response
/// too slowly.
pub(super) struct TimeoutIo<T> {
    inner: T,
    connection: Arc<Connection>,
    /// The timer for the current timeout: first the one for receiving the request headers, then the
    /// one for the phase in `waiting_for`.
    sleep: Pin<Box<Sleep>>,
    waiting_for: Option<Wait>,
}

#[derive(Clone, Copy, Eq, PartialEq)]
enum Wait {
    Writable,
    Close,
}

impl<T: AsyncRead + AsyncWrite + Unpin> TimeoutIo<T> {
    pub(super) fn new(inner: T, connection: Arc<Connection>) -> Self {
        let sleep = Box::pin(sleep(connection.limits.request_time_max));
        Self {
            inner,
            connection,
            sleep,
            waiting_for: None,
        }
    }

    /// Returns `Ready` once the connection has waited for `limit`. `wait` says what it is waiting
    /// for: a blocked write, or the client's close. The timer restarts when that changes.
    fn poll_timeout(&mut self, cx: &mut Context<'_>, wait: Wait, limit: Duration) -> Poll<()> {
        if self.waiting_for.replace(wait) != Some(wait) {
            self.sleep.set(sleep(limit));
        }
        self.sleep.as_mut().poll(cx)
    }

    /// Stops counting a streaming response toward the stream limit once the client closes its
    /// sending side. Fails if the client has disconnected.
    ///
    /// TCP cannot distinguish a close from a half-close until data is written, so the response
    /// continues, but must not lock out other clients in the meantime.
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

    fn time_out<R>(&self, reason: RejectReason) -> Poll<io::Result<R>> {
        self.connection.rejections.increment(reason);
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> Read for TimeoutIo<T> {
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
                this.time_out(RejectReason::HeadTime)
            }
        }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> Write for TimeoutIo<T> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.connection.is_response_overdue() {
            return this.time_out(RejectReason::Unread);
        }
        if let Poll::Ready(outcome) = Pin::new(&mut this.inner).poll_write(cx, bytes) {
            this.waiting_for = None;
            return Poll::Ready(outcome);
        }
        ready!(this.poll_timeout(cx, Wait::Writable, this.connection.write_timeout()));
        this.time_out(RejectReason::Unread)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        // With half-close allowed, hyper no longer reads during a response, but it flushes whenever
        // the task wakes.
        this.watch_for_close(cx)?;
        Pin::new(&mut this.inner).poll_flush(cx)
    }

    /// Shuts down the write side, then drains input until the client closes or the linger timeout
    /// expires.
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(Pin::new(&mut this.inner).poll_shutdown(cx))?;
        let mut bytes = [0; READ_BYTES];
        loop {
            if this
                .poll_timeout(cx, Wait::Close, LINGER_TIMEOUT)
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
