//! The [`Io`] implementation for tokio.

use std::fmt;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use foca_runtime::io::{
    Clock, Instant, Io, TimeSource as _, poll_nonblocking, recv_icmp_error, retry_on_icmp_error,
};
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::runtime;

use crate::time::{TokioTime, current_runtime};

/// A UDP socket, timer and clock backed by tokio. The clock starts when the value is created.
///
/// # Runtime
///
/// The socket stays with the runtime on which it was created, and any thread can poll its driver.
/// That runtime must keep running: a current-thread runtime runs only inside its `block_on`.
///
/// Stop the node before that runtime shuts down. Otherwise a driver that is polled elsewhere ends
/// with an error, or panics in tokio's timer. With [`Transports::Tcp`](crate::Transports::Tcp), it
/// always panics. Either way, the node stops and its waits end.
pub struct TokioIo {
    /// The socket for non-blocking reads and writes. Its duplicate, `reactor`, is only used to wait
    /// for readiness, because tokio's methods rely on cached readiness and miss a datagram that
    /// arrived since the reactor last ran.
    socket: std::net::UdpSocket,
    reactor: Arc<UdpSocket>,
    /// A new registration of the socket with tokio, held while a send is blocked. The original one
    /// cannot be used to wait, because after an ICMP error tokio reports it as writable forever.
    writable: Option<UdpSocket>,
    /// A future that completes when the socket gets a new ICMP error. It is `None` while the
    /// socket's error queue may still hold unread errors.
    icmp_errors: Option<Pin<Box<dyn Future<Output = ()> + Send + Sync>>>,
    time: TokioTime,
    /// The runtime of `reactor`. The thread that polls may have another one, or none.
    runtime: runtime::Handle,
}

impl TokioIo {
    /// Wraps a socket that the caller has bound and configured.
    ///
    /// # Errors
    ///
    /// Fails if called outside a tokio runtime, or if the socket cannot be registered with it.
    ///
    /// # Panics
    ///
    /// Panics if the runtime was built without I/O or time enabled.
    pub fn new(socket: std::net::UdpSocket) -> io::Result<Self> {
        let time = TokioTime::new()?;
        socket.set_nonblocking(true)?;
        let reactor = Arc::new(UdpSocket::from_std(socket.try_clone()?)?);
        Ok(Self {
            socket,
            reactor,
            writable: None,
            icmp_errors: None,
            time,
            runtime: current_runtime()?,
        })
    }

    /// Returns the bound address, including the port that the OS assigned for port 0.
    ///
    /// # Errors
    ///
    /// Fails if the OS cannot report the address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

impl fmt::Debug for TokioIo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokioIo")
            .field("socket", &self.socket)
            .finish_non_exhaustive()
    }
}

/// Waits until the reactor reports error readiness, which signals queued ICMP errors.
async fn wait_for_icmp_errors(reactor: Arc<UdpSocket>) {
    if reactor.ready(Interest::ERROR).await.is_err() {
        // The runtime is shutting down. The driver learns that from `poll_recv`.
        return pending().await;
    }
    // Returning `WouldBlock` clears tokio's cached readiness.
    let _ = reactor.try_io(Interest::ERROR, || {
        Err::<(), _>(io::ErrorKind::WouldBlock.into())
    });
}

impl Io for TokioIo {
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
        let mut receive = || retry_on_icmp_error(|| self.socket.recv_from(buf));
        match receive() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => poll_nonblocking(
                || self.reactor.try_io(Interest::READABLE, &mut receive),
                || self.reactor.poll_recv_ready(cx),
            ),
            result => Poll::Ready(result),
        }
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
        let send = || self.socket.send_to(datagram, to).map(|_| ());
        let result = poll_nonblocking(
            || retry_on_icmp_error(send),
            || {
                if let Some(writable) = &self.writable {
                    ready!(writable.poll_send_ready(cx))?;
                }
                let _context = self.runtime.enter();
                let duplicate = UdpSocket::from_std(self.socket.try_clone()?)?;
                let readiness = duplicate.poll_send_ready(cx);
                self.writable = Some(duplicate);
                readiness
            },
        );
        if result.is_ready() {
            self.writable = None;
        }
        result
    }

    fn poll_refused(
        &mut self,
        cx: &mut Context<'_>,
        quoted: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        loop {
            if let Some(icmp_errors) = &mut self.icmp_errors {
                ready!(icmp_errors.as_mut().poll(cx));
                self.icmp_errors = None;
            }
            if let Some(error) = recv_icmp_error(&self.socket, quoted) {
                return Poll::Ready(error);
            }
            self.icmp_errors = Some(Box::pin(wait_for_icmp_errors(Arc::clone(&self.reactor))));
        }
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        self.time.poll_sleep(cx, deadline)
    }

    fn give_way(&mut self, cx: &mut Context<'_>) {
        self.time.give_way(cx);
    }

    fn bound_to(&self) -> Option<SocketAddr> {
        self.local_addr().ok()
    }

    fn clock(&self) -> Option<Clock> {
        Some(self.time.clock())
    }
}
