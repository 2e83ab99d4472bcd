//! The cost of long seed lists, counted in allocations.

use std::net::SocketAddr;
use std::time::Duration;

use foca_core_support::counting::measure;
use foca_runtime::io::Instant;
use foca_runtime::protocol::Node;
use foca_runtime::{NodeConfig, NodeId, PostcardCodec};

use crate::support::log::Log;
use crate::support::sim::Net;

fn config() -> NodeConfig {
    NodeConfig::new(NodeId::new(Net::addr(0), 1), PostcardCodec).random_seed(1)
}

/// Asserts that four times the seeds cost far less than sixteen times the allocations.
fn assert_linear(allocations: impl Fn(u16) -> u64) {
    let (few, many) = (allocations(250), allocations(1_000));
    assert!(many < 6 * few, "{few}, {many}");
}

#[test]
fn warning_about_unresponsive_seeds_costs_linear_work() {
    assert_linear(|count| {
        let log = Log::begin();
        let config = config().seeds((1..=count).map(Net::addr));
        let config = config.join_timeout(Duration::ZERO);
        let mut node = Node::new(config, Instant::ZERO).expect("a node");
        let ((), heap) = measure(|| node.handle_timeout(Instant::ZERO));
        let others = format!("and {} others: no member runs there", count - 10);
        assert!(log.text().contains(&others), "{}", log.text());
        heap.allocations
    });
}

#[test]
fn round_of_lookups_costs_linear_work_even_if_every_address_changes() {
    assert_linear(|count| {
        let config = config().seed_names((0..count).map(|n| format!("host{n}.test:1")));
        let mut node = Node::new(config, Instant::ZERO).expect("a node");
        node.handle_timeout(Instant::ZERO);
        let names = node.poll_lookup().expect("a round");
        assert_eq!(names.len(), usize::from(count));

        let mut resolve = |host| {
            for (port, name) in (1..).zip(&names) {
                let addr = SocketAddr::from(([10, 0, 1, host], port));
                node.handle_lookup(Instant::ZERO, name, Ok(vec![addr]));
            }
        };
        resolve(1);
        measure(|| resolve(2)).1.allocations
    });
}
