//! The dialled connection to one peer, and the frames queued for it.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::task::{Poll, ready};
use std::time::Duration;

use foca_core::Instant;

use crate::tcp::limits::{OUTBOUND_IDLE_TIMEOUT, REDIAL_DELAY, SEND_TIMEOUT, STALL_TIME};
use crate::tcp::network::Stream;
use crate::tcp::signal::Signal;

/// A datagram prefixed with its length.
pub(super) struct Frame(Vec<u8>);

impl Frame {
    pub(super) fn new(datagram: &[u8]) -> io::Result<Self> {
        let len = u16::try_from(datagram.len()).map_err(|_| io::ErrorKind::InvalidInput)?;
        Ok(Self([&len.to_be_bytes(), datagram].concat()))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(super) fn datagram(&self) -> &[u8] {
        &self.0[size_of::<u16>()..]
    }
}

/// A probe or join request that awaits its response.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(super) struct Request {
    pub(super) to: SocketAddr,
    pub(super) sent_at: Instant,
    pub(super) timeout: Duration,
}

pub(super) struct Peer<S> {
    pub(super) addr: SocketAddr,
    pub(super) signal: Signal,
    pub(super) queue: VecDeque<Frame>,
    /// When a frame was last written, or the queue stopped being empty.
    pub(super) active_at: Instant,
    /// Whether frames have waited for [`STALL_TIME`].
    pub(super) is_stalled: bool,
    /// Reconnects since a frame was last written.
    pub(super) reconnects: usize,
    pub(super) dialled_at: Instant,
    /// When the peer last responded to a request, or else `dialled_at`.
    pub(super) proven_at: Instant,
    /// The first request since `proven_at`.
    pub(super) request: Option<Request>,
    /// The connection, or the first connection attempt. That attempt continues when a second one
    /// starts, because the path may just be slow.
    stream: Option<S>,
    /// The second, parallel connection attempt and its schedule. `None` once connected.
    redial: Option<Redial<S>>,
    /// How much of the first frame was written.
    written: usize,
}

struct Redial<S> {
    stream: Option<S>,
    next_at: Instant,
    delay: Duration,
}

impl<S: Stream> Peer<S> {
    pub(super) const fn new(addr: SocketAddr, signal: Signal, now: Instant) -> Self {
        Self {
            addr,
            signal,
            queue: VecDeque::new(),
            active_at: now,
            is_stalled: false,
            reconnects: 0,
            dialled_at: now,
            proven_at: now,
            request: None,
            stream: None,
            redial: None,
            written: 0,
        }
    }

    /// Replaces the connection with the result of `dial`. A partly written frame starts over.
    pub(super) fn connect(
        &mut self,
        now: Instant,
        dial: impl FnOnce() -> io::Result<S>,
    ) -> io::Result<()> {
        self.stream = None;
        self.written = 0;
        self.redial = Some(Redial {
            stream: None,
            next_at: now + REDIAL_DELAY,
            delay: REDIAL_DELAY,
        });
        self.stream = Some(dial()?);
        Ok(())
    }

    /// Starts or restarts the second, parallel connection attempt with `dial`, if it is due.
    pub(super) fn redial(&mut self, now: Instant, dial: impl FnOnce() -> Option<S>) {
        if let Some(redial) = self.redial.as_mut().filter(|redial| redial.next_at <= now) {
            // Close the previous attempt first, so that the new one can use its descriptor.
            redial.stream = None;
            redial.stream = dial();
            redial.delay *= 2;
            redial.next_at = now + redial.delay;
            self.signal.set();
        }
    }

    pub(super) const fn is_dialling(&self) -> bool {
        self.redial.is_some()
    }

    pub(super) fn overdue_request(&self, now: Instant) -> Option<Request> {
        self.request
            .filter(|request| request.sent_at + request.timeout <= now)
    }

    /// Completes the dial and writes the queue. Returns `Ready` when the connection has ended.
    pub(super) fn poll(&mut self, now: Instant) -> Poll<io::Result<()>> {
        let cx = &mut self.signal.context();
        let Some(stream) = &mut self.stream else {
            return Poll::Ready(Ok(()));
        };

        // While two dials run, the first to connect wins.
        if let Some(redial) = &mut self.redial {
            if stream.poll_connect(cx)?.is_pending() {
                let Some(second) = &mut redial.stream else {
                    return Poll::Pending;
                };
                ready!(second.poll_connect(cx))?;
                std::mem::swap(stream, second);
            }
            self.redial = None;
        }

        // A member never writes here, so anything readable ends the connection. Checking first
        // keeps the frames for a new connection, which finds a restarted peer or is refused.
        if stream.poll_read(cx, &mut [0])?.is_ready() {
            return Poll::Ready(Ok(()));
        }

        while let Some(Frame(bytes)) = self.queue.front() {
            match ready!(stream.poll_write(cx, &bytes[self.written..]))? {
                0 => return Poll::Ready(Ok(())),
                len => self.written += len,
            }
            if self.written == bytes.len() {
                self.queue.pop_front();
                self.written = 0;
                self.active_at = now;
                self.is_stalled = false;
                self.reconnects = 0;
            }
        }
        Poll::Pending
    }

    /// Returns the time at which the connection times out. Writing a frame postpones it.
    pub(super) fn expires_at(&self) -> Instant {
        if self.queue.is_empty() {
            self.active_at + OUTBOUND_IDLE_TIMEOUT
        } else {
            self.active_at + SEND_TIMEOUT
        }
    }

    pub(super) fn deadline(&self) -> Instant {
        let deadline = if self.queue.is_empty() || self.is_stalled {
            self.expires_at()
        } else {
            self.active_at + STALL_TIME
        };
        let redial = self.redial.as_ref();
        redial.map_or(deadline, |redial| redial.next_at.min(deadline))
    }
}
