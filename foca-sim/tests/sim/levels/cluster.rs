//! Helpers that build clusters of nodes or drivers with member 0 as the seed.

use std::net::SocketAddr;
use std::time::Duration;

use foca_runtime::protocol::Node;
use foca_runtime::{Config, Event, NodeConfig, NodeId, PostcardCodec, State};
use foca_sim::levels::{DriverMachine, Level};
use foca_sim::{Link, Machine, Network};

pub(crate) type Driver = DriverMachine<NodeId, PostcardCodec>;
pub(crate) type Any = Level<NodeId, PostcardCodec>;

pub(crate) fn addr(number: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, number], 7_000))
}

pub(crate) fn id(number: u8) -> NodeId {
    NodeId::new(addr(number), 1)
}

pub(crate) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) fn config(number: u8) -> NodeConfig {
    NodeConfig::new(id(number), PostcardCodec)
        .config(Config::simple())
        .receive_meta(false)
        .random_seed(u64::from(number) + 1)
        .seeds([addr(0)])
}

pub(crate) fn driver<M: Machine>(number: u8, network: &Network<M>) -> Driver {
    Driver::start(config(number), network.now()).expect("a valid configuration")
}

pub(crate) fn node<M: Machine>(number: u8, network: &Network<M>) -> Node<NodeId, PostcardCodec> {
    Node::new(config(number), network.now()).expect("a valid configuration")
}

/// Starts `members` drivers without running the network.
pub(crate) fn drivers(seed: u64, members: u8, link: Link) -> Network<Driver> {
    let mut network = Network::new(seed).with_link(link);
    for number in 0..members {
        let driver = driver(number, &network);
        network.insert(addr(number), driver);
    }
    network
}

/// Returns a converged cluster of drivers with empty event queues.
pub(crate) fn converged(members: u8) -> Network<Driver> {
    let mut network = drivers(1, members, Link::default());
    let deadline = network.now() + seconds(30);
    let all_know_all = network.run_until_condition(deadline, |network| {
        network
            .machines()
            .all(|(_, driver)| driver.handle().members().len() + 1 == usize::from(members))
    });
    assert!(all_know_all);
    for number in 0..members {
        events(&network, number);
    }
    network
}

/// Drains a member's pending events.
pub(crate) fn events(network: &Network<Driver>, number: u8) -> Vec<Event<NodeId>> {
    let driver = network.machine(&addr(number)).expect("member is running");
    std::iter::from_fn(|| driver.handle().events().try_next()).collect()
}

/// Returns the state in which `observer` lists `subject`.
pub(crate) fn state(network: &Network<Driver>, observer: u8, subject: u8) -> Option<State> {
    let driver = network.machine(&addr(observer)).expect("member is running");
    let member = driver.handle().member(addr(subject))?;
    Some(member.state)
}

pub(crate) fn command<R>(
    network: &mut Network<Driver>,
    number: u8,
    command: impl FnOnce(&foca_runtime::Handle<NodeId, PostcardCodec>) -> R,
) -> R {
    let give = |driver: &mut Driver, now| driver.command(now, command);
    network
        .with(&addr(number), give)
        .expect("member is running")
}
