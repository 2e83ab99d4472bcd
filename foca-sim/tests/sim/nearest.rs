//! `Handle::nearest` and `Handle::rtt` on a simulated network with several regions.
#![cfg(feature = "runtime")]

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use foca_runtime::{Handle, MemberView, NodeConfig, NodeId, PostcardCodec};
use foca_sim::levels::DriverMachine;
use foca_sim::{Link, Network};

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const MEMBERS: u16 = 12;
const FIRST_PORT: u16 = 7_000;

/// Round trips between three places, in microseconds. Member `n` is in place `n % 3`.
type Places = [[u64; 3]; 3];

const REGIONS: Places = [
    [1_000, 70_000, 150_000],
    [70_000, 1_000, 250_000],
    [150_000, 250_000, 1_000],
];
const ZONES: Places = [[100, 700, 1_500], [700, 100, 1_100], [1_500, 1_100, 100]];

fn addr(n: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1], FIRST_PORT + n))
}

fn true_rtt(places: Places, from: u16, to: u16) -> Duration {
    let micros = places[usize::from(from % 3)][usize::from(to % 3)];
    Duration::from_micros(if from == to { 0 } else { micros })
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

struct Cluster(Network<DriverMachine>);

impl Cluster {
    fn new(seed: u64, places: Places) -> Self {
        let mut cluster = Self(Network::new(seed));
        cluster.connect(places, 0, Duration::ZERO);
        for n in 0..MEMBERS {
            cluster.start(n, 1, true);
        }
        cluster.0.run_for(10 * SECOND);
        cluster
    }

    /// Sets the links. Loss and jitter apply to each datagram between places.
    fn connect(&mut self, places: Places, loss_percent: u32, jitter: Duration) {
        for (from, row) in (0..).zip(places) {
            for (to, micros) in (0..).zip(row) {
                let latency = Duration::from_micros(micros / 2);
                let is_far = u32::from(from != to);
                let link = Link {
                    latency: latency..=latency + jitter * is_far,
                    loss_per_million: loss_percent * 10_000,
                    ..Link::default()
                };
                self.0.set_link_between(from, to, link);
            }
        }
    }

    fn start(&mut self, n: u16, generation: u64, receives_meta: bool) {
        let config = NodeConfig::new(NodeId::new(addr(n), generation), PostcardCodec)
            .random_seed(u64::from(n) + 100 * generation)
            .receive_meta(receives_meta)
            .seeds([addr(0)]);
        let driver = DriverMachine::start(config, self.0.now()).expect("valid");
        self.0.remove(&addr(n));
        self.0.set_place(&addr(n), n % 3);
        self.0.insert(addr(n), driver);
    }

    fn handle(&self, n: u16) -> Handle {
        self.0.machine(&addr(n)).expect("running").handle().clone()
    }

    fn member(&self, from: u16, n: u16) -> MemberView {
        let view = self.handle(from).view();
        view.get(&addr(n)).expect("a member").clone()
    }

    fn command<R>(&mut self, n: u16, command: impl FnOnce(&Handle) -> R) -> R {
        let output = self
            .0
            .with(&addr(n), |driver, now| driver.command(now, command));
        output.expect("running")
    }

    /// Returns the order in which `from` puts `candidates`, and how long that took.
    fn nearest(&mut self, from: u16, candidates: &[u16]) -> (Vec<u16>, Duration) {
        let handle = self.handle(from);
        let members = candidates.iter().map(|n| self.member(from, *n));
        let members: Vec<_> = members.collect();
        let mut future = pin!(handle.nearest(members));
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(Arc::clone(&woken));
        let start = self.0.now();
        loop {
            let mut cx = Context::from_waker(&waker);
            if let Poll::Ready(sorted) = self.command(from, |_| future.as_mut().poll(&mut cx)) {
                let ports = sorted.iter().map(|member| member.id.socket_addr().port());
                let order = ports.map(|port| port - FIRST_PORT).collect();
                return (order, self.0.now().duration_since(start));
            }
            let is_woken = |_: &_| woken.0.load(Ordering::Relaxed);
            let is_in_time = self.0.run_until_condition(start + 2 * SECOND, is_woken);
            assert!(is_in_time, "{from} waits for over two seconds");
            woken.0.store(false, Ordering::Relaxed);
        }
    }

    fn rtt(&mut self, from: u16, to: u16) -> Option<Duration> {
        let member = self.member(from, to);
        self.command(from, |handle| handle.rtt(&member))
    }

    /// Uses an estimate once a second.
    fn keep_using(&mut self, from: u16, to: u16, seconds: u32) {
        for _ in 0..seconds {
            assert_eq!(self.nearest(from, &[to]).1, Duration::ZERO);
            self.0.run_for(SECOND);
        }
    }

    /// Asserts that each member sorts all members correctly at its first attempt.
    fn check_orders(&mut self, places: Places, seed: u64) {
        let all: Vec<_> = (0..MEMBERS).collect();
        for from in 0..MEMBERS {
            let (mut order, _) = self.nearest(from, &all);
            let is_sorted = order.is_sorted_by_key(|to| true_rtt(places, from, *to));
            assert!(is_sorted, "seed {seed}, from {from}: {order:?}");
            order.sort_unstable();
            assert_eq!(order, all);
        }
    }
}

#[test]
fn estimates_tell_regions_and_zones_apart() {
    for places in [REGIONS, ZONES] {
        let mut cluster = Cluster::new(1, places);
        cluster.check_orders(places, 1);
        for from in 0..MEMBERS {
            for to in 0..MEMBERS {
                assert_eq!(cluster.rtt(from, to), Some(true_rtt(places, from, to)));
            }
        }
    }
}

#[test]
fn order_is_right_despite_loss_and_jitter() {
    for seed in 1..=5 {
        let mut cluster = Cluster::new(seed, REGIONS);
        cluster.connect(REGIONS, 3, 10 * MILLISECOND);
        cluster.check_orders(REGIONS, seed);
    }
}

#[test]
fn busy_moment_does_not_count() {
    let mut cluster = Cluster::new(1, REGIONS);
    cluster.0.pause(&addr(3));
    assert_eq!(cluster.rtt(0, 3), None);
    cluster.0.run_for(400 * MILLISECOND);
    cluster.0.resume(&addr(3));
    assert_eq!(cluster.nearest(0, &[1, 3]).0, [3, 1]);
    assert_eq!(cluster.rtt(0, 3), Some(MILLISECOND));
}

#[test]
fn one_lost_ping_does_not_count() {
    let mut cluster = Cluster::new(1, REGIONS);
    cluster.0.cut(&[addr(0)], &[addr(3)]);
    assert_eq!(cluster.rtt(0, 3), None);
    cluster.0.run_for(900 * MILLISECOND);
    cluster.0.heal();
    assert_eq!(cluster.nearest(0, &[1, 3]).0, [3, 1]);
}

#[test]
fn silent_member_is_last_and_delays_only_the_first_call() {
    let mut cluster = Cluster::new(1, REGIONS);
    // Relays keep the member alive.
    cluster.0.cut(&[addr(0)], &[addr(3)]);
    assert_eq!(cluster.nearest(0, &[3, 2, 1]).0, [1, 2, 3]);
    for _ in 0..100 {
        let expected = (vec![1, 2, 3], Duration::ZERO);
        assert_eq!(cluster.nearest(0, &[3, 2, 1]), expected);
        cluster.0.run_for(SECOND / 4);
    }
    cluster.0.heal();
    cluster.keep_using(0, 3, 13);
    assert_eq!(cluster.rtt(0, 3), Some(MILLISECOND));
    cluster.0.cut(&[addr(0)], &[addr(3)]);
    cluster.keep_using(0, 3, 14);
    assert_eq!(cluster.rtt(0, 3), None);
}

#[test]
fn crashed_member_is_last_once_it_is_suspected() {
    let mut cluster = Cluster::new(1, REGIONS);
    cluster.nearest(0, &[1, 3]);
    let before = cluster.member(0, 3);
    cluster.0.remove(&addr(3));
    while cluster.member(0, 3).state == before.state {
        cluster.0.run_for(10 * MILLISECOND);
    }
    assert_eq!(cluster.nearest(0, &[3, 1]), (vec![1, 3], Duration::ZERO));
}

#[test]
fn member_without_queries_is_last() {
    let mut cluster = Cluster::new(1, REGIONS);
    cluster.start(MEMBERS, 1, false);
    cluster.0.run_for(3 * SECOND);
    assert_eq!(cluster.nearest(0, &[MEMBERS, 1]).0, [1, MEMBERS]);
    assert_eq!(cluster.rtt(0, MEMBERS), None);
}

#[test]
fn equally_near_members_share_the_load() {
    let mut cluster = Cluster::new(1, REGIONS);
    cluster.connect(REGIONS, 0, 2 * MILLISECOND);
    let firsts = (0..50).map(|_| cluster.nearest(0, &[1, 2, 4, 7, 10]).0[0]);
    assert_eq!(BTreeSet::from_iter(firsts), [1, 4, 7, 10].into());
}

#[test]
fn estimate_follows_the_route_while_it_is_in_use() {
    let mut cluster = Cluster::new(1, ZONES);
    cluster.nearest(0, &[1, 2]);
    cluster.connect(REGIONS, 0, Duration::ZERO);
    cluster.keep_using(0, 1, 50);
    assert_eq!(cluster.rtt(0, 1), Some(70 * MILLISECOND));
    // The other was not in use, so it was not pinged. It catches up at once.
    assert_eq!(cluster.rtt(0, 2), Some(true_rtt(ZONES, 0, 2)));
    cluster.0.run_for(2 * SECOND);
    assert_eq!(cluster.rtt(0, 2), Some(150 * MILLISECOND));
}

#[test]
fn restart_clears_the_estimate() {
    let mut cluster = Cluster::new(1, REGIONS);
    cluster.nearest(0, &[3]);
    let before = cluster.member(0, 3);
    cluster.start(3, 2, true);
    cluster.0.set_place(&addr(3), 1);
    cluster.0.run_for(2 * SECOND);
    assert_eq!(cluster.handle(0).rtt(&before), None);
    assert_eq!(cluster.rtt(0, 3), None);
    cluster.0.run_for(SECOND);
    assert_eq!(cluster.rtt(0, 3), Some(70 * MILLISECOND));
}
