//! The interface of the conformance suite for transports with socket addresses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use crate::NodeId;
use crate::io::adapter::Io;
use crate::testing::testbed::Testbed;

const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// An executor under test, with a transport that uses socket addresses. For other addresses,
/// implement [`Testbed`].
pub trait Shell {
    /// The executor's socket and timer type.
    type Io: Io + Unpin + Send + 'static;

    /// Binds a socket. Called within [`block_on`](Self::block_on).
    ///
    /// # Errors
    ///
    /// Returns the system error.
    fn bind(&self, addr: SocketAddr) -> io::Result<Self::Io>;

    /// Returns the local address of a socket.
    ///
    /// # Errors
    ///
    /// Returns the system error.
    fn local_addr(&self, io: &Self::Io) -> io::Result<SocketAddr>;

    /// Delivers arbitrary bytes to the node at `to` as one datagram, which may be empty. The default
    /// uses UDP, so override it for any other transport.
    ///
    /// # Errors
    ///
    /// Returns the system error.
    fn inject(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        UdpSocket::bind(ANY_PORT)?.send_to(datagram, to).map(|_| ())
    }

    /// Spawns a future the way that users of the executor would. Called within
    /// [`block_on`](Self::block_on).
    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static);

    /// Sleeps for `duration`.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    /// Runs a future to completion on the current thread.
    fn block_on<T>(&self, future: impl Future<Output = T>) -> T;
}

/// Binds a free port on loopback.
pub(super) fn bind_any<S: Shell>(shell: &S) -> (S::Io, SocketAddr) {
    let io = shell.bind(ANY_PORT).expect("a free port on loopback");
    let addr = shell
        .local_addr(&io)
        .expect("the address of a bound socket");
    (io, addr)
}

impl<S: Shell> Testbed for S {
    type Id = NodeId;
    type Io = S::Io;

    fn open(&self) -> (S::Io, NodeId) {
        let (io, addr) = bind_any(self);
        (io, NodeId::starting_now(addr))
    }

    fn inject(&self, datagram: &[u8], to: SocketAddr) -> io::Result<()> {
        Shell::inject(self, datagram, to)
    }

    fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        Shell::spawn(self, future);
    }

    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> {
        Shell::sleep(self, duration)
    }

    fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        Shell::block_on(self, future)
    }
}
