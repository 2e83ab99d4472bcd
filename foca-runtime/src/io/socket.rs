//! What an executor must provide.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use foca_core::Instant;

use crate::Clock;

/// A datagram socket, a timer and a clock.
///
/// Every `poll_` method that returns `Pending` must arrange for the task of `cx` to be woken. The
/// [`Driver`](crate::Driver) retries, classifies errors and delays; an implementation does none of
/// that.
pub trait Io {
    /// The time. It must never go backwards.
    fn now(&self) -> Instant;

    /// Receives one datagram into the front of `buf` and returns its length and source.
    ///
    /// It must not return `Pending` while a datagram waits in the socket: an answer that has
    /// arrived counts, even if its deadline passed while the process was busy. An implementation
    /// that only checks a cached readiness flag of its executor violates this.
    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>>;

    /// Whether [`poll_recv`](Self::poll_recv) cuts off what does not fit into its buffer. Then a short one will do. By default
    /// the buffer has room for every datagram.
    fn cuts_off(&self) -> bool {
        false
    }

    /// Hands one datagram to the socket.
    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        datagram: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<()>>;

    /// Receives a report that the host at a destination refused a datagram of ours: no process listens
    /// there. Writes the beginning of that datagram to the front of `quoted`, and returns how much that
    /// is, and the destination.
    ///
    /// Crashed processes are noticed sooner with it. By default there are no reports.
    fn poll_refused(
        &mut self,
        _: &mut Context<'_>,
        _quoted: &mut [u8],
    ) -> Poll<(usize, SocketAddr)> {
        Poll::Pending
    }

    /// Returns `Ready` when `deadline` has passed. A call with another deadline replaces the
    /// earlier one.
    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()>;

    /// How long the machine has been suspended, as far as [`now`](Self::now) leaves that out. Only the growth counts:
    /// without it, events between members would seem younger than they are.
    fn suspended(&self) -> Duration {
        Duration::ZERO
    }

    /// The local address of the socket, if known. [`start`](crate::start) refuses an identity that
    /// cannot belong to it.
    fn bound_to(&self) -> Option<SocketAddr> {
        None
    }

    /// Yields: has the task of `cx` woken after other tasks had their turn.
    ///
    /// Override it for an executor that polls a task that wakes itself many times before it serves
    /// sockets, timers and signals again.
    fn give_way(&mut self, cx: &mut Context<'_>) {
        cx.waker().wake_by_ref();
    }

    /// The clock behind [`now`](Self::now), for commands given outside the driver.
    ///
    /// Without one, commands are dated with the time of the driver's last round, and
    /// [`Handle::liveness`](crate::Handle::liveness) cannot detect a stall.
    fn clock(&self) -> Option<Clock> {
        None
    }
}

/// Tries an operation on a non-blocking socket, and again whenever the executor reports the socket
/// ready.
///
/// # Errors
///
/// Errors of `attempt` other than [`io::ErrorKind::WouldBlock`], and those of `poll_ready`.
pub fn poll_nonblocking<T>(
    mut attempt: impl FnMut() -> io::Result<T>,
    mut poll_ready: impl FnMut() -> Poll<io::Result<()>>,
) -> Poll<io::Result<T>> {
    loop {
        match attempt() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => ready!(poll_ready())?,
            result => return Poll::Ready(result),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_is_retried_while_the_socket_is_ready() {
        let mut attempts = 0;
        let mut answers = [Poll::Ready(Ok(())), Poll::Pending].into_iter();
        let outcome: Poll<io::Result<()>> = poll_nonblocking(
            || {
                attempts += 1;
                Err(io::ErrorKind::WouldBlock.into())
            },
            || answers.next().expect("asked twice"),
        );
        assert!(outcome.is_pending());
        assert_eq!(attempts, 2);
    }

    #[test]
    fn immediate_success_skips_the_readiness_check() {
        let outcome = poll_nonblocking(|| Ok(7), || unreachable!("readiness was not needed"));
        assert!(matches!(outcome, Poll::Ready(Ok(7))));
    }

    #[test]
    fn errors_of_attempt_and_readiness_are_returned() {
        let broken = || Err::<(), _>(io::Error::from(io::ErrorKind::BrokenPipe));
        let outcome = poll_nonblocking(broken, || Poll::Pending);
        assert!(matches!(outcome, Poll::Ready(Err(e)) if e.kind() == io::ErrorKind::BrokenPipe));
        let full = || Err::<(), _>(io::Error::from(io::ErrorKind::WouldBlock));
        let gone = || Poll::Ready(Err(io::Error::from(io::ErrorKind::NotConnected)));
        let outcome = poll_nonblocking(full, gone);
        assert!(matches!(outcome, Poll::Ready(Err(e)) if e.kind() == io::ErrorKind::NotConnected));
    }
}
