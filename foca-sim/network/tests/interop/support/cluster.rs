//! Helpers that build and inspect mixed clusters.

use std::net::SocketAddr;

use foca_codec::PostcardCodec;
use foca_core::{Config, State};
use foca_sim_network::Network;

use super::identity::{Id, TestIdentity, addr, id};
use super::ours::ours;
use super::peer::{Implementation, MemberEvent, Peer};
use super::published_2::{lan, published_node};
use super::seconds;

pub type Cluster<I = Id> = Network<Box<dyn Peer<I>>>;

/// Four members of each implementation, alternating.
pub const MIXED: [Implementation; 8] = {
    use Implementation::{Ours, Published};
    [
        Ours, Published, Ours, Published, Ours, Published, Ours, Published,
    ]
};

/// The configuration for each implementation.
#[derive(Clone, Debug)]
pub struct Configs {
    pub ours: Config,
    pub published: foca::Config,
}

impl Configs {
    /// Returns each crate's recommended configuration for eight members on a LAN.
    pub fn lan() -> Self {
        Self {
            ours: Config::lan().foca2(),
            published: lan(8),
        }
    }

    /// Returns the LAN configurations with enough retransmissions that gossip almost never misses a
    /// member.
    ///
    /// With the recommended settings for eight members, about 3 % of broadcasts miss a member in
    /// our clusters, 11 % in published clusters and 7 % in mixed clusters. Also, 7 % of the members
    /// suspected by published nodes find out too late to refute.
    pub fn steady() -> Self {
        const TRANSMISSIONS: u8 = 12;
        let ours = Config::lan()
            .foca2()
            .with(|settings| settings.transmissions = TRANSMISSIONS.into());
        Self {
            ours: ours.expect("a valid configuration"),
            published: foca::Config {
                max_transmissions: TRANSMISSIONS.try_into().expect("not zero"),
                ..lan(8)
            },
        }
    }

    /// Creates a node of the given implementation.
    pub fn peer<I: TestIdentity>(
        &self,
        implementation: Implementation,
        identity: I,
        seed: u64,
    ) -> Box<dyn Peer<I>> {
        match implementation {
            Implementation::Ours => {
                Box::new(ours(identity, self.ours.clone(), PostcardCodec, seed))
            }
            Implementation::Published => {
                Box::new(published_node(identity, self.published.clone(), seed))
            }
        }
    }

    /// Creates a network of nodes that have not joined each other.
    pub fn unjoined<I: TestIdentity>(
        &self,
        implementations: &[Implementation],
        seed: u64,
        name: fn(u8) -> I,
    ) -> Cluster<I> {
        let mut network = Network::new(seed);
        for (implementation, n) in implementations.iter().zip(0..) {
            let peer = self.peer(*implementation, name(n), seed * 1_000 + u64::from(n));
            network.insert(addr(n), peer);
        }
        network
    }

    /// Creates a converged cluster and discards its join events.
    pub fn formed(&self, implementations: &[Implementation], seed: u64) -> Cluster {
        let mut network = self.unjoined(implementations, seed, id);
        announce_all(&mut network, (seed % implementations.len() as u64) as u8);
        settle(&mut network);
        network
    }
}

/// Makes all other nodes join through node `through`.
pub fn announce_all<I: TestIdentity>(network: &mut Cluster<I>, through: u8) {
    for from in addrs(network) {
        if from != addr(through) {
            network.with(&from, |peer, now| peer.announce(now, addr(through)));
        }
    }
}

/// Runs until the cluster has converged, then discards all events.
pub fn settle<I: TestIdentity>(network: &mut Cluster<I>) {
    let deadline = network.now() + seconds(180);
    assert!(
        network.run_until_condition(deadline, converged),
        "no convergence within three minutes: {}",
        describe(network)
    );
    for addr in addrs(network) {
        network.with(&addr, |peer, _| peer.take_events());
    }
}

/// Returns whether every node lists exactly all other nodes, in their current generations.
pub fn converged<I: TestIdentity>(network: &Cluster<I>) -> bool {
    network
        .machines()
        .all(|(observer, peer)| lists(peer.as_ref(), others(network, observer)))
}

/// Returns the sorted identities of all nodes except the node at `except`.
pub fn others<I: TestIdentity>(network: &Cluster<I>, except: &SocketAddr) -> Vec<I> {
    let mut identities: Vec<I> = network
        .machines()
        .filter(|(addr, _)| *addr != except)
        .map(|(_, peer)| peer.identity())
        .collect();
    identities.sort();
    identities
}

/// Returns whether a node's active peers are exactly `identities`, which must be sorted.
pub fn lists<I: TestIdentity>(peer: &dyn Peer<I>, identities: Vec<I>) -> bool {
    let mut active = peer.active();
    active.sort();
    active == identities
}

/// Returns whether all peers of `subject` list it in the given state.
pub fn all_list_as<I: TestIdentity>(
    network: &Cluster<I>,
    subject: SocketAddr,
    state: State,
) -> bool {
    network
        .machines()
        .filter(|(addr, _)| **addr != subject)
        .all(|(_, peer)| {
            peer.member(subject)
                .is_some_and(|member| member.state == state)
        })
}

pub fn addrs<I: TestIdentity>(network: &Cluster<I>) -> Vec<SocketAddr> {
    network.machines().map(|(addr, _)| *addr).collect()
}

/// Drains the events of all nodes, each paired with the address of its observer.
pub fn take_events<I: TestIdentity>(network: &mut Cluster<I>) -> Vec<(SocketAddr, MemberEvent<I>)> {
    let mut all = Vec::new();
    for addr in addrs(network) {
        let events = network
            .with(&addr, |peer, _| peer.take_events())
            .unwrap_or_default();
        all.extend(events.into_iter().map(|event| (addr, event)));
    }
    all
}

/// Panics if any node rejected a datagram or reported API misuse.
pub fn assert_no_errors<I: TestIdentity>(network: &Cluster<I>) {
    for (addr, peer) in network.machines() {
        let errors = peer.errors();
        assert!(
            errors.is_empty(),
            "{addr} of {:?}: {errors:?}",
            peer.implementation()
        );
    }
}

/// Formats all membership views for an assertion message.
pub fn describe<I: TestIdentity>(network: &Cluster<I>) -> String {
    let mut text = format!("at {}", network.now());
    for (addr, peer) in network.machines() {
        let mut active = peer.active();
        active.sort();
        text += &format!(
            "\n{addr} {:?} as {:?}: {active:?}",
            peer.implementation(),
            peer.identity()
        );
    }
    text
}
