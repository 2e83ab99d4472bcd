//! Clusters on TCP behind a firewall that forgets its flows, in virtual time.
//!
//! Writes to a forgotten flow succeed forever, as they do behind a sidecar proxy.

use std::cell::{Cell, RefCell};
use std::future::Future as _;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_runtime::io::{Clock, Instant, TimeSource, TransportIo};
use foca_runtime::tcp::{Limits, Network, Stream, Tcp};
use foca_runtime::testing::Heard;
use foca_runtime::testing::streams::{MemoryNetwork, MemoryStream, Streams};
use foca_runtime::{Config, Driver, Event, NodeConfig, NodeId, PostcardCodec, start};

use crate::sim::{MemberEvent, MemberHandle, Net};

/// The interval at which dials complete and members run.
const STEP: Duration = Duration::from_millis(50);

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Default)]
struct Time(Arc<AtomicU64>);

impl TimeSource for Time {
    fn now(&self) -> Instant {
        Instant::from_micros(self.0.load(Ordering::Relaxed))
    }

    // Every member is polled at every step, so no waker is needed.
    fn poll_sleep(&mut self, _: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        match deadline <= self.now() {
            true => Poll::Ready(()),
            false => Poll::Pending,
        }
    }

    fn clock(&self) -> Clock {
        let time = self.clone();
        Clock::new(move || time.now())
    }

    fn suspended(&self) -> Duration {
        Duration::ZERO
    }
}

/// The firewall's entry for one connection.
struct Flow {
    from: SocketAddr,
    to: SocketAddr,
    is_lost: Rc<Cell<bool>>,
}

struct FirewalledNetwork {
    network: MemoryNetwork,
    flows: Rc<RefCell<Vec<Flow>>>,
}

struct FirewalledStream {
    stream: MemoryStream,
    is_lost: Rc<Cell<bool>>,
}

impl Network for FirewalledNetwork {
    type Stream = FirewalledStream;

    fn local_addr(&self) -> SocketAddr {
        self.network.local_addr()
    }

    fn poll_accept(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<(FirewalledStream, SocketAddr)>> {
        self.network.poll_accept(cx).map_ok(|(stream, from)| {
            let is_lost = Rc::default();
            (FirewalledStream { stream, is_lost }, from)
        })
    }

    fn dial(&mut self, to: SocketAddr) -> io::Result<FirewalledStream> {
        let stream = self.network.dial(to)?;
        let is_lost = Rc::default();
        self.flows.borrow_mut().push(Flow {
            from: self.local_addr(),
            to,
            is_lost: Rc::clone(&is_lost),
        });
        Ok(FirewalledStream { stream, is_lost })
    }
}

impl Stream for FirewalledStream {
    fn poll_connect(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.poll_connect(cx)
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        match self.is_lost.get() {
            true => Poll::Pending,
            false => self.stream.poll_read(cx, buf),
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.is_lost.get() {
            true => Poll::Ready(Ok(buf.len())),
            false => self.stream.poll_write(cx, buf),
        }
    }
}

type TcpDriver = Driver<TransportIo<Tcp<FirewalledNetwork>, Time>, NodeId, PostcardCodec, Heard>;

#[derive(Default)]
struct Cluster {
    time: Time,
    streams: Streams,
    flows: Rc<RefCell<Vec<Flow>>>,
    members: Vec<(MemberHandle, TcpDriver)>,
}

impl Cluster {
    /// Starts `size` members, and runs them until the gossip about their joins has ended.
    fn start(size: u16, seed: u64) -> Self {
        let mut cluster = Self::default();
        for n in 0..size {
            let config = NodeConfig::new(NodeId::new(Net::addr(n), 1), PostcardCodec)
                .config(Config::lan())
                .broadcasts(Heard::default())
                .seeds([Net::addr(0)])
                .random_seed(1_000 * seed + u64::from(n));
            let network = FirewalledNetwork {
                network: cluster.streams.listen(Net::addr(n)),
                flows: Rc::clone(&cluster.flows),
            };
            let tcp = Tcp::new(network, Limits::for_open_files(1_024));
            let io = TransportIo::new(tcp, cluster.time.clone());
            cluster
                .members
                .push(start(config, io).expect("a valid configuration"));
            // This spreads the members' probes over the probe period.
            cluster.run(STEP);
        }
        cluster.run(8 * SECOND + STEP * (seed % 20) as u32);
        assert!(cluster.is_whole());
        cluster
    }

    fn run(&mut self, duration: Duration) {
        let cx = &mut Context::from_waker(Waker::noop());
        let end = self.time.now() + duration;
        while self.time.now() < end {
            for (_, driver) in &mut self.members {
                assert!(Pin::new(driver).poll(cx).is_pending());
            }
            self.streams.deliver();
            self.time
                .0
                .fetch_add(STEP.as_micros() as u64, Ordering::Relaxed);
        }
    }

    fn lose_flows(&self, is_lost: impl Fn(&Flow) -> bool) {
        for flow in self.flows.borrow().iter().filter(|flow| is_lost(flow)) {
            flow.is_lost.set(true);
        }
    }

    fn lose_flows_of(&self, n: u16) {
        self.lose_flows(|flow| [flow.from, flow.to].contains(&Net::addr(n)));
    }

    fn is_whole(&self) -> bool {
        let peers = self.members.len() - 1;
        self.members
            .iter()
            .all(|(handle, _)| handle.members_count() == peers)
    }

    /// Takes the events that report a member as down.
    fn downs(&self) -> Vec<MemberEvent> {
        let members = self.members.iter();
        members
            .flat_map(|(handle, _)| std::iter::from_fn(|| handle.try_event()))
            .filter(|event| matches!(event, Event::MemberDown(_)))
            .collect()
    }

    fn dials(&self) -> usize {
        self.flows.borrow().len()
    }
}

#[test]
fn member_whose_flows_are_lost_is_not_declared_down() {
    for (size, seed) in [(2, 1), (3, 2), (3, 13), (5, 7), (30, 4)] {
        let mut cluster = Cluster::start(size, seed);
        cluster.lose_flows_of(1);
        cluster.run(8 * SECOND);
        assert_eq!(cluster.downs(), [], "{size} members");
    }
}

/// Relays ack every probe here, so none fails.
#[test]
fn single_lost_flow_is_replaced_once() {
    let mut cluster = Cluster::start(3, 1);
    let is_affected = |flow: &Flow| flow.from == Net::addr(1) && flow.to == Net::addr(2);
    cluster.lose_flows(is_affected);
    cluster.run(8 * SECOND);
    let is_replacement = |flow: &Flow| is_affected(flow) && !flow.is_lost.get();
    assert!(cluster.flows.borrow().iter().any(is_replacement));
    let dials = cluster.dials();
    cluster.run(20 * SECOND);
    assert_eq!(cluster.dials(), dials);
}

/// The connections that were dialled during the outage stay dead, and carry only join requests.
#[test]
fn member_returns_after_an_outage_that_also_broke_new_flows() {
    let mut cluster = Cluster::start(3, 1);
    for _ in 0..400 {
        cluster.lose_flows_of(2);
        cluster.run(STEP);
    }
    cluster.lose_flows_of(2);
    assert!(!cluster.is_whole());
    cluster.run(15 * SECOND);
    assert!(cluster.is_whole());
}

#[test]
fn healthy_connections_are_kept() {
    let mut cluster = Cluster::start(3, 1);
    cluster.run(30 * SECOND);
    assert_eq!(cluster.dials(), 3 * 2);
}
