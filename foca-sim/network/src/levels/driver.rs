//! Runs the production driver on a socket and a clock of the network.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use foca_core::{Broadcasts, Codec, Instant, NoBroadcasts};
use foca_runtime::{
    Driver, Handle, NodeConfig, NodeId, Peer, PostcardCodec, RECEIVES_PER_ROUND_MAX, StartError,
    start,
};

use super::virtual_io::Port;
use super::waker::Flag;
use crate::Machine;

/// Polls of a driver in a row before it counts as spinning: it wakes itself and never waits.
pub const POLLS_AT_ONCE_MAX: u32 = 10_000;

/// A [`Driver`] with its [`Handle`], polled by the network as an executor would.
///
/// The driver sees the faults of the network as a real process would:
///
/// - Datagrams wait in the socket until it runs, and it reads them before it looks at its timers, also
///   where each takes its time ([`Network::slow`](crate::Network::slow)).
/// - While the machine is blocked ([`Network::block`](crate::Network::block)) the socket takes nothing: the
///   datagram at hand waits, and the protocol learns of it.
/// - [`Io::now`](foca_runtime::Io::now) and the time of commands are the clock of the machine, with its jumps.
///
/// Set [`NodeConfig::random_seed`]: the default is unpredictable, and no two runs would be equal.
pub struct DriverMachine<
    I: Peer = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    handle: Handle<I, C, B>,
    driver: Driver<Port, I, C, B>,
    /// The result of the driver, once it has ended.
    outcome: Option<io::Result<()>>,
    port: Port,
    woken: Arc<Flag>,
    now: Instant,
    /// Its time to run has come, and the network has not asked for datagrams since.
    is_due: bool,
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> DriverMachine<I, C, B> {
    /// Makes a member that starts at `now`, when it is inserted into a network.
    ///
    /// # Errors
    ///
    /// If the configuration is invalid.
    pub fn start(config: NodeConfig<I, C, B>, now: Instant) -> Result<Self, StartError> {
        let port = Port::new(now);
        let (handle, driver) = start(config, port.clone())?;
        Ok(Self {
            handle,
            driver,
            outcome: None,
            port,
            woken: Flag::up(),
            now,
            is_due: false,
        })
    }

    /// The handle, for questions and events. Give commands with [`command`](Self::command): the network does not notice
    /// a command through the handle, and the clock of the member shows its last run.
    #[must_use]
    pub const fn handle(&self) -> &Handle<I, C, B> {
        &self.handle
    }

    /// Gives a command at `now`, from inside [`Network::with`](crate::Network::with), which runs the driver at once.
    pub fn command<R>(&mut self, now: Instant, command: impl FnOnce(&Handle<I, C, B>) -> R) -> R {
        self.set_now(now);
        command(&self.handle)
    }

    /// Makes every send of the driver fail with this error, until it is `None` again.
    pub fn fail_sends(&mut self, error: Option<io::ErrorKind>) {
        self.port.fail_sends(error);
    }

    /// The result of the driver, once it has ended: it was stopped, or its socket failed.
    #[must_use]
    pub const fn outcome(&self) -> Option<&io::Result<()>> {
        self.outcome.as_ref()
    }

    fn set_now(&mut self, now: Instant) {
        self.now = now;
        self.port.set_now(now);
    }

    /// Whether an executor would poll the driver.
    fn is_ready(&self) -> bool {
        self.outcome.is_none() && (self.is_due || self.woken.is_up())
    }

    /// Polls the driver while it is woken and no datagram is ready to be sent.
    fn run(&mut self) {
        let mut polls = 0;
        while self.is_ready() && !self.port.has_sent() {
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
        self.woken.lower();
        self.port.reset_timer();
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
            self.port.deliver(datagram);
        }
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.set_now(now);
        if self.outcome.is_none() {
            self.port.refuse(datagram);
        }
    }

    /// The driver runs when the network asks for datagrams: only then is it known whether the socket takes any. It runs
    /// here only if the network has not asked since the last call.
    fn handle_timeout(&mut self, now: Instant) {
        self.set_now(now);
        if std::mem::replace(&mut self.is_due, true) {
            self.port.set_open(false);
            self.run();
        }
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        self.set_now(now);
        self.port.set_open(true);
        self.run();
        let taken = self.port.take(out);
        if taken.is_none() {
            self.port.set_open(false);
        }
        taken
    }

    fn poll_timeout(&self) -> Option<Instant> {
        match (&self.outcome, self.is_ready()) {
            (Some(_), _) => None,
            (None, true) => Some(self.now),
            (None, false) => self.port.wakes_at(),
        }
    }

    /// As the driver does, within its bound.
    fn reads_on(&self) -> bool {
        self.port.arrived() < RECEIVES_PER_ROUND_MAX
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
