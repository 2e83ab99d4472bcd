//! Long runs of mixed clusters under packet loss and partitions.

use std::net::SocketAddr;

use foca_sim_network::Link;

use crate::support::cluster::{
    Cluster, Configs, MIXED, announce_all, assert_no_errors, converged, describe, take_events,
};
use crate::support::identity::{addr, id};
use crate::support::peer::{Implementation, MemberEvent};
use crate::support::seconds;

#[test]
fn mixed_cluster_converges_under_loss() {
    for seed in 0..4 {
        let mut network = Configs::lan().unjoined(&MIXED, seed, id);
        network.set_link(Link {
            loss_per_million: 20_000,
            ..Link::default()
        });
        // Retry the join as a driver would, because an `Announce` may be lost.
        for _ in 0..5 {
            announce_all(&mut network, (seed % 2) as u8);
            network.run_for(seconds(1));
        }
        network.run_for(seconds(595));
        assert!(network.stats().datagrams_lost > 200);
        let deadline = network.now() + seconds(90);
        assert!(
            network.run_until_condition(deadline, converged),
            "seed {seed}: {}",
            describe(&network)
        );
        let events = take_events(&mut network);
        assert!(
            !events
                .iter()
                .any(|(_, event)| *event == MemberEvent::Defunct),
            "{events:?}"
        );
        assert_no_errors(&network);
    }
}

/// Partitions a cluster for a minute and returns whether it converges within ten minutes.
fn heals(network: &mut Cluster, cut: fn(&SocketAddr, &SocketAddr) -> bool) -> bool {
    network.partition(cut);
    network.run_for(seconds(60));
    for (observer, peer) in network.machines() {
        assert!(
            peer.active().iter().all(|id| !cut(observer, &id.addr)),
            "{}",
            describe(network)
        );
    }
    network.heal();
    let deadline = network.now() + seconds(600);
    network.run_until_condition(deadline, converged)
}

#[test]
fn mixed_partition_heals() {
    for seed in 0..4 {
        let mut network = Configs::lan().formed(&MIXED, seed);
        let halves = |from: &SocketAddr, to: &SocketAddr| (*from < addr(4)) != (*to < addr(4));
        assert!(
            heals(&mut network, halves),
            "seed {seed}: {}",
            describe(&network)
        );
        network.run_for(seconds(120));
        assert!(converged(&network), "seed {seed}: {}", describe(&network));
        assert_no_errors(&network);
    }
}

#[test]
fn total_isolation_heals_through_our_members() {
    for seed in 0..4 {
        let mut network = Configs::lan().formed(&MIXED, seed);
        assert!(
            heals(&mut network, |_, _| true),
            "seed {seed}: {}",
            describe(&network)
        );
        assert_no_errors(&network);
    }
    // A cluster of only published nodes never recovers.
    let mut network = Configs::lan().formed(&[Implementation::Published; 8], 0);
    assert!(!heals(&mut network, |_, _| true));
}
