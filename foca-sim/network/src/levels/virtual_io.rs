//! The socket, timer and clock that the network gives to a driver.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};

use foca_core::Instant;
use foca_runtime::{Clock, Io};

/// The connection between a driver and the network. Clones are the same port: the driver owns one, the machine around
/// it another.
#[derive(Clone)]
pub(super) struct Port {
    socket: Rc<RefCell<Socket>>,
    /// In microseconds. Handles read it from other threads.
    now: Arc<AtomicU64>,
}

#[derive(Default)]
struct Socket {
    arrived: VecDeque<Vec<u8>>,
    /// Sent by the driver, and refused by the host at its destination.
    refused: VecDeque<Vec<u8>>,
    leaving: VecDeque<(SocketAddr, Vec<u8>)>,
    /// Whether the network takes datagrams at this moment.
    is_open: bool,
    send_error: Option<io::ErrorKind>,
    wakes_at: Option<Instant>,
    receiver: Option<Waker>,
    sender: Option<Waker>,
}

/// Copies a datagram to the front of `out`. A longer one is cut off, as sockets do.
fn copy(datagram: &[u8], out: &mut [u8]) -> usize {
    let len = datagram.len().min(out.len());
    out[..len].copy_from_slice(&datagram[..len]);
    len
}

/// Called by the network.
impl Port {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            socket: Rc::default(),
            now: Arc::new(AtomicU64::new(now.as_micros())),
        }
    }

    pub(super) fn set_now(&self, now: Instant) {
        self.now.store(now.as_micros(), Ordering::Relaxed);
    }

    /// Puts a datagram into the socket of the driver.
    pub(super) fn deliver(&self, datagram: &[u8]) {
        let mut socket = self.socket.borrow_mut();
        socket.arrived.push_back(datagram.to_vec());
        wake(&mut socket.receiver);
    }

    /// Tells the driver that this datagram of its own was refused.
    pub(super) fn refuse(&self, datagram: &[u8]) {
        let mut socket = self.socket.borrow_mut();
        socket.refused.push_back(datagram.to_vec());
        wake(&mut socket.receiver);
    }

    /// Datagrams that the driver has not received yet.
    pub(super) fn arrived(&self) -> usize {
        self.socket.borrow().arrived.len()
    }

    /// Opens or closes the way for datagrams of the driver.
    pub(super) fn set_open(&self, is_open: bool) {
        let mut socket = self.socket.borrow_mut();
        socket.is_open = is_open;
        if is_open {
            wake(&mut socket.sender);
        }
    }

    pub(super) fn fail_sends(&self, error: Option<io::ErrorKind>) {
        self.socket.borrow_mut().send_error = error;
    }

    /// The next datagram that the driver sent, copied to the front of `out`.
    pub(super) fn take(&self, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let (to, datagram) = self.socket.borrow_mut().leaving.pop_front()?;
        Some((to, copy(&datagram, out)))
    }

    pub(super) fn has_sent(&self) -> bool {
        !self.socket.borrow().leaving.is_empty()
    }

    /// Forgets the deadline. A polled driver names it again if it still has it.
    pub(super) fn reset_timer(&self) {
        self.socket.borrow_mut().wakes_at = None;
    }

    pub(super) fn wakes_at(&self) -> Option<Instant> {
        self.socket.borrow().wakes_at
    }
}

/// Called by the driver.
impl Io for Port {
    fn now(&self) -> Instant {
        Instant::from_micros(self.now.load(Ordering::Relaxed))
    }

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut socket = self.socket.borrow_mut();
        let Some(datagram) = socket.arrived.pop_front() else {
            socket.receiver = Some(cx.waker().clone());
            return Poll::Pending;
        };
        Poll::Ready(Ok((copy(&datagram, buf), SOURCE)))
    }

    fn poll_refused(&mut self, _: &mut Context<'_>, out: &mut [u8]) -> Poll<(usize, SocketAddr)> {
        // The waker of `poll_recv` will do: the driver asks for both.
        match self.socket.borrow_mut().refused.pop_front() {
            Some(datagram) => Poll::Ready((copy(&datagram, out), SOURCE)),
            None => Poll::Pending,
        }
    }

    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        datagram: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<()>> {
        let mut socket = self.socket.borrow_mut();
        if let Some(kind) = socket.send_error {
            return Poll::Ready(Err(kind.into()));
        }
        if !socket.is_open {
            socket.sender = Some(cx.waker().clone());
            return Poll::Pending;
        }
        socket.leaving.push_back((to, datagram.to_vec()));
        Poll::Ready(Ok(()))
    }

    fn poll_sleep(&mut self, _: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        // No waker is needed: the network asks the machine for its deadline.
        let is_over = deadline <= self.now();
        self.socket.borrow_mut().wakes_at = (!is_over).then_some(deadline);
        if is_over {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    }

    fn clock(&self) -> Option<Clock> {
        let now = Arc::clone(&self.now);
        Some(Clock::new(move || {
            Instant::from_micros(now.load(Ordering::Relaxed))
        }))
    }
}

/// Machines do not learn the source address: members believe the datagram itself.
const SOURCE: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}
