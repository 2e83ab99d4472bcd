//! Clusters on TCP whose flows are lost or reset and whose members pause, in virtual time.
//!
//! Writes to a forgotten flow succeed forever, as they do behind a sidecar proxy.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future as _;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_core_support::random::SplitMix64;
use foca_core_support::salted;
use foca_runtime::io::{Clock, Instant, TimeSource, TransportIo};
use foca_runtime::tcp::{Limits, Network, Stream, Tcp};
use foca_runtime::testing::Heard;
use foca_runtime::{Config, Driver, Event, NodeConfig, NodeId, PostcardCodec, start};
use foca_runtime_support::streams::{MemoryNetwork, MemoryStream, Streams};

use crate::support::sim::{MemberEvent, MemberHandle, Net};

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
        if deadline <= self.now() {
            Poll::Ready(())
        } else {
            Poll::Pending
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

#[derive(Clone, Copy, Default, Eq, PartialEq)]
enum FlowState {
    #[default]
    Open,
    Lost,
    Reset,
}

/// The firewall's entry for one connection.
struct Flow {
    from: SocketAddr,
    to: SocketAddr,
    state: Rc<Cell<FlowState>>,
}

impl Flow {
    fn involves(&self, n: u16) -> bool {
        [self.from, self.to].contains(&Net::addr(n))
    }
}

/// A lasting fault of one member.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Pause,
    /// It runs about once a second, so many of its responses are late.
    Slow,
    /// All its flows are lost, new ones too.
    Outage,
    /// Its flows are lost about every two seconds.
    Loss,
    Resets,
}

struct FirewalledNetwork {
    network: MemoryNetwork,
    flows: Rc<RefCell<Vec<Flow>>>,
}

struct FirewalledStream {
    stream: MemoryStream,
    state: Rc<Cell<FlowState>>,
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
            let state = Rc::default();
            (FirewalledStream { stream, state }, from)
        })
    }

    fn dial(&mut self, to: SocketAddr) -> io::Result<FirewalledStream> {
        let stream = self.network.dial(to)?;
        let state = Rc::default();
        self.flows.borrow_mut().push(Flow {
            from: self.local_addr(),
            to,
            state: Rc::clone(&state),
        });
        Ok(FirewalledStream { stream, state })
    }
}

impl Stream for FirewalledStream {
    fn poll_connect(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream.poll_connect(cx)
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut [u8]) -> Poll<io::Result<usize>> {
        match self.state.get() {
            FlowState::Open => self.stream.poll_read(cx, buf),
            FlowState::Lost => Poll::Pending,
            FlowState::Reset => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
        }
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.state.get() {
            FlowState::Open => self.stream.poll_write(cx, buf),
            FlowState::Lost => Poll::Ready(Ok(buf.len())),
            FlowState::Reset => Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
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
    paused: Vec<u16>,
}

impl Cluster {
    fn start(size: u16, seed: u64) -> Self {
        Self::with_config(size, seed, &Config::lan())
    }

    /// Starts `size` members, and runs them until the gossip about their joins has ended.
    fn with_config(size: u16, seed: u64, config: &Config) -> Self {
        let mut cluster = Self::default();
        for n in 0..size {
            let config = NodeConfig::new(NodeId::new(Net::addr(n), 1), PostcardCodec)
                .config(config.clone())
                .plaintext(foca_runtime::crypto::Plaintext::Send)
                .broadcasts(Heard::default())
                .seeds([Net::addr(0)])
                .random_seed(salted(1_000 * seed + u64::from(n)));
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
            for (n, (_, driver)) in (0..).zip(&mut self.members) {
                assert!(self.paused.contains(&n) || Pin::new(driver).poll(cx).is_pending());
            }
            self.streams.deliver();
            self.time
                .0
                .fetch_add(STEP.as_micros() as u64, Ordering::Relaxed);
        }
    }

    fn set_flows(&self, state: FlowState, is_affected: impl Fn(&Flow) -> bool) {
        for flow in self.flows.borrow().iter().filter(|flow| is_affected(flow)) {
            flow.state.set(state);
        }
    }

    fn lose_flows_of(&self, n: u16) {
        self.set_flows(FlowState::Lost, |flow| flow.involves(n));
    }

    /// Applies one step's worth of `fault` to member `n`.
    fn inject(&mut self, fault: Fault, n: u16, rng: &mut SplitMix64) {
        match fault {
            Fault::Pause => self.paused.push(n),
            Fault::Slow if rng.below(20) > 0 => self.paused.push(n),
            Fault::Outage => self.lose_flows_of(n),
            Fault::Loss if rng.below(40) == 0 => self.lose_flows_of(n),
            Fault::Resets if rng.below(4) == 0 => {
                self.set_flows(FlowState::Reset, |flow| flow.involves(n));
            }
            Fault::Slow | Fault::Loss | Fault::Resets => {}
        }
    }

    fn is_whole(&self) -> bool {
        let peers = self.members.len() - 1;
        self.members
            .iter()
            .all(|(handle, _)| handle.members().len() == peers)
    }

    /// Takes the events that report a member as down.
    fn downs(&self) -> Vec<MemberEvent> {
        let members = self.members.iter();
        members
            .flat_map(|(handle, _)| std::iter::from_fn(|| handle.events().try_next()))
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
    cluster.set_flows(FlowState::Lost, is_affected);
    cluster.run(8 * SECOND);
    let is_replacement = |flow: &Flow| is_affected(flow) && flow.state.get() == FlowState::Open;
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

/// Gives each of the last members one of the `faults` for 40 s. Returns how often the most affected
/// connection between the others was dialled again.
fn redials_max(faults: &[Fault], seed: u64) -> usize {
    let rng = &mut SplitMix64::new(seed);
    let healthy = 3 + rng.below(5) as u16;
    let size = healthy + faults.len() as u16;
    let config = Config::lan().with(|settings| settings.pause_tolerance = 120 * SECOND);
    let mut cluster = Cluster::with_config(size, seed, &config.expect("valid"));
    cluster.run(SECOND * size.into());
    let before = cluster.dials();
    for _ in 0..800 {
        for (n, fault) in (healthy..).zip(faults) {
            cluster.inject(*fault, n, rng);
        }
        cluster.run(STEP);
        cluster.paused.clear();
    }
    cluster.run(10 * SECOND);
    assert_eq!(cluster.downs(), [], "{faults:?}, seed {seed}");
    let mut redials = BTreeMap::<_, usize>::new();
    for flow in &cluster.flows.borrow()[before..] {
        if !(healthy..size).any(|n| flow.involves(n)) {
            *redials.entry((flow.from, flow.to)).or_default() += 1;
        }
    }
    redials.into_values().max().unwrap_or(0)
}

#[test]
#[ignore = "slow simulation, which the gate runs"]
fn faults_cost_healthy_connections_few_dials() {
    use Fault::{Loss, Outage, Pause, Resets, Slow};

    let mut pairs = Vec::new();
    for (first, seed) in [Pause, Slow, Outage, Loss, Resets]
        .into_iter()
        .zip((1..).step_by(3))
    {
        let redials = redials_max(&[first], seed);
        assert!(redials <= 2, "{first:?}, seed {seed}: {redials}");
        pairs.push(redials_max(&[first, Pause], seed + 1));
        pairs.push(redials_max(&[first, Outage], seed + 2));
    }

    // Two faulty members can keep each other from being exempt, so a single pair can cost more.
    let mean = pairs.iter().sum::<usize>() as f64 / pairs.len() as f64;
    assert!(mean <= 3.5, "{pairs:?}");
    assert!(pairs.iter().all(|redials| *redials <= 8), "{pairs:?}");
}

/// Earlier faults must not use up the doubt that a later one needs.
#[test]
fn flows_that_are_lost_repeatedly_cause_no_down() {
    for (size, seed) in [(3, 1), (5, 2), (10, 3)] {
        let mut cluster = Cluster::start(size, seed);
        for round in 0..6 {
            cluster.lose_flows_of(1);
            cluster.run(12 * SECOND);
            assert_eq!(cluster.downs(), [], "{size} members, round {round}");
        }
    }
}
