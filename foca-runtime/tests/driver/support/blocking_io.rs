//! A member whose calls to `Io` can block, while its peer runs on.

use std::cell::{Cell, RefCell};
use std::future::Future as _;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_core::{Reject, RoundTrip};
use foca_core_support::salted;
use foca_runtime::io::{Clock, Instant, Io};
use foca_runtime::testing::Heard;
use foca_runtime::{Config, Driver, Election, NodeConfig, NodeId, PostcardCodec, start};

use crate::support::sim::{Member, MemberHandle, Net, SimIo, WakeFlag};

/// Limit on the polls of one run, so that a driver that never sleeps fails its test.
const POLLS_MAX: usize = 100_000;

/// What the member is about to do.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Call {
    Receive,
    Send,
    /// Every round makes this call, after its timers.
    ReceiveIcmp,
    Sleep(Instant),
    /// Any other method of `Io`.
    Other,
    /// The poll is over, and the executor runs other tasks.
    Return,
}

type Hook = Rc<RefCell<Option<Box<dyn FnMut(Call)>>>>;

/// Everything but the driver of member 0. Both members are candidates in one election.
pub(crate) struct World {
    pub(crate) net: Net,
    pub(crate) handle: MemberHandle,
    /// The peer does not run before this time.
    pub(crate) peer_resumes_at: Cell<Instant>,
    peer: RefCell<Member>,
    elections: [Election<NodeId, PostcardCodec, Heard>; 2],
    clock: Arc<AtomicU64>,
}

impl World {
    pub(crate) fn leads(&self) -> bool {
        self.elections[0].leadership().is_some()
    }

    pub(crate) fn peer_leads(&self) -> bool {
        self.elections[1].leadership().is_some()
    }

    pub(crate) fn stalls(&self) -> u64 {
        self.handle.driver_stats().stalls
    }

    /// Runs only the peer for `duration`.
    pub(crate) fn block(&self, duration: Duration) {
        self.block_until(self.net.now() + duration, || false);
    }

    /// Runs only the peer, until `end` or until `is_done`.
    pub(crate) fn block_until(&self, end: Instant, is_done: impl Fn() -> bool) {
        let peer = &mut *self.peer.borrow_mut();
        let until = |end: Instant| end.duration_since(self.net.now());

        let pause = until(self.peer_resumes_at.get().min(end));
        self.net.run_until(&mut [], pause, |_| is_done());
        if self.peer_resumes_at.get() <= self.net.now() {
            self.net.run_until(&mut [peer], until(end), |_| is_done());
        }
        self.clock
            .store(self.net.now().as_micros(), Ordering::Relaxed);
    }
}

pub(crate) struct BlockingMember {
    pub(crate) world: Rc<World>,
    driver: Driver<BlockingIo, NodeId, PostcardCodec, Heard>,
    hook: Hook,
    wake: Arc<WakeFlag>,
}

impl BlockingMember {
    /// Starts the cluster, and runs it until this member leads.
    pub(crate) fn leader(config: &Config) -> Self {
        let net = Net::new();
        let hook = Hook::default();
        let clock = Arc::new(AtomicU64::new(net.now().as_micros()));
        let io = BlockingIo {
            inner: net.io(0),
            hook: Rc::clone(&hook),
            clock: Arc::clone(&clock),
        };
        let node = NodeConfig::new(NodeId::new(Net::addr(0), 1), PostcardCodec)
            .config(config.clone())
            .broadcasts(Heard::default())
            .random_seed(salted(1));
        let (handle, driver) = start(node, io).expect("a valid configuration");

        let peer = net.start(1, 2, |node| {
            node.config(config.clone()).seeds([Net::addr(0)])
        });
        let handles = [&handle, &peer.handle];
        let world = World {
            elections: handles.map(|handle| handle.election(|_| true).quorum(1)),
            net,
            handle,
            peer_resumes_at: Cell::new(Instant::ZERO),
            peer: RefCell::new(peer),
            clock,
        };

        let mut member = Self {
            world: Rc::new(world),
            driver,
            hook,
            wake: Arc::new(WakeFlag(AtomicBool::new(true))),
        };
        member.run(Duration::from_secs(6));
        assert!(member.world.leads());
        member
    }

    /// Runs `hook` before each call from now on.
    pub(crate) fn before_each_call(&self, mut hook: impl FnMut(&World, Call) + 'static) {
        let world = Rc::clone(&self.world);
        self.hook
            .replace(Some(Box::new(move |call| hook(&world, call))));
    }

    /// Runs both members for `duration`, or for longer if a call blocks.
    pub(crate) fn run(&mut self, duration: Duration) {
        let end = self.world.net.now() + duration;
        let waker = Waker::from(Arc::clone(&self.wake));
        for _ in 0..POLLS_MAX {
            if self.world.net.now() >= end {
                return;
            }
            if self.wake.0.swap(false, Ordering::Relaxed) {
                let poll = Pin::new(&mut self.driver).poll(&mut Context::from_waker(&waker));
                assert!(poll.is_pending());
                run_hook(&self.hook, Call::Return);
            }
            self.world
                .block_until(end, || self.wake.0.load(Ordering::Relaxed));
        }
        panic!("the driver spins");
    }
}

fn run_hook(hook: &Hook, call: Call) {
    if let Some(hook) = &mut *hook.borrow_mut() {
        hook(call);
    }
}

struct BlockingIo {
    inner: SimIo,
    hook: Hook,
    clock: Arc<AtomicU64>,
}

impl Io for BlockingIo {
    /// No real host can reach this socket.
    fn is_encrypted(&self) -> bool {
        true
    }

    fn now(&self) -> Instant {
        run_hook(&self.hook, Call::Other);
        self.inner.now()
    }

    fn poll_recv(
        &mut self,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        run_hook(&self.hook, Call::Receive);
        self.inner.poll_recv(cx, buf)
    }

    fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        datagram: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<()>> {
        run_hook(&self.hook, Call::Send);
        self.inner.poll_send(cx, datagram, to)
    }

    fn poll_refused(&mut self, _: &mut Context<'_>, _: &mut [u8]) -> Poll<(usize, SocketAddr)> {
        run_hook(&self.hook, Call::ReceiveIcmp);
        Poll::Pending
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        run_hook(&self.hook, Call::Sleep(deadline));
        self.inner.poll_sleep(cx, deadline)
    }

    fn suspended(&self) -> Duration {
        run_hook(&self.hook, Call::Other);
        Duration::ZERO
    }

    fn is_authenticated(&self) -> bool {
        run_hook(&self.hook, Call::Other);
        false
    }

    fn handle_verdict(&mut self, _: Result<(), Reject>) {
        run_hook(&self.hook, Call::Other);
    }

    fn handle_round_trip(&mut self, _: SocketAddr, _: RoundTrip) {
        run_hook(&self.hook, Call::Other);
    }

    fn deadline(&self) -> Option<Instant> {
        run_hook(&self.hook, Call::Other);
        None
    }

    fn clock(&self) -> Option<Clock> {
        let micros = Arc::clone(&self.clock);
        Some(Clock::new(move || {
            Instant::from_micros(micros.load(Ordering::Relaxed))
        }))
    }
}
