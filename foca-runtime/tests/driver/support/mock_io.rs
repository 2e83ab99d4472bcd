//! A member with injectable OS errors and a clock that its handles can read.

use std::cell::Cell;
use std::future::Future as _;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use std::time::{Duration, UNIX_EPOCH};

use foca_core_support::salted;
use foca_runtime::io::{Clock, Instant, Io};
use foca_runtime::testing::Heard;
use foca_runtime::{Config, Driver, NodeConfig, NodeId, PostcardCodec, start};

use crate::support::sim::{Member, MemberHandle, Net, SimIo};

thread_local! {
    /// The total time that the machine has been suspended.
    pub(crate) static SUSPENDED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// The time since the Unix epoch. It advances with the members' clock.
    pub(crate) static WALL_CLOCK: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The errors to inject, as `errno` values.
#[derive(Default)]
pub(crate) struct Faults {
    /// Fails the next receive.
    pub(crate) recv: Option<i32>,
    /// Fails every send, except to `reachable`.
    pub(crate) send: Option<i32>,
    pub(crate) reachable: Option<SocketAddr>,
}

/// The state that the socket, its clock and the test share.
#[derive(Default)]
struct Control {
    faults: Mutex<Faults>,
    now_micros: AtomicU64,
    is_woken: AtomicBool,
}

impl Control {
    fn faults(&self) -> MutexGuard<'_, Faults> {
        self.faults.lock().expect("no panic")
    }

    fn set_time(&self, now: Instant) {
        let before = self.now_micros.swap(now.as_micros(), Ordering::Relaxed);
        WALL_CLOCK.set(WALL_CLOCK.get() + now.duration_since(Instant::from_micros(before)));
    }
}

impl Wake for Control {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Relaxed);
    }
}

struct MockIo {
    inner: SimIo,
    control: Arc<Control>,
}

impl Io for MockIo {
    /// No real host can reach this socket.
    fn is_encrypted(&self) -> bool {
        true
    }

    fn now(&self) -> Instant {
        self.inner.now()
    }

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        match self.control.faults().recv.take() {
            Some(errno) => Poll::Ready(Err(io::Error::from_raw_os_error(errno))),
            None => self.inner.poll_recv(cx, buf),
        }
    }

    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        datagram: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<()>> {
        let faults = self.control.faults();
        match faults.send.filter(|_| faults.reachable != Some(to)) {
            Some(errno) => Poll::Ready(Err(io::Error::from_raw_os_error(errno))),
            None => self.inner.poll_send(cx, datagram, to),
        }
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        self.inner.poll_sleep(cx, deadline)
    }

    fn clock(&self) -> Option<Clock> {
        let control = Arc::clone(&self.control);
        let now = move || Instant::from_micros(control.now_micros.load(Ordering::Relaxed));
        let clock = Clock::new(now).with_suspended(|| SUSPENDED.get());
        Some(clock.with_wall_clock(|| UNIX_EPOCH + WALL_CLOCK.get()))
    }
}

/// Member 0 of a [`Net`], which is the seed of the others.
pub(crate) struct MockMember {
    pub(crate) handle: MemberHandle,
    net: Net,
    driver: Driver<MockIo, NodeId, PostcardCodec, Heard>,
    control: Arc<Control>,
}

impl MockMember {
    pub(crate) fn new(net: &Net, config: Config, seeds: &[SocketAddr]) -> Self {
        let control = Arc::new(Control::default());
        control.set_time(net.now());
        control.wake_by_ref();
        let io = MockIo {
            inner: net.io(0),
            control: Arc::clone(&control),
        };
        let config = NodeConfig::new(NodeId::new(Net::addr(0), 1), PostcardCodec)
            .config(config)
            .seeds(seeds.iter().copied())
            .broadcasts(Heard::default())
            .random_seed(salted(1));
        let (handle, driver) = start(config, io).expect("a valid configuration");
        Self {
            handle,
            net: net.clone(),
            driver,
            control,
        }
    }

    #[cfg(target_os = "linux")]
    pub(crate) fn faults(&self) -> MutexGuard<'_, Faults> {
        self.control.faults()
    }

    /// Runs this member and `peers` for `duration`.
    pub(crate) fn run(&mut self, peers: &mut [&mut Member], duration: Duration) {
        let waker = Waker::from(Arc::clone(&self.control));
        self.net.run_until(peers, duration, |now| {
            self.control.set_time(now);
            while self.control.is_woken.swap(false, Ordering::Relaxed) {
                let poll = Pin::new(&mut self.driver).poll(&mut Context::from_waker(&waker));
                if let Poll::Ready(result) = poll {
                    result.expect("the driver survives socket errors");
                }
            }
            false
        });
    }

    /// Runs only `peers` for `duration`.
    pub(crate) fn stall(&self, peers: &mut [&mut Member], duration: Duration) {
        self.net.run(peers, duration);
        self.control.set_time(self.net.now());
    }
}
