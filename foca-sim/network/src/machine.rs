//! The [`Machine`] trait, implemented by everything that runs on the simulated network.

use std::fmt::Debug;
use std::hash::Hash;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Transmit};

/// A sans-I/O state machine that receives datagrams and timeouts, and is polled for outbound
/// datagrams and its next deadline.
///
/// For runs to be reproducible, it must not read a real clock or entropy source. The trait is
/// object-safe and implemented for `Box`, so a network can mix machine types through
/// `Box<dyn Machine<Addr = A>>` or an enum.
pub trait Machine {
    /// The type of network addresses.
    type Addr: Ord + Hash + Clone + Debug;

    /// Handles a received datagram.
    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]);

    /// Handles an ICMP port unreachable error for a datagram that this machine sent.
    ///
    /// This happens when the destination process was stopped by
    /// [`Network::kill`](crate::Network::kill).
    #[doc(alias("handle_port_unreachable", "icmp"))]
    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        let _ = (now, datagram);
    }

    /// Handles expired timers. Called once the clock reaches [`poll_timeout`](Self::poll_timeout).
    fn handle_timeout(&mut self, now: Instant);

    /// Writes the next outbound datagram into `out` and returns its destination and length, or
    /// `None` if there is nothing to send.
    ///
    /// After every call that may change the machine, the network calls this method repeatedly until
    /// it returns `None`.
    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(Self::Addr, usize)>;

    /// Returns when [`handle_timeout`](Self::handle_timeout) should be called next, or `None` if no
    /// timer is set.
    fn poll_timeout(&self) -> Option<Instant>;

    /// Returns whether the machine reads the next buffered datagram before it handles timers or
    /// sends.
    ///
    /// This only affects slow machines ([`Network::slow`](crate::Network::slow)). By default they
    /// handle one datagram, then any expired timer, and then send.
    #[doc(alias("drains_socket"))]
    fn reads_on(&self) -> bool {
        false
    }

    /// Returns whether this message arrives over a dedicated connection, such as TCP, instead of
    /// the datagram socket.
    ///
    /// Such a message bypasses buffered datagrams and takes no processing time
    /// ([`Network::slow`](crate::Network::slow)), as if a separate task handled it. While the
    /// process is paused or blocked, the message waits and counts towards the socket buffer limit.
    /// Defaults to `false`.
    fn has_own_connection(&self, datagram: &[u8]) -> bool {
        let _ = datagram;
        false
    }
}

/// Runs a protocol instance on the simulated network. Datagrams that it rejects are counted in its
/// own `stats()`.
impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> Machine for Foca<I, C, B> {
    type Addr = I::Addr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        // The node counts rejected datagrams itself.
        let _ = Self::handle_datagram(self, now, datagram);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        Self::handle_port_unreachable(self, now, datagram);
    }

    fn handle_timeout(&mut self, now: Instant) {
        Self::handle_timeout(self, now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(I::Addr, usize)> {
        let Transmit { to, len } = Self::poll_transmit(self, now, out)?;
        Some((to.clone(), len))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Self::poll_timeout(self)
    }
}

impl<M: Machine + ?Sized> Machine for Box<M> {
    type Addr = M::Addr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        (**self).handle_datagram(now, datagram);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        (**self).handle_refused(now, datagram);
    }

    fn handle_timeout(&mut self, now: Instant) {
        (**self).handle_timeout(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(M::Addr, usize)> {
        (**self).poll_transmit(now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        (**self).poll_timeout()
    }

    fn reads_on(&self) -> bool {
        (**self).reads_on()
    }

    fn has_own_connection(&self, datagram: &[u8]) -> bool {
        (**self).has_own_connection(datagram)
    }
}
