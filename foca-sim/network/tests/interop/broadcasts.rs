//! Delivery of custom broadcasts across both implementations.

use crate::support::cluster::{Cluster, Configs, MIXED, assert_no_errors};
use crate::support::identity::addr;
use crate::support::seconds;

/// The indices of one node of each implementation.
const BOTH: [u8; 2] = [4, 3];

fn all_have(network: &Cluster, items: &[&[u8]]) -> bool {
    network.machines().all(|(_, peer)| {
        items
            .iter()
            .all(|item| peer.store().item(item[0]).as_deref() == Some(*item))
    })
}

#[test]
fn broadcasts_reach_both_implementations() {
    let long = [vec![b'L', 1], vec![0xF0; 900]].concat();
    let items: [&[u8]; 4] = [b"S\x01", b"M\x01 middling", &long, b"Z\x01\0\0\0"];
    for seed in 0..5 {
        for from in BOTH {
            let mut network = Configs::steady().formed(&MIXED, seed);
            for item in items {
                network.with(&addr(from), |peer, now| peer.broadcast(now, item));
            }
            assert!(!all_have(&network, &items));
            let since = network.now();
            let received = network
                .run_until_condition(since + seconds(10), |network| all_have(network, &items));
            assert!(received, "seed {seed} from {from}");
            network.run_for(seconds(20));
            assert_no_errors(&network);
        }
    }
}

#[test]
fn newer_broadcast_replaces_the_older() {
    for seed in 0..5 {
        let mut network = Configs::steady().formed(&MIXED, seed);
        let [ours, published] = BOTH.map(addr);
        network.with(&ours, |peer, now| peer.broadcast(now, b"A\x01 first"));
        network.run_for(seconds(5));
        network.with(&published, |peer, now| peer.broadcast(now, b"A\x02 second"));
        network.with(&ours, |peer, now| peer.broadcast(now, b"B\x01 beside it"));
        network.run_for(seconds(5));
        assert!(all_have(&network, &[b"A\x02 second", b"B\x01 beside it"]));
        network.with(&ours, |peer, now| peer.broadcast(now, b"A\x03 third"));
        network.run_for(seconds(5));
        assert!(all_have(&network, &[b"A\x03 third", b"B\x01 beside it"]));
        assert_no_errors(&network);
    }
}
