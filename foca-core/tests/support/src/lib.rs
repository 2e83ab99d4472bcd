//! Test utilities for `foca-core` and the crates built on it: identities, nodes, a reference codec,
//! a counting allocator and simulated clusters.
//!
//! This is a separate package so that the generic protocol code is instantiated once, rather than
//! in every test binary.
#![allow(missing_docs, reason = "unpublished test utilities")]

#[cfg(debug_assertions)]
mod precompile;
mod salt;

pub mod anti_entropy;
pub mod broadcast_policy;
pub mod counting;
pub mod fixture;
pub mod labels;
pub mod random;
pub mod view;
pub mod wire;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Codec, Config, Event, Foca, Identity, Instant, Member, Setup, State};
use foca_sim_network::Network;
use serde::{Deserialize, Serialize};

pub use broadcast_policy::Policy;
pub use salt::salted;

/// A test identity: a socket address and a generation that `renew` increments.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Id {
    pub addr: SocketAddr,
    pub generation: u16,
}

impl Identity for Id {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.addr
    }

    fn generation(&self) -> u64 {
        self.generation.into()
    }

    fn renew(&self) -> Option<Self> {
        Some(Self {
            generation: self.generation.checked_add(1)?,
            ..*self
        })
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        Self {
            addr: *addr,
            generation: 0,
        }
    }
}

/// The node type of all tests. They share one broadcast policy type, because each additional type
/// would compile the whole protocol again.
pub type Node<I = Id> = Foca<I, PostcardCodec, Policy<I>>;
pub type Cluster<I = Id> = Network<Node<I>>;

pub const SECOND: Duration = Duration::from_secs(1);

/// Returns whether the gate runs this test.
fn is_thorough() -> bool {
    std::env::var_os("FOCA_TEST_THOROUGH").is_some()
}

/// Returns the number of cases for a property test: `all` in the gate, and else a quarter of that.
pub fn cases(all: u32) -> u32 {
    if is_thorough() { all } else { all / 4 }
}

/// Returns how many seeds a slow test tries: `all` in the gate or with a salt, and else a quarter.
///
/// Use it only where each seed is checked alone, because a statistical claim needs all of them.
pub fn repeats(all: u32) -> u32 {
    if is_thorough() || salt::salt() != 0 {
        all
    } else {
        (all / 4).max(1)
    }
}

pub fn addr(n: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 0, (n >> 8) as u8, n as u8), 7_000))
}

pub fn id(n: u16) -> Id {
    Id {
        addr: addr(n),
        generation: 0,
    }
}

pub const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Returns `config` with local health disabled, so that failed probes do not slow down later
/// probes.
pub fn without_local_health(config: &Config) -> Config {
    config
        .with(|settings| settings.detector.local_health = None)
        .expect("valid config")
}

/// Returns `config` changed to apply a gossiped `Down` immediately, without a grace period.
pub fn without_down_grace(config: &Config) -> Config {
    config
        .with(|settings| settings.detector.doubts_early_verdicts = false)
        .expect("valid config")
}

pub fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub fn at(seconds: u64) -> Instant {
    Instant::from_micros(seconds * 1_000_000)
}

pub fn node_with<I>(identity: I, config: Config, broadcasts: Policy<I>, seed: u64) -> Node<I>
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    unsalted_node(identity, config, broadcasts, salted(seed))
}

/// Creates a node that ignores `FOCA_SALT`, for golden vectors.
pub fn unsalted_node<I>(identity: I, config: Config, broadcasts: Policy<I>, seed: u64) -> Node<I>
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    let envelope = Box::new(CheckedEnvelope::default());
    let setup = Setup {
        identity,
        config,
        codec: PostcardCodec,
        broadcasts,
        envelope,
        seed,
    };
    Foca::new(setup, Instant::ZERO).expect("identity fits a datagram")
}

pub fn node<I>(identity: I, config: Config, seed: u64) -> Node<I>
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    node_with(identity, config, Policy::default(), seed)
}

/// Creates a cluster at time zero in which every node has just announced itself to node 0.
pub fn start_cluster<I>(members: u16, config: &Config, seed: u64, name: fn(u16) -> I) -> Cluster<I>
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    let mut network = Network::new(salted(seed));
    for n in 0..members {
        let node = node(name(n), config.clone(), seed * 1_000 + u64::from(n));
        network.insert(addr(n), node);
    }
    for n in 1..members {
        announce(&mut network, n, 0);
    }
    network
}

/// Creates a cluster, runs it until all member lists are complete, and discards the events so far.
pub fn form_cluster<I>(members: u16, config: &Config, seed: u64, name: fn(u16) -> I) -> Cluster<I>
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    let mut network = start_cluster(members, config, seed, name);
    let complete = network.run_until_condition(at(300), foca_sim_network::cluster::views_complete);
    assert!(
        complete,
        "{members} members did not converge in five minutes"
    );
    for n in 0..members {
        events(&mut network, n);
    }
    network
}

pub fn announce<I>(network: &mut Cluster<I>, from: u16, to: u16)
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    let result = network.with(&addr(from), |node, now| node.announce(now, &addr(to)));
    assert_eq!(result, Some(Ok(())));
}

/// Drains the pending events of node `n`.
pub fn events<I>(network: &mut Cluster<I>, n: u16) -> Vec<Event<I>>
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    let take = |node: &mut Node<I>, _| std::iter::from_fn(|| node.poll_event()).collect();
    network.with(&addr(n), take).expect("node exists")
}

/// Returns the state of `subject` in the member table of `observer`.
pub fn state<I>(network: &Cluster<I>, observer: u16, subject: u16) -> Option<State>
where
    I: Identity<Addr = SocketAddr>,
    PostcardCodec: Codec<I>,
{
    Some(
        network
            .machine(&addr(observer))?
            .member(&addr(subject))?
            .state,
    )
}

/// Drains the outgoing datagrams of a standalone node as (destination, bytes) pairs.
pub fn transmits<I>(node: &mut Node<I>, now: Instant) -> Vec<(I::Addr, Vec<u8>)>
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    let mut out = [0; 2_000];
    let mut all = Vec::new();
    while let Some(transmit) = node.poll_transmit(now, &mut out) {
        let to = transmit.to.clone();
        let len = transmit.len;
        all.push((to, out[..len].to_vec()));
    }
    all
}

pub fn member(n: u16, incarnation: u32, state: State) -> Member<Id> {
    Member {
        id: id(n),
        incarnation,
        state,
    }
}

/// Returns `Config::simple` for each wire format.
pub fn both_wires() -> [Config; 2] {
    on_both_wires(&Config::simple())
}

/// Returns `config` for `Wire::Native` and for `Wire::Foca2`, each with its matching rules.
pub fn on_both_wires(config: &Config) -> [Config; 2] {
    [config.clone(), config.foca2()]
}

/// Returns the identity at the address of `id(n)` with the given generation.
pub fn id_gen(n: u16, generation: u16) -> Id {
    Id {
        generation,
        ..id(n)
    }
}

/// Creates node 0 with the given members and no pending updates or events.
pub fn node_with_members(config: Config, members: impl IntoIterator<Item = Member<Id>>) -> Node {
    let mut node = node(id(0), config, 1);
    node.restore(Instant::ZERO, members);
    while node.poll_event().is_some() {}
    node
}

/// Drains the pending events of a standalone node.
pub fn drain_events<I>(node: &mut Node<I>) -> Vec<Event<I>>
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    std::iter::from_fn(|| node.poll_event()).collect()
}

/// A test identity whose encoded size depends on its name. Its `renew` returns either nothing or an
/// invalid identity.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct VarLenId {
    pub addr: SocketAddr,
    pub generation: u8,
    pub name: String,
}

impl VarLenId {
    /// The name that makes `renew` return a different address.
    pub const MOVES: &str = "moves";
    /// The name that makes `renew` return the same generation.
    pub const STAYS: &str = "stays";
    /// The number of the address whose placeholder has a long name.
    pub const LONG_PLACEHOLDER: u16 = 901;
    /// The number of the address whose placeholder has generation 1.
    pub const LATE_PLACEHOLDER: u16 = 902;
}

impl Identity for VarLenId {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.addr
    }

    fn generation(&self) -> u64 {
        self.generation.into()
    }

    fn renew(&self) -> Option<Self> {
        match &*self.name {
            Self::MOVES => Some(Self {
                addr: addr(9),
                generation: self.generation + 1,
                ..self.clone()
            }),
            Self::STAYS => Some(self.clone()),
            _ => None,
        }
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        let is_long = *addr == self::addr(Self::LONG_PLACEHOLDER);
        Self {
            addr: *addr,
            generation: (*addr == self::addr(Self::LATE_PLACEHOLDER)).into(),
            name: "x".repeat(if is_long { 200 } else { 0 }),
        }
    }
}

/// An identity with a heap-allocated address.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NamedId(pub String);

impl Identity for NamedId {
    type Addr = String;

    fn addr(&self) -> &String {
        &self.0
    }

    fn generation(&self) -> u64 {
        0
    }

    fn placeholder(addr: &String) -> Self {
        Self(addr.clone())
    }
}

/// Returns how many seeds a random test tries: `FOCA_SEEDS`, or `default`.
pub fn seed_count(default: u32) -> u32 {
    let count = std::env::var("FOCA_SEEDS");
    count.map_or(default, |count| count.parse().expect("a number of seeds"))
}
