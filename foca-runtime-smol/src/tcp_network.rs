//! TCP listeners and streams for async-io.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::task::{Context, Poll, ready};

use async_io::Async;
use foca_runtime::Transports;
use foca_runtime::io::{BoundSockets, Sockets, poll_nonblocking};
use foca_runtime::tcp::{self, Limits, Network, Stream, Tcp};

use crate::socket::SmolIo;
use crate::time::SmolTime;

/// UDP and TCP sockets backed by async-io, for [`spawn`](crate::spawn).
pub type SmolSockets = Sockets<SmolIo, SmolTime>;

/// Binds UDP, TCP or both to one port. Otherwise the same as [`bind`](crate::bind).
///
/// # Errors
///
/// Fails if the address cannot be bound.
pub fn bind_transports(addr: SocketAddr, transports: Transports) -> io::Result<SmolSockets> {
    register(BoundSockets::bind(addr, transports)?)
}

/// Registers already bound sockets with the reactor.
///
/// # Errors
///
/// Fails if a socket cannot be registered.
pub fn register(bound: BoundSockets) -> io::Result<SmolSockets> {
    Sockets::new(bound, SmolTime::new(), SmolIo::new, |listener| {
        Ok(Tcp::new(SmolNetwork::new(listener)?, Limits::default()))
    })
}

/// A TCP listener backed by async-io, for a [`Tcp`] transport with custom [`Limits`].
#[derive(Debug)]
pub struct SmolNetwork {
    listener: Async<TcpListener>,
    addr: SocketAddr,
}

impl SmolNetwork {
    /// Wraps a listener, such as one from [`tcp::listen`].
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot be registered with the reactor.
    pub fn new(listener: TcpListener) -> io::Result<Self> {
        Ok(Self {
            addr: listener.local_addr()?,
            listener: Async::new(listener)?,
        })
    }
}

impl Network for SmolNetwork {
    type Stream = SmolStream;

    fn local_addr(&self) -> SocketAddr {
        self.addr
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<(SmolStream, SocketAddr)>> {
        let (stream, from) = ready!(poll_nonblocking(
            || self.listener.get_ref().accept(),
            || self.listener.poll_readable(cx),
        ))?;
        Poll::Ready(Ok((SmolStream(Async::new(stream)?), from)))
    }

    fn dial(&mut self, to: SocketAddr) -> io::Result<SmolStream> {
        Async::new(tcp::dial(self.addr.ip(), to)?).map(SmolStream)
    }
}

/// A connection of a [`SmolNetwork`].
#[derive(Debug)]
pub struct SmolStream(Async<TcpStream>);

impl Stream for SmolStream {
    fn poll_connect(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.0.poll_writable(cx))?;
        Poll::Ready(self.0.get_ref().take_error()?.map_or(Ok(()), Err))
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        poll_nonblocking(|| self.0.get_ref().read(buf), || self.0.poll_readable(cx))
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        poll_nonblocking(|| self.0.get_ref().write(buf), || self.0.poll_writable(cx))
    }
}

/// Ends the connection even if a forked child has a copy of the socket.
impl Drop for SmolStream {
    fn drop(&mut self) {
        let _ = self.0.get_ref().shutdown(Shutdown::Both);
    }
}
