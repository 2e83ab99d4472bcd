//! The trait that adapts an executor's socket and timer to the driver.
//!
//! The address type is a parameter of `Io` with a default, because adding an associated type would
//! break every existing implementation.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use foca_core::{Instant, Reject, RoundTrip};

use crate::io::clock::Clock;
use crate::prometheus::PrometheusWriter;

/// A function that appends the metrics of a transport to
/// [`Handle::prometheus`](crate::Handle::prometheus). It runs on the caller's thread, without the
/// node lock.
pub type WriteMetrics = Arc<dyn Fn(&mut PrometheusWriter) + Send + Sync>;

/// A datagram socket with addresses of type `A`, a timer and a clock, as provided by an executor.
///
/// For a custom transport on a supported executor, implement the smaller
/// [`Transport`](crate::io::Transport) instead.
///
/// Every `poll_` method that returns `Pending` must arrange for the task in `cx` to be woken.
/// Retries, backoff and error classification are left to the [`Driver`](crate::Driver).
pub trait Io<A = SocketAddr> {
    /// Returns the current time, which must never go backwards.
    fn now(&self) -> Instant;

    /// Receives one datagram into `buf`, and returns its length and source.
    ///
    /// This must not return `Pending` while a datagram is in the socket buffer, so that an ack that
    /// arrived in time counts even if the process was busy. Checking only the executor's cached
    /// readiness flag is not enough.
    fn poll_recv(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<(usize, A)>>;

    /// Returns whether [`poll_recv`](Self::poll_recv) truncates a datagram that exceeds its buffer
    /// instead of failing, which lets the driver use a small buffer. The default is `false`.
    fn cuts_off(&self) -> bool {
        false
    }

    /// Sends one datagram.
    fn poll_send(&mut self, cx: &mut Context<'_>, datagram: &[u8], to: A) -> Poll<io::Result<()>>;

    /// Receives an ICMP port unreachable error. Writes the start of the datagram that caused it to
    /// `quoted`, and returns the length written and the datagram's destination.
    ///
    /// These errors speed up the detection of crashed processes. The default never reports any.
    fn poll_refused(&mut self, _: &mut Context<'_>, _quoted: &mut [u8]) -> Poll<(usize, A)> {
        Poll::Pending
    }

    /// Returns `Ready` once `deadline` has passed. A call with a new deadline replaces the previous
    /// one.
    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()>;

    /// Returns the total time that the machine has spent suspended, if [`now`](Self::now) excludes
    /// it. The driver uses increases in this value to age user events correctly.
    fn suspended(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the local address of the socket, if known. [`start`](crate::start) checks that the
    /// socket can receive from the IP family of the node's advertised address, and that a node
    /// without a secret is on loopback. With `None`, it judges the advertised address instead.
    fn bound_to(&self) -> Option<SocketAddr> {
        None
    }

    /// Yields to the executor: wakes the task in `cx` after other tasks have run.
    ///
    /// Override this if the executor repeatedly polls a self-waking task before it serves sockets,
    /// timers and signals.
    fn give_way(&mut self, cx: &mut Context<'_>) {
        cx.waker().wake_by_ref();
    }

    /// Returns the clock behind [`now`](Self::now), for use by handles on other threads.
    ///
    /// Without one, `Handle` methods use the time at which the driver most recently ran, and
    /// [`Handle::liveness`](crate::Handle::liveness) cannot detect a stall.
    fn clock(&self) -> Option<Clock> {
        None
    }

    /// See [`Transport::datagram_bytes_max`](crate::io::Transport::datagram_bytes_max).
    fn datagram_bytes_max(&self) -> Option<usize> {
        None
    }

    /// See [`Transport::is_encrypted`](crate::io::Transport::is_encrypted).
    fn is_encrypted(&self) -> bool {
        false
    }

    /// See [`Transport::is_authenticated`](crate::io::Transport::is_authenticated).
    fn is_authenticated(&self) -> bool {
        false
    }

    /// See [`Transport::handle_verdict`](crate::io::Transport::handle_verdict).
    fn handle_verdict(&mut self, _verdict: Result<(), Reject>) {}

    /// See [`Transport::handle_round_trip`](crate::io::Transport::handle_round_trip).
    fn handle_round_trip(&mut self, _peer: A, _step: RoundTrip) {}

    /// See [`Transport::deadline`](crate::io::Transport::deadline).
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// See [`Transport::handle_deadline`](crate::io::Transport::handle_deadline).
    fn handle_deadline(&mut self, _: &mut Context<'_>) {}

    /// See [`Transport::is_flushed`](crate::io::Transport::is_flushed).
    fn is_flushed(&self) -> bool {
        true
    }

    /// See [`Transport::metrics`](crate::io::Transport::metrics).
    fn metrics(&self) -> Option<WriteMetrics> {
        None
    }
}

/// Tries an operation on a non-blocking socket, and retries while `poll_ready` reports readiness.
///
/// # Errors
///
/// Returns any error of `poll_ready`, and any error of `attempt` except
/// [`io::ErrorKind::WouldBlock`].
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
