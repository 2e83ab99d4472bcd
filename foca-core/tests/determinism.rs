//! Reproducibility of runs from their seeds.

use crate::support;

use foca_core::Config;
use foca_sim_network::{Link, Network};
use support::{
    Cluster, Id, addr, announce, id, id_gen, millis, node, on_both_wires, salted, seconds,
};

/// Runs a cluster through packet loss, a partition, a crash, a restart, a leave and a stall.
fn run_with_faults(config: &Config, network_seed: u64, node_seed: u64) -> Cluster<Id> {
    let link = Link {
        latency: millis(1)..=millis(40),
        loss_per_million: 50_000,
        duplicate_per_million: 10_000,
        ..Link::default()
    };
    let mut network = Network::new(salted(network_seed)).with_link(link);
    for n in 0..8 {
        let seed = node_seed * 100 + u64::from(n);
        network.insert(addr(n), node(id(n), config.clone(), seed));
    }
    (1..8).for_each(|n| announce(&mut network, n, 0));
    network.run_for(seconds(20));
    network.partition(|from, to| (*from < addr(3)) != (*to < addr(3)));
    network.run_for(seconds(20));
    network.heal();
    network.remove(&addr(7));
    network.run_for(seconds(10));
    network.insert(addr(7), node(id_gen(7, 1), config.clone(), node_seed));
    announce(&mut network, 7, 2);
    network.with(&addr(5), |node, now| node.leave(now));
    network.pause(&addr(6));
    network.run_for(seconds(15));
    network.resume(&addr(6));
    network.run_for(seconds(60));
    network
}

/// Rule: TIME-2
#[test]
fn equal_seeds_give_equal_runs() {
    for config in on_both_wires(&Config::lan()) {
        let [one, other] = [(); 2].map(|()| run_with_faults(&config, 5, 6));
        assert_eq!(one.trace_hash(), other.trace_hash());
        assert_eq!(one.stats(), other.stats());
        for ((_, one), (_, other)) in one.machines().zip(other.machines()) {
            assert_eq!(one.stats(), other.stats());
            assert!(
                one.all_members().eq(other.all_members()),
                "member order differs"
            );
        }
    }
}

/// Rule: TIME-2
#[test]
fn other_seeds_give_other_runs() {
    for config in on_both_wires(&Config::lan()) {
        let run = |network, nodes| run_with_faults(&config, network, nodes).trace_hash();
        let hash = run(5, 6);
        assert_ne!(hash, run(5, 7), "node seed has no effect");
        assert_ne!(hash, run(8, 6), "network seed has no effect");
    }
}

/// A clock that jumps backwards is treated as not having advanced.
/// Rule: TIME-1
#[test]
fn backward_clock_is_clamped() {
    use support::fixture::Fixture;
    use support::transmits;
    for config in on_both_wires(&Config::lan()) {
        let [mut monotonic, mut jumping] = [(); 2].map(|()| Fixture::new(&config, 5));
        for turn in 0..200_u64 {
            for fixture in [&mut monotonic, &mut jumping] {
                fixture.fire_timer();
            }
            let back = foca_core::Instant::from_micros(turn);
            jumping.node.handle_timeout(back);
            let sent = transmits(&mut jumping.node, back);
            assert_eq!(sent, transmits(&mut monotonic.node, monotonic.now));
            assert_eq!(jumping.node.next_timer(), monotonic.node.next_timer());
        }
    }
}
