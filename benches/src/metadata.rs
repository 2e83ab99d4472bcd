//! Cluster-wide metadata benchmarks: bandwidth and propagation latency.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::{Event, Instant, Member};
use foca_runtime::protocol::Node;
use foca_runtime::{NodeConfig, NodeId, PostcardCodec};
use foca_sim::{Link, Machine, Network};

use crate::identity::{BenchIdentity as _, address};

/// Size of each member's metadata in bytes.
const VALUE_BYTES: usize = 200;

/// Virtual warm-up time before a measurement.
pub(crate) const WARM_UP: Duration = Duration::from_secs(30);

/// Virtual duration of each measurement.
pub(crate) const MEASURED: Duration = Duration::from_secs(20);

/// Time limit for a new node to learn all metadata.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Interval at which a new node's state is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Duration and polling interval of the cold start benchmark, in which all members start at once.
const START_DURATION: Duration = Duration::from_secs(10);
const START_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The rate at which members change their metadata.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Changes {
    /// Each second, 1 % of the members (at least one) change their metadata. The members take
    /// turns.
    Few,
    /// Each second, every member changes its metadata.
    All,
}

impl Changes {
    /// Returns the number of changes per second in a cluster of `nodes` members.
    pub(crate) const fn per_second(self, nodes: usize) -> usize {
        match self {
            Self::Few if nodes < 100 => 1,
            Self::Few => nodes / 100,
            Self::All => nodes,
        }
    }
}

/// The results of one metadata benchmark.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Results {
    /// Bytes sent per member and second, including membership traffic.
    pub(crate) bytes_per_second: f64,
    /// The 99th percentile of the time for a metadata change to reach a peer.
    pub(crate) known_after: Option<Duration>,
    /// Time for a new member to learn the metadata of all peers.
    pub(crate) joined_after: Option<Duration>,
    /// Number of suspicion events, all of which are false because no member fails.
    pub(crate) suspected: usize,
}

/// Returns the 99th percentile of `delays` and of `missing` further samples that count as
/// infinitely long. Returns `None` if that percentile is infinite.
pub(crate) fn percentile_99(mut delays: Vec<Duration>, missing: usize) -> Option<Duration> {
    delays.sort_unstable();
    let all = delays.len() + missing;
    delays
        .get((all * 99).div_ceil(100).saturating_sub(1))
        .copied()
}

/// Returns the metadata value of `node` for the given change number.
pub(crate) fn value(node: usize, changes: usize) -> String {
    let mut value = format!("{node:08}{changes:08}");
    value.extend(std::iter::repeat_n('x', VALUE_BYTES - value.len()));
    value
}

/// Returns the change number in an encoded [`value`], or `None` for the initial value.
fn change_number(encoded: &[u8]) -> Option<usize> {
    let value = &encoded[encoded.len().checked_sub(VALUE_BYTES)?..];
    let number = str::from_utf8(&value[8..16]).ok()?.parse().ok();
    number.filter(|number| *number > 0)
}

/// The numbers and times of each member's changes, in order.
pub(crate) type Changed = BTreeMap<SocketAddr, Vec<(usize, Instant)>>;

/// Measures a converged cluster of `nodes` members with 1 % packet loss.
pub(crate) fn ours(nodes: usize, changes: Changes) -> Results {
    let link = Link {
        loss_per_million: 10_000,
        ..Link::default()
    };
    let mut network = Network::new(1).with_link(link);
    for node in 0..nodes {
        let others = (0..nodes).filter(|other| *other != node);
        let host = Host::new(node, network.now(), others, Some(value(node, 0)));
        network.insert(address(node), host);
    }
    network.run_for(WARM_UP);

    let before = network.stats().bytes_sent;
    let per_second = changes.per_second(nodes);
    let mut changed = Changed::new();
    for change in 0..per_second * MEASURED.as_secs() as usize {
        // Stride through the members so that adjacent addresses do not change consecutively.
        let node = change * 7 % nodes;
        let addr = address(node);
        network.with(&addr, |host, now| {
            let set = host.node.set_meta(now, &value(node, change + 1));
            set.expect("it is short");
            host.record_events(now);
        });
        changed
            .entry(addr)
            .or_default()
            .push((change + 1, network.now()));
        network.run_for(Duration::from_secs(1) / per_second as u32);
    }
    let bytes = (network.stats().bytes_sent - before) as f64;
    let (delays, missing) = delays(&mut network, &changed);
    let joined_after = (changes == Changes::Few).then(|| joined_after(&mut network, nodes));
    Results {
        bytes_per_second: bytes / MEASURED.as_secs_f64() / nodes as f64,
        known_after: percentile_99(delays, missing),
        joined_after: joined_after.flatten(),
        suspected: network.machines().map(|(_, host)| host.suspected).sum(),
    }
}

/// Returns the time until each peer had each change or a later one of its member, and the number of
/// cases in which it never did.
pub(crate) fn delays(network: &mut Network<Host>, changed: &Changed) -> (Vec<Duration>, usize) {
    network.run_for(Duration::from_secs(20));
    let mut delays = Vec::new();
    let mut missing = 0;
    for (own, host) in network.machines() {
        for (addr, changes) in changed.iter().filter(|(addr, _)| *addr != own) {
            let learnt = host.learnt.get(addr).map_or(&[][..], Vec::as_slice);
            for (number, since) in changes {
                match learnt.iter().find(|(learnt, _)| learnt >= number) {
                    Some((_, at)) => delays.push(at.duration_since(*since)),
                    None => missing += 1,
                }
            }
        }
    }
    (delays, missing)
}

fn joined_after(network: &mut Network<Host>, nodes: usize) -> Option<Duration> {
    let started = network.now();
    let newcomer = Host::new(nodes, started, std::iter::empty(), Some(value(nodes, 0)));
    network.insert(address(nodes), newcomer);
    while network.now() < started + JOIN_TIMEOUT {
        network.run_for(POLL_INTERVAL);
        if network.machine(&address(nodes))?.knows_all(nodes) {
            return Some(network.now().duration_since(started));
        }
    }
    None
}

/// The results of a cold start, in which all members start simultaneously.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start {
    /// Mean number of datagrams sent per member.
    pub(crate) datagrams: f64,
    /// Mean number of bytes sent per member.
    pub(crate) bytes: f64,
    /// Time until every member had all metadata, or `None` if that did not happen.
    pub(crate) known_after: Option<Duration>,
}

/// Measures a cold start of `nodes` members that join through one seed. Each member has
/// `value_bytes` bytes of metadata, or no metadata if `value_bytes` is 0.
pub(crate) fn start(nodes: usize, value_bytes: usize) -> Start {
    let mut network = Network::new(1);
    for node in 0..nodes {
        let value = (value_bytes > 0).then(|| "x".repeat(value_bytes));
        let host = Host::new(node, Instant::ZERO, std::iter::empty(), value);
        network.insert(address(node), host);
    }
    let mut known_after = None;
    while network.now() < Instant::ZERO + START_DURATION {
        network.run_for(START_POLL_INTERVAL);
        if known_after.is_none() && network.machines().all(|(_, host)| host.knows_all(nodes)) {
            known_after = Some(network.now().duration_since(Instant::ZERO));
        }
    }
    let stats = network.stats();
    Start {
        datagrams: stats.datagrams_sent as f64 / nodes as f64,
        bytes: stats.bytes_sent as f64 / nodes as f64,
        known_after,
    }
}

/// Configures a node that already knows `others` and uses member 0 as its seed.
pub(crate) fn config(node: usize, others: impl Iterator<Item = usize>) -> NodeConfig {
    NodeConfig::new(NodeId::numbered(node), PostcardCodec)
        .seeds([address(0)])
        .saved(others.map(|other| Member::alive(NodeId::numbered(other))))
        .random_seed(node as u64 + 1)
}

/// A node that records when metadata changes arrive.
pub(crate) struct Host {
    pub(crate) node: Node<NodeId, PostcardCodec>,
    /// The changes received from each member.
    learnt: Changed,
    /// Extracts the change number from a value.
    number_of: fn(&[u8]) -> Option<usize>,
    suspected: usize,
}

impl Host {
    fn new(
        node: usize,
        now: Instant,
        others: impl Iterator<Item = usize>,
        value: Option<String>,
    ) -> Self {
        let mut config = config(node, others);
        if let Some(value) = value {
            config = config.meta(&value);
        }
        Self::from_config(config, now)
    }

    pub(crate) fn from_config(config: NodeConfig, now: Instant) -> Self {
        Self {
            node: Node::new(config, now).expect("a valid configuration"),
            learnt: Changed::new(),
            number_of: change_number,
            suspected: 0,
        }
    }

    pub(crate) fn reading(self, number_of: fn(&[u8]) -> Option<usize>) -> Self {
        Self { number_of, ..self }
    }

    /// Returns whether the node has the metadata of members `0..nodes`.
    pub(crate) fn knows_all(&self, nodes: usize) -> bool {
        (0..nodes).all(|node| self.node.meta_bytes(&address(node)).is_some())
    }

    fn record_events(&mut self, now: Instant) {
        while let Some(event) = self.node.poll_event() {
            self.suspected += usize::from(matches!(event, Event::MemberSuspect(_)));
        }
        while let Some(addr) = self.node.poll_meta_change() {
            if let Some(number) = self
                .node
                .meta_bytes(&addr)
                .and_then(|bytes| (self.number_of)(bytes))
            {
                self.learnt.entry(addr).or_default().push((number, now));
            }
        }
    }
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        Machine::handle_datagram(&mut self.node, now, datagram);
        self.record_events(now);
    }

    fn handle_timeout(&mut self, now: Instant) {
        Machine::handle_timeout(&mut self.node, now);
        self.record_events(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        Machine::poll_transmit(&mut self.node, now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Machine::poll_timeout(&self.node)
    }
}
