//! Interoperability with `foca` 0.19, the last published version with a bincode codec.

use foca_codec::BincodeCodec;
use foca_core::{Config, State};
use foca_sim_network::Network;

use crate::support::at;
use crate::support::cluster::{
    Cluster, all_list_as, announce_all, assert_no_errors, converged, describe,
};
use crate::support::identity::{addr, id};
use crate::support::ours::ours;
use crate::support::published_019::published_node;
use crate::support::seconds;

/// Creates two nodes of each implementation, none of which has joined.
fn unjoined(seed: u64) -> Cluster {
    let mut network: Cluster = Network::new(seed);
    for n in 0..4 {
        let config = Config::lan().foca2();
        let seed = seed * 1_000 + u64::from(n);
        match n % 2 {
            0 => network.insert(
                addr(n),
                Box::new(ours(id(n), config, BincodeCodec::default(), seed)),
            ),
            _ => network.insert(addr(n), Box::new(published_node(id(n), 4, seed))),
        }
    }
    network
}

#[test]
fn foca_0_19_cluster_joins_broadcasts_and_detects() {
    for seed in 0..4 {
        let mut network = unjoined(seed);
        announce_all(&mut network, (seed % 4) as u8);
        assert!(!converged(&network));
        assert!(
            network.run_until_condition(at(60), converged),
            "{}",
            describe(&network)
        );
        network.with(&addr(0), |peer, now| peer.broadcast(now, b"O\x01urs"));
        network.with(&addr(1), |peer, now| peer.broadcast(now, b"T\x01heirs"));
        network.run_for(seconds(10));
        for (_, peer) in network.machines() {
            assert_eq!(peer.store().item(b'O').as_deref(), Some(&b"O\x01urs"[..]));
            assert_eq!(peer.store().item(b'T').as_deref(), Some(&b"T\x01heirs"[..]));
        }
        for victim in [2, 3] {
            network.remove(&addr(victim)).expect("a member");
            let deadline = network.now() + seconds(30);
            let down = |network: &Cluster| all_list_as(network, addr(victim), State::Down);
            assert!(
                network.run_until_condition(deadline, down),
                "{}",
                describe(&network)
            );
        }
        assert!(converged(&network), "{}", describe(&network));
        assert_no_errors(&network);
    }
}
