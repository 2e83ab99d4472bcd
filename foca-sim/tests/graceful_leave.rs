//! Graceful leaves of real drivers, over many seeds. A process exits as soon as its driver ends, so its host answers with
//! ICMP port unreachable from then on.
#![cfg(feature = "runtime")]

use std::net::SocketAddr;
use std::ops::Range;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_runtime::{Config, Event, Handle, Member, NodeConfig, NodeId, PostcardCodec};
use foca_sim::Network;
use foca_sim::levels::DriverMachine;

const TIMEOUT: Duration = Duration::from_secs(3);
const STEP: Duration = Duration::from_millis(1);

fn addr(n: u16) -> SocketAddr {
    let [high, low] = n.to_be_bytes();
    SocketAddr::from(([10, 0, high, low], 7_000))
}

fn id(n: u16) -> NodeId {
    NodeId::new(addr(n), 1)
}

fn poll_once<F: Future>(future: F) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

struct Cluster {
    network: Network<DriverMachine>,
    seed: u64,
    leaving: Vec<u16>,
}

impl Cluster {
    /// Starts `size` members that already know each other.
    fn new(size: u16, seed: u64) -> Self {
        let mut cluster = Self {
            network: Network::new(seed),
            seed,
            leaving: Vec::new(),
        };
        for n in 0..size {
            let peers = (0..size).filter(|peer| *peer != n);
            let peers = peers.map(|peer| Member::alive(id(peer)));
            cluster.start(n, |config| config.saved(peers));
        }
        cluster.run_for(Duration::from_millis(4_000 + seed * 37 % 1_000));
        cluster
    }

    fn start(
        &mut self,
        n: u16,
        configure: impl FnOnce(NodeConfig<NodeId, PostcardCodec>) -> NodeConfig<NodeId, PostcardCodec>,
    ) {
        let config = NodeConfig::new(id(n), PostcardCodec)
            .config(Config::lan())
            .random_seed(self.seed << 16 | u64::from(n));
        let driver = DriverMachine::start(configure(config), self.network.now());
        self.network.insert(addr(n), driver.expect("valid config"));
    }

    fn handle(&self, n: u16) -> Handle {
        let driver = self.network.machine(&addr(n)).expect("running");
        driver.handle().clone()
    }

    fn command<R>(&mut self, n: u16, command: impl FnOnce(&Handle) -> R) -> R {
        let run = |driver: &mut DriverMachine, now| driver.command(now, command);
        self.network.with(&addr(n), run).expect("running")
    }

    fn leave(&mut self, n: u16) {
        let _ = self.command(n, |handle| poll_once(handle.shut_down(TIMEOUT)));
        self.leaving.push(n);
    }

    fn run_for(&mut self, duration: Duration) {
        let end = self.network.now() + duration;
        while !self.leaving.is_empty() && self.network.now() < end {
            self.network.run_until(end.min(self.network.now() + STEP));
            let network = &mut self.network;
            self.leaving.retain(|n| {
                let driver = network.machine(&addr(*n)).expect("running");
                driver.outcome().is_none() || network.kill(&addr(*n)).is_none()
            });
        }
        self.network.run_until(end);
    }

    /// Asserts that only `remaining` are left, and that none of them ever reported a crash.
    fn assert_no_crash(&mut self, remaining: Range<u16>) {
        self.run_for(Duration::from_secs(30));
        for n in remaining.clone() {
            let handle = self.handle(n);
            let crashes = std::iter::from_fn(|| handle.try_event())
                .filter(|event| matches!(event, Event::MemberDown(_) | Event::Lost(_)));
            assert_eq!(crashes.count(), 0, "seed {}, member {n}", self.seed);
            assert_eq!(handle.members_count() + 1, remaining.len());
        }
    }
}

/// Rule: ID-17
#[test]
fn simultaneous_leaves_never_look_like_crashes() {
    for (size, remaining, seeds) in [(6, 1, 100), (53, 3, 50), (1_000, 3, 1)] {
        for seed in 0..seeds {
            let mut cluster = Cluster::new(size, seed);
            (remaining..size).for_each(|n| cluster.leave(n));
            cluster.assert_no_crash(0..remaining);
        }
    }
}

/// Rule: ID-17
#[test]
fn staggered_leaves_never_look_like_crashes() {
    for seed in 0..60 {
        let gap = Duration::from_millis([1, 3, 10, 40, 150][seed as usize % 5]);
        let mut cluster = Cluster::new(33, seed);
        for n in 3..33 {
            cluster.leave(n);
            cluster.run_for(gap);
        }
        cluster.assert_no_crash(0..3);
    }
}

/// Covers every stage of the join handshake, also while most of the cluster leaves, the seed included.
/// Rule: ID-18
#[test]
fn leave_right_after_joining_never_looks_like_a_crash() {
    for seed in 0..400 {
        let mut cluster = Cluster::new(12, seed);
        cluster.start(12, |config| config.seeds([addr(11)]));
        cluster.run_for(Duration::from_micros(seed / 2 * 60));
        let remaining = if seed % 2 == 0 { 12 } else { 3 };
        (remaining..=12).for_each(|n| cluster.leave(n));
        cluster.assert_no_crash(0..remaining);
    }
}
