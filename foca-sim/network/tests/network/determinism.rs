//! Reproducibility of runs from their seed.

use foca_core::Instant;
use foca_sim_network::{Link, Network};

use crate::pinger::{Pinger, Seen, ms, send};

type Run = (u64, Vec<Vec<(Instant, Seen)>>);

fn run(seed: u64, last_payload: &[u8]) -> Run {
    let link = Link {
        loss_per_million: 50_000,
        duplicate_per_million: 50_000,
        ..Link::default()
    };
    let mut network = Network::new(seed).with_link(link);
    for addr in 0..5 {
        let peers: Vec<u8> = (0..5).filter(|peer| *peer != addr).collect();
        network.insert(addr, Pinger::pinging(addr, peers, ms(7)));
    }
    network.run_for(ms(300));
    network.partition(|from, to| from < to);
    network.run_for(ms(300));
    network.heal();
    network.pause(&3);
    network.run_for(ms(50));
    network.resume(&3);
    network.remove(&4);
    network.run_for(ms(300));
    send(&mut network, 1, 2, last_payload);
    network.run_for(ms(10));
    let hash = network.trace_hash();
    (
        hash,
        (0..4)
            .map(|addr| network.remove(&addr).expect("machine exists").seen)
            .collect(),
    )
}

#[test]
fn equal_seeds_give_equal_runs() {
    assert_eq!(run(1, b"bye"), run(1, b"bye"));
}

#[test]
fn different_seeds_give_different_runs() {
    let [(hash_one, seen_one), (hash_two, seen_two)] = [run(1, b"bye"), run(2, b"bye")];
    assert_ne!(hash_one, hash_two);
    assert_ne!(seen_one, seen_two);
}

#[test]
fn trace_hash_covers_every_byte() {
    assert_ne!(run(1, b"bye").0, run(1, b"byE").0);
}

#[test]
fn trace_hash_covers_deliveries() {
    let [once, never] = [true, false].map(|delivered| {
        let mut network = Network::new(1);
        network.insert(1, Pinger::passive(1));
        if delivered {
            network.inject(&1, b"x");
        }
        network.trace_hash()
    });
    assert_ne!(once, never);
}
