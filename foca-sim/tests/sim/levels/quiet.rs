//! Steady-state bandwidth cost of names, tags and encryption.

use std::net::SocketAddr;

use foca_runtime::protocol::{Member, Node};
use foca_runtime::{Config, NodeConfig, NodeId, PostcardCodec};
use foca_sim::Network;

use super::cluster::seconds;

const MEMBERS: u16 = 100;
const MEASURED: u64 = 60;
const SECRET: &str = "aa00000000000000000000000000000000000000000000000000000000000001";

fn id(n: u16) -> NodeId {
    let [high, low] = n.to_be_bytes();
    // The generation is a Unix timestamp in milliseconds, as in production.
    NodeId::new(
        SocketAddr::from(([10, 0, high, low], 7_000)),
        1_790_000_000_000,
    )
}

/// Returns the bytes sent per member per second in an idle cluster.
fn sent(configure: impl Fn(u16, NodeConfig) -> NodeConfig) -> u64 {
    let mut network = Network::new(1);
    for n in 0..MEMBERS {
        let others = (0..MEMBERS).filter(|other| *other != n).map(id);
        let config = NodeConfig::new(id(n), PostcardCodec)
            .config(Config::lan())
            .random_seed(n.into())
            .saved(others.map(Member::alive));
        let node = Node::new(configure(n, config), network.now()).expect("valid");
        network.insert(id(n).socket_addr(), node);
    }
    network.run_for(seconds(30));
    let before = network.stats().bytes_sent;
    network.run_for(seconds(MEASURED));
    (network.stats().bytes_sent - before) / MEASURED / u64::from(MEMBERS)
}

#[test]
fn names_and_tags_cost_quiet_members_little() {
    // Agents run the metadata protocol even without a name or tags.
    let untagged = sent(|_, config| config.tags([("", ""); 0]));
    assert!(untagged <= 180, "{untagged} bytes a second");
    let sealed = sent(|n, config| {
        let config = config.name(format!("web-{n}")).secret(SECRET);
        config.tags([("role", "web"), ("zone", "a"), ("version", "1.2.3")])
    });
    assert!(sealed <= 250, "{sealed} bytes a second");
}

#[test]
fn secret_costs_quiet_members_little() {
    let plain = sent(|_, config| config);
    assert!(plain <= 100, "{plain} bytes a second");
    let sealed = sent(|_, config| config.secret(SECRET));
    assert!(sealed <= 160, "{sealed} bytes a second");
}
