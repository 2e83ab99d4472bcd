//! Simulated clusters of `foca-core` nodes that start with full membership.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Config, Event, Foca, Instant, Member, NoBroadcasts, Setup};

use foca_sim_network::random::Dice;
use foca_sim_network::{Entry, Journal, Link, Machine, Network, Watched};

/// A member's identity, which is just its socket address.
pub(super) type Id = SocketAddrV4;

/// A node that records its events in the cluster's journal.
pub(super) type Node = Watched<Id, PostcardCodec, NoBroadcasts>;

/// Whether a cluster starts with updates about the members' joins still waiting to be gossiped.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum JoinGossip {
    /// No updates are pending.
    Finished,
    /// Every node has a pending update about every peer.
    Pending,
}

/// A simulated network of nodes numbered from 0, with their shared event log.
pub(super) struct Cluster<M: Machine = Node> {
    pub(super) network: Network<M>,
    pub(super) journal: Journal<Id>,
    /// Random numbers for the experiment, independent of those of the network and the nodes.
    pub(super) random: Dice,
    size: usize,
}

impl Cluster {
    /// Creates a converged cluster of plain nodes with no pending updates.
    pub(super) fn new(
        seed: u64,
        size: usize,
        link: Link,
        config: impl Fn(usize) -> Config,
    ) -> Self {
        Self::with_machines(
            seed,
            size,
            JoinGossip::Finished,
            link,
            config,
            |member, _| member,
        )
    }
}

impl<M: Machine<Addr = Id>> Cluster<M> {
    /// Creates a cluster whose nodes are each wrapped by `machine`, which also receives the node's
    /// seed.
    ///
    /// `config` maps a node's number to its configuration. Socket buffers are unbounded. The run
    /// depends only on `seed`.
    pub(super) fn with_machines(
        seed: u64,
        size: usize,
        join_gossip: JoinGossip,
        link: Link,
        config: impl Fn(usize) -> Config,
        machine: impl Fn(Node, u64) -> M,
    ) -> Self {
        let mut cluster = Self {
            network: Network::new(seed)
                .with_link(link)
                .with_socket_buffer(usize::MAX),
            journal: Journal::new(),
            random: Dice::new(seed ^ EXPERIMENT_STREAM),
            size,
        };
        for number in 0..size {
            // Give each node its own random stream, independent of the cluster size.
            let node_seed = cluster.random.below(u64::MAX);
            let node = cluster.node(number, join_gossip, config(number), node_seed);
            cluster.network.insert(id(number), machine(node, node_seed));
        }
        cluster
    }

    fn node(&self, number: usize, join_gossip: JoinGossip, config: Config, seed: u64) -> Node {
        let setup = Setup {
            identity: id(number),
            config,
            codec: PostcardCodec,
            broadcasts: NoBroadcasts,
            envelope: Box::new(CheckedEnvelope::default()),
            seed,
        };
        let mut foca = Foca::new(setup, Instant::ZERO)
            .unwrap_or_else(|error| unreachable!("a socket address fits any datagram: {error}"));
        let others = (0..self.size)
            .filter(|other| *other != number)
            .map(|other| Member::alive(id(other)));
        match join_gossip {
            JoinGossip::Finished => foca.restore(Instant::ZERO, others),
            JoinGossip::Pending => foca.merge(Instant::ZERO, others),
        }
        self.journal.watch(foca)
    }

    /// Returns a random duration below `within`, in whole microseconds.
    pub(super) fn random_duration(&mut self, within: Duration) -> Duration {
        let micros = u64::try_from(within.as_micros()).unwrap_or(u64::MAX);
        Duration::from_micros(self.random.below(micros))
    }

    /// Runs for `min` plus a random duration below `within`, and discards the events.
    pub(super) fn warm_up(&mut self, min: Duration, within: Duration) {
        let more = self.random_duration(within);
        self.network.run_for(min + more);
        let _ = self.journal.take();
    }

    /// Runs until a node reports a matching event and returns it, or returns `None` at `deadline`.
    pub(super) fn run_until_event(
        &mut self,
        deadline: Instant,
        wanted: impl Fn(&Event<Id>) -> bool,
    ) -> Option<Entry<Id>> {
        let journal = self.journal.clone();
        let mut found = None;
        let _ = self.network.run_until_condition(deadline, |_| {
            found = journal
                .take()
                .into_iter()
                .find(|entry| wanted(&entry.event));
            found.is_some()
        });
        found
    }
}

/// Returns a loopback or LAN link, whose round-trip time is negligible compared with a probe
/// period.
pub(super) fn short_link() -> Link {
    Link {
        latency: Duration::from_micros(100)..=Duration::from_micros(500),
        ..Link::default()
    }
}

/// Returns the identity of the node with the given number.
pub(super) fn id(number: usize) -> Id {
    let host = u32::try_from(number).unwrap_or(u32::MAX);
    SocketAddrV4::new(Ipv4Addr::from(FIRST_ADDRESS + host), 7946)
}

/// Returns the number of the node with the given identity.
pub(super) fn number(id: &Id) -> usize {
    (u32::from(*id.ip()) - FIRST_ADDRESS) as usize
}

/// The address of node 0: 10.0.0.1.
const FIRST_ADDRESS: u32 = 0x0a00_0001;

/// XORed into the seed to separate the experiment's random stream from the network's.
const EXPERIMENT_STREAM: u64 = 0x7061_7065_7200_0000;
