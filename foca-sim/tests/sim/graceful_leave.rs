//! Graceful leaves of real drivers, over many seeds. A process exits as soon as its driver ends, so
//! its host answers with ICMP port unreachable from then on.
#![cfg(feature = "runtime")]

use std::net::SocketAddr;
use std::ops::Range;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_runtime::error::LeaveError;
use foca_runtime::metadata::UserEvents;
use foca_runtime::protocol::Member;
use foca_runtime::{Config, Event, Handle, NodeConfig, NodeId, PostcardCodec};
use foca_sim::levels::DriverMachine;
use foca_sim::{Link, Network};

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
            let peers = (0..size)
                .filter(|peer| *peer != n)
                .map(|peer| Member::alive(id(peer)));
            cluster.start(n, |config| config.saved(peers));
        }
        cluster.run_for(Duration::from_millis(4_000 + seed * 37 % 1_000));
        cluster
    }

    fn start(&mut self, n: u16, configure: impl FnOnce(NodeConfig) -> NodeConfig) {
        let config = NodeConfig::new(id(n), PostcardCodec)
            .config(Config::lan())
            .receive_meta(false)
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
        let _ = self.command(n, |handle| poll_once(handle.leave_gracefully(TIMEOUT)));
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

    /// Subscribes `members` to user events.
    fn subscribe(&mut self, members: Range<u16>) -> Vec<UserEvents<NodeId, u16>> {
        members
            .map(|n| self.command(n, Handle::user_events))
            .collect()
    }

    /// Sends `n` as an event and leaves at once. Returns the handle, which outlives the process.
    fn send_and_leave(&mut self, n: u16) -> Handle {
        self.command(n, |handle| {
            handle.send_event(&n).expect("accepted");
            let _ = poll_once(handle.leave_gracefully(TIMEOUT));
        });
        self.leaving.push(n);
        self.handle(n)
    }

    /// Asserts that only `remaining` are left, and that none of them ever reported a crash.
    fn assert_no_crash(&mut self, remaining: Range<u16>) {
        self.run_for(Duration::from_secs(30));
        for n in remaining.clone() {
            let handle = self.handle(n);
            let crashes = std::iter::from_fn(|| handle.events().try_next())
                .filter(|event| matches!(event, Event::MemberDown(_) | Event::Lost(_)));
            assert_eq!(crashes.count(), 0, "seed {}, member {n}", self.seed);
            assert_eq!(handle.members().len() + 1, remaining.len());
        }
    }
}

/// Rule: ID-17
#[test]
fn simultaneous_leaves_never_look_like_crashes() {
    for (size, remaining, seeds) in [(6, 1, 100), (53, 3, 25), (1_000, 3, 1)] {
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

/// Covers every stage of the join handshake, also while most of the cluster leaves, the seed
/// included.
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

/// Returns the result of a completed leave.
fn outcome(handle: &Handle) -> Result<(), LeaveError> {
    match poll_once(handle.leave_gracefully(TIMEOUT)) {
        Poll::Ready(outcome) => outcome,
        Poll::Pending => panic!("{handle:?} is still leaving"),
    }
}

/// Drains the pending events and returns their values, sorted.
fn received(events: &mut UserEvents<NodeId, u16>) -> Vec<u16> {
    let events = std::iter::from_fn(|| match poll_once(events.next()) {
        Poll::Ready(event) => event,
        Poll::Pending => None,
    });
    let mut values: Vec<u16> = events.map(|event| event.value).collect();
    values.sort_unstable();
    values
}

/// Most peers that receive an event are leaving too, so they cannot be relied on to relay it.
/// Rule: EVENT-7
#[test]
fn flushed_events_reach_the_members_that_stay() {
    for (size, senders, loss_percent, seeds) in [
        (5, 2, 20, 100),
        (30, 5, 0, 8),
        (30, 5, 10, 20),
        (300, 2, 0, 1),
    ] {
        let mut failures = 0;
        for seed in 0..seeds {
            let mut cluster = Cluster::new(size, seed);
            let mut listeners = cluster.subscribe(0..size);
            cluster.run_for(Duration::from_secs(seed % 4 * 5));
            cluster.network.set_link(Link {
                loss_per_million: loss_percent * 10_000,
                duplicate_per_million: 50_000,
                ..Link::default()
            });
            let senders = 2..2 + senders;
            let handles: Vec<Handle> = senders.clone().map(|n| cluster.send_and_leave(n)).collect();
            cluster.run_for(Duration::from_millis(seed % 7));
            (senders.end..size).for_each(|n| cluster.leave(n));
            cluster.run_for(TIMEOUT + STEP);
            for listener in &mut listeners[..2] {
                let received = received(listener);
                assert!(received.is_sorted_by(|a, b| a < b), "seed {seed}");
                for (n, handle) in senders.clone().zip(&handles) {
                    assert!(received.contains(&n), "seed {seed}: {:?}", outcome(handle));
                }
            }
            failures += handles
                .iter()
                .filter(|handle| outcome(handle).is_err())
                .count();
        }
        // A sender that misses a peer's leave notice times out waiting for its ack.
        assert!(failures <= loss_percent as usize, "{failures}");
    }
}

/// Rule: EVENT-8
#[test]
fn event_of_a_member_that_joins_only_to_send_it_arrives() {
    for seed in 0..100 {
        let mut cluster = Cluster::new(8, seed);
        let mut listeners = cluster.subscribe(0..8);
        cluster.start(8, |config| config.seeds([addr(0)]));
        cluster.run_for(Duration::from_micros(seed * 100));
        let handle = cluster.send_and_leave(8);
        cluster.assert_no_crash(0..8);
        assert_eq!(outcome(&handle), Ok(()), "seed {seed}");
        for listener in &mut listeners {
            assert_eq!(received(listener), [8], "seed {seed}");
        }
    }
}
