//! TCP listeners and streams for tokio.

use std::io::{self, Read as _};
use std::net::{self, Shutdown, SocketAddr};
use std::task::{Context, Poll, ready};

use foca_runtime::Transports;
use foca_runtime::io::{BoundSockets, Sockets, poll_nonblocking};
use foca_runtime::tcp::{self, Limits, Network, Stream, Tcp};
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime;

use crate::socket::TokioIo;
use crate::time::{TokioTime, current_runtime};

/// UDP and TCP sockets backed by tokio, for [`spawn`](crate::spawn). Like a
/// [`TokioIo`](TokioIo#runtime), they stay with the runtime on which they were created.
pub type TokioSockets = Sockets<TokioIo, TokioTime>;

/// Binds UDP, TCP or both to one port. Otherwise the same as [`bind`](crate::bind).
///
/// # Errors
///
/// Fails if the address cannot be bound, or if called outside a tokio runtime.
///
/// # Panics
///
/// Panics if the runtime was built without I/O or time enabled.
pub fn bind_transports(addr: SocketAddr, transports: Transports) -> io::Result<TokioSockets> {
    register(BoundSockets::bind(addr, transports)?)
}

/// Registers already bound sockets with the current runtime.
///
/// # Errors
///
/// Fails if called outside a tokio runtime, or if a socket cannot be registered with it.
///
/// # Panics
///
/// Panics if the runtime was built without I/O or time enabled.
pub fn register(bound: BoundSockets) -> io::Result<TokioSockets> {
    Sockets::new(bound, TokioTime::new()?, TokioIo::new, |listener| {
        Ok(Tcp::new(TokioNetwork::new(listener)?, Limits::default()))
    })
}

/// A TCP listener backed by tokio, for a [`Tcp`] transport with custom [`Limits`].
#[derive(Debug)]
pub struct TokioNetwork {
    /// The listener that accepts connections. Its duplicate, `reactor`, is only used to wait for
    /// readiness, because tokio's methods rely on cached readiness and miss a connection that
    /// arrived since the reactor last ran.
    listener: net::TcpListener,
    reactor: TcpListener,
    addr: SocketAddr,
    /// The runtime of `reactor`. The thread that polls may have another one, or none.
    runtime: runtime::Handle,
}

impl TokioNetwork {
    /// Wraps a listener, such as one from [`tcp::listen`].
    ///
    /// # Errors
    ///
    /// Fails if called outside a tokio runtime, or if the socket cannot be registered with it.
    ///
    /// # Panics
    ///
    /// Panics if the runtime was built without I/O enabled.
    pub fn new(listener: net::TcpListener) -> io::Result<Self> {
        let runtime = current_runtime()?;
        listener.set_nonblocking(true)?;
        Ok(Self {
            reactor: TcpListener::from_std(listener.try_clone()?)?,
            addr: listener.local_addr()?,
            listener,
            runtime,
        })
    }
}

impl Network for TokioNetwork {
    type Stream = TokioStream;

    fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(TokioStream, SocketAddr)>> {
        let _context = self.runtime.enter();
        let (stream, from) = match self.listener.accept() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                ready!(self.reactor.poll_accept(cx))?
            }
            accepted => {
                let (stream, from) = accepted?;
                stream.set_nonblocking(true)?;
                (TcpStream::from_std(stream)?, from)
            }
        };
        Poll::Ready(Ok((TokioStream(stream), from)))
    }

    fn dial(&mut self, to: SocketAddr) -> io::Result<TokioStream> {
        let _context = self.runtime.enter();
        TcpStream::from_std(tcp::dial(self.addr.ip(), to)?).map(TokioStream)
    }
}

/// A connection of a [`TokioNetwork`].
#[derive(Debug)]
pub struct TokioStream(TcpStream);

impl Stream for TokioStream {
    fn poll_connect(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.0.poll_write_ready(cx))?;
        Poll::Ready(self.0.take_error()?.map_or(Ok(()), Err))
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut read = || (&*SockRef::from(&self.0)).read(buf);
        match read() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => poll_nonblocking(
                || self.0.try_io(Interest::READABLE, &mut read),
                || self.0.poll_read_ready(cx),
            ),
            result => Poll::Ready(result),
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        poll_nonblocking(|| self.0.try_write(buf), || self.0.poll_write_ready(cx))
    }
}

/// Ends the connection even if a forked child has a copy of the socket.
impl Drop for TokioStream {
    fn drop(&mut self) {
        let _ = SockRef::from(&self.0).shutdown(Shutdown::Both);
    }
}
