//! The [`Io`] implementation for async-io.

use std::future::Future as _;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{self, Duration};

use async_io::{Async, Timer};
use foca_runtime::io::{recv_icmp_error, retry_on_icmp_error};
use foca_runtime::{Clock, Instant, Io, poll_nonblocking};

/// A UDP socket, timer and clock backed by async-io. The clock starts when the value is created.
pub struct SmolIo {
    socket: Async<UdpSocket>,
    origin: time::Instant,
    timer: Timer,
    armed: Option<Instant>,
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
            origin: time::Instant::now(),
            timer: Timer::never(),
            armed: None,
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
        Instant::ZERO + self.origin.elapsed()
    }

    fn suspended(&self) -> Duration {
        foca_runtime::suspended()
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

    /// Unix truncates an oversized datagram, whereas Windows returns an error.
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

    /// Registers no waker, because an ICMP error wakes the task that is pending in `poll_recv`.
    fn poll_refused(
        &mut self,
        _: &mut Context<'_>,
        quoted: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        recv_icmp_error(self.socket.get_ref(), quoted).map_or(Poll::Pending, Poll::Ready)
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        if self.armed != Some(deadline) {
            let since_origin = Duration::from_micros(deadline.as_micros());
            // A deadline that overflows the system clock never expires.
            match self.origin.checked_add(since_origin) {
                Some(at) => self.timer.set_at(at),
                None => self.timer = Timer::never(),
            }
            self.armed = Some(deadline);
        }
        Pin::new(&mut self.timer)
            .poll(cx)
            .map(|_| self.armed = None)
    }

    fn bound_to(&self) -> Option<SocketAddr> {
        self.local_addr().ok()
    }

    fn clock(&self) -> Option<Clock> {
        let origin = self.origin;
        Some(Clock::new(move || Instant::ZERO + origin.elapsed()))
    }
}
