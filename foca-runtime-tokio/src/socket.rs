//! [`Io`] on tokio.

use std::future::{Future, pending};
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use foca_runtime::{Clock, Instant, Io, despite_reports, poll_nonblocking, take_refusal};
use tokio::io::Interest;
use tokio::net::UdpSocket;
use tokio::runtime;
use tokio::task::yield_now;
use tokio::time::{self, Sleep};

/// A UDP socket with a timer and a clock. Time counts from its creation.
pub struct TokioIo {
    /// The same socket twice: one to try, one to wait on. Tokio's own methods trust the last state
    /// of its reactor, so they would miss a waiting datagram if the reactor has not run since.
    socket: std::net::UdpSocket,
    reactor: Arc<UdpSocket>,
    /// While a datagram waits to be sent: the same socket again. After a report about an earlier
    /// datagram tokio takes a socket for writable for good.
    writable: Option<UdpSocket>,
    /// Ends when the system has new reports about datagrams that we sent, for [`take_refusal`]. `None` while some may be
    /// left.
    reports: Option<Pin<Box<dyn Future<Output = ()> + Send + Sync>>>,
    origin: time::Instant,
    sleep: Pin<Box<Sleep>>,
}

impl TokioIo {
    /// Uses a socket that the caller has bound and configured.
    ///
    /// # Errors
    ///
    /// Errors of the system, and a call outside a tokio runtime.
    ///
    /// # Panics
    ///
    /// If the runtime was built without I/O or time.
    pub fn new(socket: std::net::UdpSocket) -> io::Result<Self> {
        current_runtime()?;
        socket.set_nonblocking(true)?;
        let reactor = Arc::new(UdpSocket::from_std(socket.try_clone()?)?);
        let origin = time::Instant::now();
        Ok(Self {
            socket,
            reactor,
            writable: None,
            reports: None,
            origin,
            sleep: Box::pin(time::sleep_until(origin)),
        })
    }

    /// The local address, with the port that the system chose for port 0.
    ///
    /// # Errors
    ///
    /// Errors of the system.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

/// Waits until the reactor finds reports about datagrams that were sent.
async fn next_reports(reactor: Arc<UdpSocket>) {
    if reactor.ready(Interest::ERROR).await.is_err() {
        // The runtime ends, which receiving tells the driver.
        return pending().await;
    }
    // Tokio forgets the state that it knows when an operation would block.
    let _ = reactor.try_io(Interest::ERROR, || {
        Err::<(), _>(io::ErrorKind::WouldBlock.into())
    });
}

pub(crate) fn current_runtime() -> io::Result<runtime::Handle> {
    runtime::Handle::try_current().map_err(|_| {
        io::Error::other(
            "no tokio runtime here: call this from async code, as under #[tokio::main]",
        )
    })
}

impl Io for TokioIo {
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
        let mut receive = || despite_reports(|| self.socket.recv_from(buf));
        match receive() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => poll_nonblocking(
                || self.reactor.try_io(Interest::READABLE, &mut receive),
                || self.reactor.poll_recv_ready(cx),
            ),
            outcome => Poll::Ready(outcome),
        }
    }

    /// Windows reports an error instead.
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
        let outcome = poll_nonblocking(
            || despite_reports(send),
            || {
                if let Some(writable) = &self.writable {
                    ready!(writable.poll_send_ready(cx))?;
                }
                let again = UdpSocket::from_std(self.socket.try_clone()?)?;
                let waits = again.poll_send_ready(cx);
                self.writable = Some(again);
                waits
            },
        );
        if outcome.is_ready() {
            self.writable = None;
        }
        outcome
    }

    fn poll_refused(
        &mut self,
        cx: &mut Context<'_>,
        quoted: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        loop {
            let reports = match &mut self.reports {
                Some(reports) => reports,
                None => match take_refusal(&self.socket, quoted) {
                    Some(refusal) => return Poll::Ready(refusal),
                    None => self
                        .reports
                        .insert(Box::pin(next_reports(Arc::clone(&self.reactor)))),
                },
            };
            ready!(reports.as_mut().poll(cx));
            self.reports = None;
        }
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        let since_origin = Duration::from_micros(deadline.as_micros());
        // A deadline beyond the range of the system's clock never passes.
        if let Some(deadline) = self.origin.checked_add(since_origin)
            && deadline != self.sleep.deadline()
        {
            self.sleep.as_mut().reset(deadline);
        }
        self.sleep.as_mut().poll(cx)
    }

    /// A task that wakes itself is polled up to 61 times before tokio looks at its reactor.
    fn give_way(&mut self, cx: &mut Context<'_>) {
        // Its first poll hands the waker to the scheduler; nothing else is needed.
        let _ = pin!(yield_now()).poll(cx);
    }

    fn bound_to(&self) -> Option<SocketAddr> {
        self.local_addr().ok()
    }

    fn clock(&self) -> Option<Clock> {
        let origin = self.origin;
        Some(Clock::new(move || Instant::ZERO + origin.elapsed()))
    }
}
