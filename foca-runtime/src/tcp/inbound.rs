//! Accepted connections, from which datagrams are read.
//!
//! Connections that have not delivered a valid datagram have their own limit, so that a flood of
//! them cannot evict members. An old sealed datagram does not count as valid, because anyone can
//! replay it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use foca_core::Instant;

use crate::tcp::counters::{Counters, Series};
use crate::tcp::dialled_peer::Frame;
use crate::tcp::limits::{
    ACCEPT_PAUSE, ACCEPTS_PER_POLL_MAX, INBOUND_IDLE_TIMEOUT, Limits, REJECTS_MAX, VERIFY_TIMEOUT,
};
use crate::tcp::network::{Network, Stream, is_out_of_files};
use crate::tcp::signal::{Signal, Task};

/// Maximum size of one read.
const CHUNK_BYTES: usize = 4_096;

/// The listener and its accepted connections. They are served round-robin, one accept or one
/// datagram per turn, so that a flood on one cannot starve the others.
pub(super) struct Inbound<S> {
    connections: Vec<Connection<S>>,
    /// Number of connections that have not delivered a valid datagram yet.
    unverified: usize,
    /// Number of unverified connections from each IP address that has any.
    unverified_by_source: BTreeMap<IpAddr, usize>,
    listener: Signal,
    accept_resumes_at: Option<Instant>,
    /// Calls to accept since `poll_recv` last returned `Pending`.
    accepts: usize,
    /// The index of the connection whose turn is next. The listener follows the last one.
    turn: usize,
    /// The index of the connection whose most recent datagram the node has yet to accept or reject.
    judged: Option<usize>,
    swept_at: Instant,
    /// A lower bound on the time at which the next connection timeout expires.
    deadline: Option<Instant>,
    chunk: Vec<u8>,
    limits: Limits,
    task: Task,
    counters: Arc<Counters>,
}

struct Connection<S> {
    stream: S,
    from: SocketAddr,
    signal: Signal,
    /// Bytes that were read but not yet delivered as a datagram. The buffer grows with the bytes
    /// that arrive, not with the length that a frame claims.
    buffer: Vec<u8>,
    /// Whether the node has accepted a datagram from this connection.
    is_verified: bool,
    /// Number of datagrams delivered to the node, valid or not.
    delivered: usize,
    rejects: usize,
    /// The frame to write before closing. See [`Inbound::respond`].
    response: Option<Frame>,
    expires_at: Instant,
}

impl<S: Stream> Connection<S> {
    /// Reads the next datagram into `out`. Returns `None` if the connection has ended.
    fn poll_datagram(&mut self, chunk: &mut [u8], out: &mut [u8]) -> Poll<Option<usize>> {
        loop {
            if let Some((prefix, rest)) = self.buffer.split_first_chunk()
                && let Some(datagram) = rest.get(..usize::from(u16::from_be_bytes(*prefix)))
            {
                let len = datagram.len().min(out.len());
                out[..len].copy_from_slice(&datagram[..len]);
                let frame_len = prefix.len() + datagram.len();
                self.buffer.drain(..frame_len);
                if self.buffer.is_empty() {
                    self.buffer = Vec::new();
                }
                self.delivered = self.delivered.saturating_add(1);
                return Poll::Ready(Some(len));
            }
            match ready!(self.stream.poll_read(&mut self.signal.context(), chunk)) {
                Ok(0) | Err(_) => return Poll::Ready(None),
                Ok(len) => self.buffer.extend_from_slice(&chunk[..len]),
            }
        }
    }

    /// Counts the whole and partial frames that have arrived but were not delivered. It reads only
    /// one more chunk, so that a flood cannot make evictions expensive.
    fn count_unread(&mut self, chunk: &mut [u8]) -> usize {
        if let Poll::Ready(Ok(len)) = self.stream.poll_read(&mut self.signal.context(), chunk) {
            self.buffer.extend_from_slice(&chunk[..len]);
        }
        let mut frames = 0;
        let mut rest = &self.buffer[..];
        while let Some((prefix, tail)) = rest.split_first_chunk() {
            frames += 1;
            let len = usize::from(u16::from_be_bytes(*prefix));
            rest = tail.get(len..).unwrap_or_default();
        }
        frames += usize::from(!rest.is_empty());
        // Garbage can look like thousands of frames.
        if self.is_verified {
            frames
        } else {
            frames.min(1)
        }
    }
}

impl<S: Stream> Inbound<S> {
    pub(super) fn new(limits: Limits, task: Task, counters: Arc<Counters>) -> Self {
        Self {
            connections: Vec::new(),
            unverified: 0,
            unverified_by_source: BTreeMap::new(),
            listener: task.signal(),
            accept_resumes_at: None,
            accepts: 0,
            turn: 0,
            judged: None,
            swept_at: Instant::ZERO,
            deadline: None,
            chunk: vec![0; CHUNK_BYTES],
            limits,
            task,
            counters,
        }
    }

    /// Marks every socket as ready, if the last sweep was at least `interval` ago.
    pub(super) fn sweep(&mut self, now: Instant, interval: Duration) {
        if now >= self.swept_at + interval {
            self.swept_at = now;
            self.listener.set();
            for connection in &self.connections {
                connection.signal.set();
            }
        }
    }

    pub(super) fn poll_recv(
        &mut self,
        network: &mut impl Network<Stream = S>,
        now: Instant,
        out: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        self.judged = None;
        loop {
            let is_full_pass = self.turn == 0;
            if let Some(received) = self.read_remaining(out) {
                return Poll::Ready(received);
            }
            self.turn = 0;
            if let Some(index) = self.excess_unverified() {
                self.evict(index, Series::UnverifiedEvicted);
            }
            if self.accepts == ACCEPTS_PER_POLL_MAX {
                self.counters.count(Series::AcceptYielded);
                // A due deadline keeps the driver busy, so it soon yields to the reactor. Waking
                // the task instead would let tokio put off the reactor, and with it every dial.
                self.wake_by(now);
                break;
            }
            if self.accept_resumes_at.is_none() && self.listener.take() {
                self.accepts += 1;
                self.accept(network, now);
            } else if is_full_pass {
                break;
            }
        }
        self.accepts = 0;
        Poll::Pending
    }

    /// Reads the connections that have not had their turn yet, until one yields a datagram.
    fn read_remaining(&mut self, out: &mut [u8]) -> Option<(usize, SocketAddr)> {
        while let Some(connection) = self.connections.get_mut(self.turn) {
            if !connection.signal.take() {
                self.turn += 1;
                continue;
            }

            if let Some(response) = &connection.response {
                // One write suffices, because the send buffer is empty. A failure is packet loss.
                let cx = &mut connection.signal.context();
                let Poll::Ready(written) = connection.stream.poll_write(cx, response.bytes())
                else {
                    self.turn += 1;
                    continue;
                };
                if written.is_ok_and(|len| len == response.bytes().len()) {
                    connection.response = None;
                }
                self.evict(self.turn, Series::Responded);
                continue;
            }

            match connection.poll_datagram(&mut self.chunk, out) {
                Poll::Pending => self.turn += 1,
                Poll::Ready(None) => self.close(self.turn, Series::ClosedByPeer),
                Poll::Ready(Some(len)) => {
                    connection.signal.set();
                    self.judged = Some(self.turn);
                    self.turn += 1;
                    return Some((len, connection.from));
                }
            }
        }
        None
    }

    /// Accepts one connection, even at the connection limit. Waiting for a free slot would leave
    /// members' connection attempts queued behind idle connections.
    fn accept(&mut self, network: &mut impl Network<Stream = S>, now: Instant) {
        let Poll::Ready(accepted) = network.poll_accept(&mut self.listener.context()) else {
            return;
        };
        self.listener.set();
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => return self.handle_accept_error(now, &error),
        };
        self.counters.count(Series::Accepted);
        self.connections.push(Connection {
            stream,
            from,
            signal: self.task.signal(),
            buffer: Vec::new(),
            is_verified: false,
            delivered: 0,
            rejects: 0,
            response: None,
            expires_at: now + VERIFY_TIMEOUT,
        });
        self.unverified += 1;
        *self.unverified_by_source.entry(from.ip()).or_default() += 1;
        self.update_gauges();
        self.wake_by(now + VERIFY_TIMEOUT);
        if let Some(index) = self.excess_unverified() {
            // It is read once more before it is evicted.
            self.connections[index].signal.set();
        }
    }

    fn handle_accept_error(&mut self, now: Instant, error: &io::Error) {
        tracing::debug!(%error, "accepting a connection failed");
        self.counters.count(Series::AcceptFailed);
        // The last unverified connection stays. It may be a joining member, and Linux reports the
        // error even if no connection is waiting.
        let is_cured = error.kind() == io::ErrorKind::ConnectionAborted
            || (is_out_of_files(error) && self.unverified > 1 && self.release_file());
        if !is_cured {
            self.accept_resumes_at = Some(now + ACCEPT_PAUSE);
            self.wake_by(now + ACCEPT_PAUSE);
        }
    }

    /// Closes an unverified connection to free its file descriptor. Returns whether there was one.
    pub(super) fn release_file(&mut self) -> bool {
        let victim = self.unverified_victim();
        if let Some(index) = victim {
            self.evict(index, Series::OutOfFiles);
        }
        victim.is_some()
    }

    /// Sends `frame` over the connection whose source is exactly `to` and that has delivered
    /// exactly one datagram, and then closes it. Returns the frame if there is no such connection.
    ///
    /// The TCP handshake has proved that address, so this does not defeat address verification.
    /// The datagram count spares a member's busy connection, whose source can equal another address
    /// through port reuse or NAT, or be claimed by a plaintext `Announce`.
    pub(super) fn respond(&mut self, frame: Frame, to: SocketAddr) -> Option<Frame> {
        // A dual-stack listener reports IPv4 sources as IPv4-mapped IPv6 addresses.
        let canonical = |addr: SocketAddr| (addr.port(), addr.ip().to_canonical());
        let mut connections = self.connections.iter_mut();
        let Some(connection) = connections.find(|connection| {
            connection.delivered == 1
                && connection.response.is_none()
                && canonical(connection.from) == canonical(to)
        }) else {
            return Some(frame);
        };
        connection.response = Some(frame);
        connection.signal.set();
        self.task.wake();
        None
    }

    pub(super) fn handle_verdict(&mut self, now: Instant, is_valid: bool) {
        let Some(index) = self.judged.take() else {
            return;
        };
        let connection = &mut self.connections[index];
        if is_valid {
            connection.expires_at = now + INBOUND_IDLE_TIMEOUT;
        }
        if connection.is_verified {
            return;
        }
        if is_valid {
            connection.is_verified = true;
            let source = connection.from.ip();
            self.uncount_unverified(source);
            self.update_gauges();
            if self.connections.len() - self.unverified > self.limits.inbound_max
                && let Some(index) = self.oldest_verified()
            {
                self.evict(index, Series::InboundEvicted);
            }
        } else {
            connection.rejects += 1;
            if connection.rejects == REJECTS_MAX {
                self.close(index, Series::Rejected);
            }
        }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    pub(super) fn handle_deadline(&mut self, now: Instant) {
        self.accept_resumes_at.take_if(|at| *at <= now);
        self.deadline = self.accept_resumes_at;
        for index in (0..self.connections.len()).rev() {
            let connection = &self.connections[index];
            if connection.expires_at > now {
                let expires_at = connection.expires_at;
                self.wake_by(expires_at);
            } else if connection.is_verified {
                self.close(index, Series::Idle);
            } else {
                self.close(index, Series::VerifyTimeout);
            }
        }
    }

    fn wake_by(&mut self, at: Instant) {
        self.deadline = Some(self.deadline.map_or(at, |deadline| deadline.min(at)));
    }

    /// Returns the unverified connection to evict, if there are too many.
    fn excess_unverified(&self) -> Option<usize> {
        (self.unverified > self.limits.unverified_max).then(|| self.unverified_victim())?
    }

    /// Returns the oldest unverified connection from the IP address that has the most of them, so
    /// that a flood from one host displaces only its own connections.
    fn unverified_victim(&self) -> Option<usize> {
        let connections = self.connections.iter().enumerate();
        connections
            .filter(|(_, connection)| !connection.is_verified)
            .min_by_key(|(_, connection)| {
                Reverse(self.unverified_by_source.get(&connection.from.ip()))
            })
            .map(|(index, _)| index)
    }

    fn uncount_unverified(&mut self, source: IpAddr) {
        self.unverified -= 1;
        if let Some(count @ 2..) = self.unverified_by_source.remove(&source) {
            self.unverified_by_source.insert(source, count - 1);
        }
    }

    /// Returns the verified connection that expires first.
    fn oldest_verified(&self) -> Option<usize> {
        (0..self.connections.len())
            .filter(|index| self.connections[*index].is_verified)
            .min_by_key(|index| self.connections[*index].expires_at)
    }

    fn evict(&mut self, index: usize, reason: Series) {
        let unread = self.connections[index].count_unread(&mut self.chunk);
        self.counters.add(Series::Unread, unread);
        self.close(index, reason);
    }

    fn close(&mut self, index: usize, reason: Series) {
        // Keeps the order of arrival, which decides what is evicted.
        let connection = self.connections.remove(index);
        self.turn -= usize::from(index < self.turn);
        self.judged = None;
        if !connection.is_verified {
            self.uncount_unverified(connection.from.ip());
        }
        if connection.response.is_some() {
            self.counters.count(Series::Undelivered);
        }
        self.counters.count(reason);
        self.update_gauges();
    }

    fn update_gauges(&self) {
        let verified = self.connections.len() - self.unverified;
        self.counters.set(Series::Inbound, verified);
        self.counters.set(Series::Unverified, self.unverified);
    }
}
