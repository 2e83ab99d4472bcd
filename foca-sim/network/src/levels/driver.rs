//! Adapter that runs the production driver on a simulated socket and clock.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use foca_core::{Broadcasts, Codec, Instant, NoBroadcasts};
use foca_runtime::error::StartError;
use foca_runtime::limits::RECEIVES_PER_ROUND_MAX;
use foca_runtime::{Driver, Handle, NodeConfig, NodeId, Peer, PostcardCodec, start};

use super::virtual_io::VirtualIo;
use super::waker::WakeFlag;
use crate::Machine;

/// Maximum number of consecutive polls of a driver that keeps waking itself. The simulator panics
/// beyond this limit, because the driver is busy-looping.
pub const POLLS_AT_ONCE_MAX: u32 = 10_000;

/// A [`Driver`] and its [`Handle`], with the simulated network acting as the executor.
///
/// The driver experiences faults as a real process would:
///
/// - Datagrams wait in the socket until the driver runs. It reads them before it checks its timers,
///   even on a slow machine ([`Network::slow`](crate::Network::slow)).
/// - While the machine is blocked ([`Network::block`](crate::Network::block)), the socket is not
///   writable: the current datagram waits, and the protocol is notified.
/// - [`Io::now`](foca_runtime::io::Io::now) and commands use the machine's clock, including its jumps.
///
/// Set [`NodeConfig::random_seed`] to make runs reproducible. The default seed is random.
pub struct DriverMachine<
    I: Peer = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    handle: Handle<I, C, B>,
    driver: Driver<VirtualIo, I, C, B>,
    /// The driver's result, once it has exited.
    outcome: Option<io::Result<()>>,
    io: VirtualIo,
    woken: Arc<WakeFlag>,
    now: Instant,
    /// Whether the driver's timer has fired since the driver was last polled.
    is_due: bool,
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> DriverMachine<I, C, B> {
    /// Creates a node that starts at `now` and runs once it is inserted into a network.
    ///
    /// # Errors
    ///
    /// Fails if the configuration is invalid.
    pub fn start(config: NodeConfig<I, C, B>, now: Instant) -> Result<Self, StartError> {
        let io = VirtualIo::new(now);
        let (handle, driver) = start(config, io.clone())?;
        Ok(Self {
            handle,
            driver,
            outcome: None,
            io,
            woken: WakeFlag::new(),
            now,
            is_due: false,
        })
    }

    /// Returns the driver's handle, for reading state and events.
    ///
    /// Use [`command`](Self::command) to issue commands. The network does not notice a command sent
    /// directly through the handle, and the node's clock would still show the time of its most
    /// recent poll.
    #[must_use]
    pub const fn handle(&self) -> &Handle<I, C, B> {
        &self.handle
    }

    /// Issues a command at `now`. Call this inside [`Network::with`](crate::Network::with), which
    /// then polls the driver immediately.
    pub fn command<R>(&mut self, now: Instant, command: impl FnOnce(&Handle<I, C, B>) -> R) -> R {
        self.set_now(now);
        command(&self.handle)
    }

    /// Makes every send of the driver fail with `error`. Pass `None` to let sends succeed again.
    pub fn fail_sends(&mut self, error: Option<io::ErrorKind>) {
        self.io.fail_sends(error);
    }

    /// Returns the driver's result once it has exited, after a stop or a socket error.
    #[must_use]
    pub const fn outcome(&self) -> Option<&io::Result<()>> {
        self.outcome.as_ref()
    }

    fn set_now(&mut self, now: Instant) {
        self.now = now;
        self.io.set_now(now);
    }

    /// Returns whether an executor would poll the driver now.
    fn is_ready(&self) -> bool {
        self.outcome.is_none() && (self.is_due || self.woken.is_set())
    }

    /// Polls the driver until it is idle or has a datagram to send.
    fn run(&mut self) {
        let mut polls = 0;
        while self.is_ready() && !self.io.has_outbound() {
            polls += 1;
            assert!(
                polls <= POLLS_AT_ONCE_MAX,
                "the driver of {:?} spins at {}",
                self.handle,
                self.now
            );
            self.poll();
        }
    }

    fn poll(&mut self) {
        self.is_due = false;
        self.woken.clear();
        self.io.reset_timer();
        let waker = self.woken.waker();
        let polled = Pin::new(&mut self.driver).poll(&mut Context::from_waker(&waker));
        if let Poll::Ready(outcome) = polled {
            self.outcome = Some(outcome);
        }
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Machine for DriverMachine<I, C, B> {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        self.set_now(now);
        if self.outcome.is_none() {
            self.io.deliver(datagram);
        }
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.set_now(now);
        if self.outcome.is_none() {
            self.io.report_unreachable(datagram);
        }
    }

    /// Marks the driver's timer as fired. The driver is normally polled later, in `poll_transmit`,
    /// because the network makes that call only while the socket is writable. If `poll_transmit`
    /// has not been called since the previous timeout, the socket must be blocked, so this method
    /// polls the driver itself.
    fn handle_timeout(&mut self, now: Instant) {
        self.set_now(now);
        if std::mem::replace(&mut self.is_due, true) {
            self.io.set_writable(false);
            self.run();
        }
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        self.set_now(now);
        self.io.set_writable(true);
        self.run();
        let taken = self.io.take(out);
        if taken.is_none() {
            self.io.set_writable(false);
        }
        taken
    }

    fn poll_timeout(&self) -> Option<Instant> {
        match (&self.outcome, self.is_ready()) {
            (Some(_), _) => None,
            (None, true) => Some(self.now),
            (None, false) => self.io.wakes_at(),
        }
    }

    /// Returns whether to read another datagram before handling timers. This mirrors the real
    /// driver, which reads a limited batch of datagrams before it checks its timers.
    fn reads_on(&self) -> bool {
        self.io.inbound() < RECEIVES_PER_ROUND_MAX
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for DriverMachine<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DriverMachine")
            .field("handle", &self.handle)
            .field("outcome", &self.outcome)
            .finish_non_exhaustive()
    }
}
