//! The pool of dialled connections, to which datagrams are written.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use foca_core::{Instant, RoundTrip};

use crate::log_throttle::LogThrottle;
use crate::tcp::counters::{Counters, Series};
use crate::tcp::dialled_peer::{Frame, Peer, Request};
use crate::tcp::limits::{
    IDLE_SWEEP_INTERVAL, Limits, RECONNECTS_MAX, SEND_TIMEOUT, STALL_TIME, SWEEP_INTERVAL,
    UNPROVEN_AGE_MIN,
};
use crate::tcp::network::{Stream, is_out_of_files};
use crate::tcp::signal::Task;

/// A function that starts a connection.
pub(super) type Dial<'a, S> = dyn FnMut(SocketAddr) -> io::Result<S> + 'a;

pub(super) struct Outbound<S> {
    /// The peers with a dialled connection. A linear search suffices, because there are at most
    /// `outbound_max`.
    peers: Vec<Peer<S>>,
    /// Frames for peers that have no room in `peers` yet, oldest first.
    waiting: VecDeque<Waiting>,
    /// Frames whose destination refused the connection. The driver drains this queue after each
    /// batch of sends.
    refused: VecDeque<(Frame, SocketAddr)>,
    /// The latest overdue request on a connection that existed before it. Whatever broke that
    /// connection may have broken the others too.
    unanswered: Option<Request>,
    /// The peer of the latest such request, even if it has responded since.
    last_silent: Option<SocketAddr>,
    /// Peers that have cast doubt while others responded, and so cast no more. Newest first, and at
    /// most `outbound_max`.
    exempt: VecDeque<SocketAddr>,
    /// A lower bound on the time at which the next timeout expires.
    deadline: Option<Instant>,
    dial_error_log: LogThrottle,
    limits: Limits,
    task: Task,
    counters: Arc<Counters>,
}

struct Waiting {
    frame: Frame,
    to: SocketAddr,
    expires_at: Instant,
}

impl<S: Stream> Outbound<S> {
    pub(super) const fn new(limits: Limits, task: Task, counters: Arc<Counters>) -> Self {
        Self {
            peers: Vec::new(),
            waiting: VecDeque::new(),
            refused: VecDeque::new(),
            unanswered: None,
            last_silent: None,
            exempt: VecDeque::new(),
            deadline: None,
            dial_error_log: LogThrottle::new(1),
            limits,
            task,
            counters,
        }
    }

    /// Writes or queues a frame. Fails if the peer's queue is full, or if a dial fails at once.
    pub(super) fn send(
        &mut self,
        dial: &mut Dial<'_, S>,
        now: Instant,
        frame: Frame,
        to: SocketAddr,
    ) -> io::Result<()> {
        self.close_if_broken(now, to);
        let Some(index) = self.position(to) else {
            if self.waiting.len() >= self.limits.waiting_max && self.waiting.pop_front().is_some() {
                self.counters.count(Series::WaitingFull);
            }
            let expires_at = now + SEND_TIMEOUT;
            self.waiting.push_back(Waiting {
                frame,
                to,
                expires_at,
            });
            self.wake_by(expires_at);
            return if self.make_room() {
                self.open(dial, now, to)
            } else {
                Ok(())
            };
        };
        let peer = &mut self.peers[index];
        if peer.queue.len() >= self.limits.queue_max {
            self.counters.count(Series::QueueFull);
            return Err(io::ErrorKind::WouldBlock.into());
        }
        if peer.queue.is_empty() {
            peer.active_at = now;
        }
        peer.queue.push_back(frame);
        self.drive(dial, now, index)
    }

    /// Serves the connections that are ready, and dials for waiting frames as room becomes free.
    pub(super) fn poll(&mut self, dial: &mut Dial<'_, S>, now: Instant) {
        for index in (0..self.peers.len()).rev() {
            let to = self.peers[index].addr;
            if self.peers[index].signal.take()
                && let Err(error) = self.drive(dial, now, index)
            {
                self.log_dial_error(now, to, &error);
            }
        }
        // Newest first, so that a burst to unreachable peers does not delay the next probe.
        while let Some(to) = self.waiting.back().map(|waiting| waiting.to)
            && self.make_room()
        {
            if let Err(error) = self.open(dial, now, to) {
                self.log_dial_error(now, to, &error);
            }
        }
    }

    /// Logs a dial that failed after [`send`](Self::send) returned, which the driver never sees.
    fn log_dial_error(&mut self, now: Instant, to: SocketAddr, error: &io::Error) {
        if self.dial_error_log.admit(now) {
            let dials = 1 + self.dial_error_log.take_suppressed();
            tracing::warn!(dials, %to, %error, "TCP dials failed; this is the last error");
        }
    }

    pub(super) fn contains(&self, addr: SocketAddr) -> bool {
        self.position(addr).is_some()
    }

    fn position(&self, addr: SocketAddr) -> Option<usize> {
        self.peers.iter().position(|peer| peer.addr == addr)
    }

    pub(super) fn handle_round_trip(&mut self, now: Instant, to: SocketAddr, step: RoundTrip) {
        if step == RoundTrip::Completed {
            // The last silent peer stays exempt when it responds, because it may be flapping.
            let last = self.last_silent;
            self.exempt
                .retain(|peer| *peer != to && Some(*peer) != last);
            if let Some(last) = last {
                self.exempt.push_front(last);
            }
            self.exempt.truncate(self.limits.outbound_max);
        }
        let Some(peer) = self.peers.iter_mut().find(|peer| peer.addr == to) else {
            return;
        };
        match step {
            RoundTrip::Started { timeout } => {
                let sent_at = now;
                peer.request.get_or_insert(Request {
                    to,
                    sent_at,
                    timeout,
                });
            }
            RoundTrip::Completed => {
                peer.proven_at = now;
                // A response that was merely late casts no doubt on other connections.
                if peer.request.take() == self.unanswered {
                    self.unanswered = None;
                }
            }
        }
    }

    /// Returns how often accepted connections must be swept, so that no response is overlooked.
    pub(super) fn sweep_interval(&self, now: Instant) -> Duration {
        // Dials to a failed host go on for hours.
        let connected = self.peers.iter().filter(|peer| !peer.is_dialling());
        let mut requests = connected.filter_map(|peer| peer.request);
        if requests.any(|request| request.sent_at + SWEEP_INTERVAL <= now) {
            SWEEP_INTERVAL
        } else {
            IDLE_SWEEP_INTERVAL
        }
    }

    /// Closes the connection to `to` if a request on it is overdue, or if it has not been proven
    /// since an [unanswered](Self::unanswered) request on another one. The second case repairs the
    /// connections that carry only this node's acks, which nothing else would check in time.
    ///
    /// This runs just before a send, so it needs no timer and causes no burst of dials.
    fn close_if_broken(&mut self, now: Instant, to: SocketAddr) {
        let overdue = self.peers.iter().filter_map(|peer| {
            let request = peer.overdue_request(now)?;
            let is_doubt = peer.dialled_at < request.sent_at && !self.exempt.contains(&peer.addr);
            is_doubt.then_some(request)
        });
        self.unanswered = overdue
            .chain(self.unanswered)
            .max_by_key(|request| request.sent_at);
        self.last_silent = self
            .unanswered
            .map(|request| request.to)
            .or(self.last_silent);
        // A dial or a blocked write has its own timeout.
        let Some(index) = self
            .position(to)
            .filter(|index| self.peers[*index].queue.is_empty())
        else {
            return;
        };
        let peer = &self.peers[index];
        if peer.overdue_request(now).is_some() {
            self.close(index, Series::Unresponsive);
        } else if let Some(request) = self.unanswered
            && peer.proven_at < request.sent_at
            && peer.dialled_at + request.timeout * UNPROVEN_AGE_MIN <= now
        {
            self.close(index, Series::Unproven);
        }
    }

    pub(super) fn take_refused(&mut self) -> Option<(Frame, SocketAddr)> {
        self.refused.pop_front()
    }

    /// Returns whether there is room for another peer, after evicting one if necessary.
    fn make_room(&mut self) -> bool {
        self.peers.len() < self.limits.outbound_max || self.evict(Series::OutboundEvicted)
    }

    /// Closes a stalled connection, or else the least recently used one without queued frames.
    fn evict(&mut self, reason: Series) -> bool {
        let peers = &self.peers;
        let victim = (0..peers.len())
            .filter(|index| peers[*index].is_stalled || peers[*index].queue.is_empty())
            .min_by_key(|index| (!peers[*index].is_stalled, peers[*index].active_at));
        if let Some(index) = victim {
            self.close(index, reason);
        }
        victim.is_some()
    }

    /// Dials a new peer, and moves its waiting frames to its queue.
    fn open(&mut self, dial: &mut Dial<'_, S>, now: Instant, to: SocketAddr) -> io::Result<()> {
        let mut peer = Peer::new(to, self.task.signal(), now);
        for index in (0..self.waiting.len()).rev() {
            if self.waiting[index].to == to
                && let Some(waiting) = self.waiting.remove(index)
            {
                peer.queue.push_front(waiting.frame);
            }
        }
        let excess = peer.queue.len().saturating_sub(self.limits.queue_max);
        self.counters.add(Series::QueueFull, excess);
        peer.queue.truncate(self.limits.queue_max);
        self.counters.count(Series::Dialled);
        let dialled = peer.connect(now, || match dial(to) {
            Err(error) if is_out_of_files(&error) && self.evict(Series::OutOfFiles) => dial(to),
            dialled => dialled,
        });
        self.peers.push(peer);
        self.counters.set(Series::Outbound, self.peers.len());
        let index = self.peers.len() - 1;
        match dialled {
            Ok(()) => self.drive(dial, now, index),
            Err(error) => self.fail_dial(index, error),
        }
    }

    /// Polls one peer, and reconnects or removes it if its connection has ended.
    fn drive(&mut self, dial: &mut Dial<'_, S>, now: Instant, index: usize) -> io::Result<()> {
        let peer = &mut self.peers[index];
        while let Poll::Ready(outcome) = peer.poll(now) {
            if let Err(error) = outcome
                && peer.is_dialling()
            {
                // A dead host is packet loss, as over UDP. Reporting it would make every member
                // warn for as long as it announces to that host.
                return match self.fail_dial(index, error) {
                    Err(error) if is_unreachable(&error) => Ok(()),
                    outcome => outcome,
                };
            }

            if peer.queue.is_empty() || peer.reconnects == RECONNECTS_MAX {
                let reason = if peer.queue.is_empty() {
                    Series::ClosedByPeer
                } else {
                    Series::ReconnectsExhausted
                };
                self.close(index, reason);
                return Ok(());
            }

            // Datagrams are still queued, so dial again.
            peer.reconnects += 1;
            self.counters.count(Series::ClosedByPeer);
            self.counters.count(Series::Dialled);
            let to = peer.addr;
            if let Err(error) = peer.connect(now, || dial(to)) {
                return self.fail_dial(index, error);
            }
        }

        let deadline = peer.deadline();
        self.wake_by(deadline);
        Ok(())
    }

    /// Removes a peer whose dial has failed. If the connection was refused, its frames move to
    /// `refused` for the driver to read. Any other error is returned.
    fn fail_dial(&mut self, index: usize, error: io::Error) -> io::Result<()> {
        let peer = &mut self.peers[index];
        let to = peer.addr;
        tracing::debug!(%error, %to, "dialling failed");
        if error.kind() != io::ErrorKind::ConnectionRefused {
            self.close(index, Series::DialFailed);
            return Err(error);
        }
        self.refused
            .extend(peer.queue.drain(..).map(|frame| (frame, to)));
        self.close(index, Series::DialRefused);
        Ok(())
    }

    fn close(&mut self, index: usize, reason: Series) {
        let peer = self.peers.swap_remove(index);
        self.counters.count(reason);
        self.counters.add(Series::Undelivered, peer.queue.len());
        self.counters.set(Series::Outbound, self.peers.len());
    }

    /// Returns whether only stalled peers have frames left.
    pub(super) fn is_flushed(&self) -> bool {
        let is_done = |peer: &Peer<S>| peer.queue.is_empty() || peer.is_stalled;
        self.waiting.is_empty() && self.peers.iter().all(is_done)
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    pub(super) fn handle_deadline(&mut self, dial: &mut Dial<'_, S>, now: Instant) {
        while let Some(waiting) = self.waiting.front()
            && waiting.expires_at <= now
        {
            self.waiting.pop_front();
            self.counters.count(Series::Undelivered);
        }
        self.deadline = self.waiting.front().map(|waiting| waiting.expires_at);

        // Iterate backwards, because `close` removes a peer from the list.
        for index in (0..self.peers.len()).rev() {
            let peer = &mut self.peers[index];
            let is_idle = peer.queue.is_empty();
            let to = peer.addr;
            if peer.expires_at() <= now {
                if peer.is_dialling() {
                    self.counters.count(Series::DialTimeout);
                    tracing::debug!(%to, "dialling timed out");
                }
                let reason = if is_idle {
                    Series::Idle
                } else {
                    Series::SendTimeout
                };
                self.close(index, reason);
                continue;
            }

            peer.is_stalled = !is_idle && peer.active_at + STALL_TIME <= now;
            peer.redial(now, || {
                self.counters.count(Series::Redialled);
                let count = |_: &io::Error| self.counters.count(Series::DialFailed);
                dial(to).inspect_err(count).ok()
            });
            let deadline = peer.deadline();
            self.wake_by(deadline);
        }

        self.poll(dial, now);
    }

    fn wake_by(&mut self, at: Instant) {
        self.deadline = Some(self.deadline.map_or(at, |deadline| deadline.min(at)));
    }
}

/// Returns whether a dial that had started did not reach its host. A missing local route is not
/// among these errors, because it keeps the dial from starting.
fn is_unreachable(error: &io::Error) -> bool {
    use io::ErrorKind::{HostUnreachable, NetworkUnreachable, TimedOut};

    matches!(
        error.kind(),
        HostUnreachable | NetworkUnreachable | TimedOut
    )
}
