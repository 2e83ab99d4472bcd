//! The [`Io`] for any list of the built-in transports.

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use foca_core::{Instant, Reject, RoundTrip};

use crate::io::adapter::{Io, WriteMetrics};
use crate::io::clock::{Clock, TimeSource};
use crate::io::selection::BoundSockets;
use crate::io::transport::{PeerBlocked, Transport};

/// An [`Io`] that uses UDP, TCP or both, as selected by [`Transports`](crate::Transports).
///
/// `U` is the executor's UDP socket, and `S` its clock. The selection is not part of the type, so a
/// program that offers all transports contains one driver.
pub struct Sockets<U, S> {
    udp: Option<U>,
    tcp: Option<Box<dyn Transport<Addr = SocketAddr> + Send>>,
    sends_tcp: bool,
    /// Whether the last datagram came from TCP.
    received_tcp: bool,
    addr: SocketAddr,
    time: S,
}

impl<U: Io, S: TimeSource> Sockets<U, S> {
    /// Registers bound sockets with an executor, through the functions `udp` and `tcp`.
    ///
    /// # Errors
    ///
    /// Returns any error from `udp` or `tcp`.
    pub fn new<T: Transport<Addr = SocketAddr> + Send + 'static>(
        bound: BoundSockets,
        time: S,
        udp: impl FnOnce(UdpSocket) -> io::Result<U>,
        tcp: impl FnOnce(TcpListener) -> io::Result<T>,
    ) -> io::Result<Self> {
        Ok(Self {
            addr: bound.local_addr(),
            udp: bound.udp.map(udp).transpose()?,
            tcp: match bound.tcp {
                Some(listener) => Some(Box::new(tcp(listener)?)),
                None => None,
            },
            sends_tcp: bound.sends_tcp,
            received_tcp: false,
            time,
        })
    }

    /// Returns the bound address, including the port that was picked for port 0.
    pub const fn local_addr(&self) -> SocketAddr {
        self.addr
    }
}

impl<U: Io, S: TimeSource> Io for Sockets<U, S> {
    fn now(&self) -> Instant {
        self.time.now()
    }

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        let Some(tcp) = &mut self.tcp else {
            let udp = self.udp.as_mut();
            return udp.map_or(Poll::Pending, |udp| udp.poll_recv(cx, buf));
        };
        // The two take turns, so that a flood on one cannot starve the other.
        for _ in 0..2 {
            self.received_tcp = !self.received_tcp;
            let received = match &mut self.udp {
                _ if self.received_tcp => tcp.poll_recv(cx, self.time.now(), buf),
                Some(udp) => udp.poll_recv(cx, buf),
                None => Poll::Pending,
            };
            if received.is_ready() {
                return received;
            }
        }
        Poll::Pending
    }

    fn cuts_off(&self) -> bool {
        self.tcp.is_none() && self.udp.as_ref().is_some_and(U::cuts_off)
    }

    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        datagram: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<()>> {
        match (&mut self.udp, &mut self.tcp) {
            (Some(udp), _) if !self.sends_tcp => udp.poll_send(cx, datagram, to),
            (_, Some(tcp)) => tcp
                .poll_send(cx, self.time.now(), datagram, to)
                .map_err(PeerBlocked::mark),
            (_, None) => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }

    fn poll_refused(
        &mut self,
        cx: &mut Context<'_>,
        quoted: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        match (&mut self.udp, &mut self.tcp) {
            (Some(udp), _) if !self.sends_tcp => udp.poll_refused(cx, quoted),
            (_, Some(tcp)) => tcp.poll_refused(cx, self.time.now(), quoted),
            (_, None) => Poll::Pending,
        }
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        self.time.poll_sleep(cx, deadline)
    }

    fn suspended(&self) -> Duration {
        self.time.suspended()
    }

    fn bound_to(&self) -> Option<SocketAddr> {
        Some(self.addr)
    }

    fn give_way(&mut self, cx: &mut Context<'_>) {
        self.time.give_way(cx);
    }

    fn clock(&self) -> Option<Clock> {
        Some(self.time.clock())
    }

    fn handle_verdict(&mut self, verdict: Result<(), Reject>) {
        if let (true, Some(tcp)) = (self.received_tcp, &mut self.tcp) {
            tcp.handle_verdict(self.time.now(), verdict);
        }
    }

    fn handle_round_trip(&mut self, peer: SocketAddr, step: RoundTrip) {
        if let Some(tcp) = &mut self.tcp {
            tcp.handle_round_trip(self.time.now(), peer, step);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.tcp.as_ref()?.deadline()
    }

    fn handle_deadline(&mut self, cx: &mut Context<'_>) {
        if let Some(tcp) = &mut self.tcp {
            tcp.handle_deadline(cx, self.time.now());
        }
    }

    fn is_flushed(&self) -> bool {
        self.tcp.as_ref().is_none_or(|tcp| tcp.is_flushed())
    }

    fn metrics(&self) -> Option<WriteMetrics> {
        self.tcp.as_ref()?.metrics()
    }
}

impl<U, S> fmt::Debug for Sockets<U, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sockets")
            .field("local_addr", &self.addr)
            .finish_non_exhaustive()
    }
}
