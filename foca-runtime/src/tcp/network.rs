//! The listener and streams that an executor provides.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

/// A listener that can also dial.
///
/// The listener and each stream are polled with a waker of their own.
pub trait Network {
    /// A dialled or accepted connection.
    type Stream: Stream;

    /// Returns the address of the listener.
    fn local_addr(&self) -> SocketAddr;

    /// Accepts a connection, and returns it with its source. This must ask the operating system,
    /// because an executor's cached readiness can be out of date.
    ///
    /// The source must be the remote address of this connection, not that of the peer's listener,
    /// because a datagram to the source can end the connection.
    fn poll_accept(&mut self, cx: &mut Context<'_>)
    -> Poll<io::Result<(Self::Stream, SocketAddr)>>;

    /// Starts to connect, without waiting. See [`dial`](crate::tcp::dial).
    ///
    /// # Errors
    ///
    /// Returns the system error.
    fn dial(&mut self, to: SocketAddr) -> io::Result<Self::Stream>;
}

/// A connection. Dropping it closes it, after the bytes that were written.
pub trait Stream {
    /// Waits for the outcome of a dial. It is not called again once it has returned `Ready`.
    fn poll_connect(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Reads bytes, or returns 0 if the peer has closed the connection. This must ask the operating
    /// system, because an executor's cached readiness can be out of date.
    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>>;

    /// Writes bytes, and returns how many.
    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>>;
}

/// Returns whether the process or the system has run out of file descriptors.
pub(super) fn is_out_of_files(error: &io::Error) -> bool {
    #[cfg(unix)]
    const CODES: [i32; 2] = [libc::EMFILE, libc::ENFILE];
    /// `WSAEMFILE`.
    #[cfg(not(unix))]
    const CODES: [i32; 1] = [10_024];
    error
        .raw_os_error()
        .is_some_and(|code| CODES.contains(&code))
}
