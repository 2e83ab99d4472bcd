//! The [`Io`] implementation for async-io.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::task::{Context, Poll};
use std::time::Duration;

use async_io::Async;
use foca_runtime::io::{
    Clock, Instant, Io, TimeSource as _, poll_nonblocking, recv_icmp_error, retry_on_icmp_error,
};

use crate::time::SmolTime;

/// A UDP socket, timer and clock backed by async-io. The clock starts when the value is created.
#[derive(Debug)]
pub struct SmolIo {
    socket: Async<UdpSocket>,
    time: SmolTime,
}

impl SmolIo {
    /// Wraps a socket that the caller has bound and configured.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot be registered with the reactor.
    pub fn new(socket: UdpSocket) -> io::Result<Self> {
        let socket = Async::new(socket)?;
        Ok(Self {
            socket,
            time: SmolTime::new(),
        })
    }

    /// Returns the bound address, including the port that the OS assigned for port 0.
    ///
    /// # Errors
    ///
    /// Fails if the OS cannot report the address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.get_ref().local_addr()
    }
}

impl Io for SmolIo {
    fn now(&self) -> Instant {
        self.time.now()
    }

    fn suspended(&self) -> Duration {
        foca_runtime::io::suspended()
    }

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        poll_nonblocking(
            || retry_on_icmp_error(|| self.socket.get_ref().recv_from(buf)),
            || self.socket.poll_readable(cx),
        )
    }

    /// Returns whether the OS truncates an oversized datagram. Unix does, whereas on Windows the
    /// receive call fails.
    fn cuts_off(&self) -> bool {
        cfg!(unix)
    }

    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        datagram: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<()>> {
        let send = || self.socket.get_ref().send_to(datagram, to).map(|_| ());
        poll_nonblocking(
            || retry_on_icmp_error(send),
            || self.socket.poll_writable(cx),
        )
    }

    /// Reads the next ICMP port unreachable error. It registers no waker, because such an error
    /// wakes the task that is pending in `poll_recv`.
    fn poll_refused(
        &mut self,
        _: &mut Context<'_>,
        quoted: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        recv_icmp_error(self.socket.get_ref(), quoted).map_or(Poll::Pending, Poll::Ready)
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        self.time.poll_sleep(cx, deadline)
    }

    fn bound_to(&self) -> Option<SocketAddr> {
        self.local_addr().ok()
    }

    fn clock(&self) -> Option<Clock> {
        Some(self.time.clock())
    }
}
