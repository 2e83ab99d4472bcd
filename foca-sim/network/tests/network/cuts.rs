//! One-way and two-way cuts between groups of machines.

use foca_sim_network::Network;

use crate::pinger::{Pinger, fixed_latency, ms, seen, send};

fn four() -> Network<Pinger> {
    let mut network = Network::new(1).with_link(fixed_latency(ms(5)));
    for addr in 1..=4 {
        network.insert(addr, Pinger::passive(addr));
    }
    network
}

/// Returns the (sender, receiver) pairs for which a datagram is delivered.
fn reachable_pairs(network: &mut Network<Pinger>) -> Vec<(u8, u8)> {
    let mut reachable_pairs = Vec::new();
    for from in 1..=4 {
        for to in (1..=4).filter(|to| *to != from) {
            let before = seen(network, to).len();
            send(network, from, to, b"hello");
            network.run_for(ms(10));
            if seen(network, to).len() > before {
                reachable_pairs.push((from, to));
            }
        }
    }
    reachable_pairs
}

/// Returns all ordered pairs of the four machines except `missing`.
fn all_but(missing: &[(u8, u8)]) -> Vec<(u8, u8)> {
    (1..=4)
        .flat_map(|from| (1..=4).map(move |to| (from, to)))
        .filter(|pair| pair.0 != pair.1 && !missing.contains(pair))
        .collect()
}

#[test]
fn cut_blocks_one_direction() {
    let mut network = four();
    network.cut(&[1, 2], &[3]);
    assert_eq!(reachable_pairs(&mut network), all_but(&[(1, 3), (2, 3)]));
    assert_eq!(network.stats().datagrams_blocked, 2);
    network.cut(&[3], &[1, 2]);
    let both = [(1, 3), (2, 3), (3, 1), (3, 2)];
    assert_eq!(reachable_pairs(&mut network), all_but(&both));
    network.heal();
    assert_eq!(reachable_pairs(&mut network), all_but(&[]));
}

#[test]
fn heal_ends_cuts_and_partition() {
    let mut network = four();
    network.cut(&[1], &[2]);
    network.partition(|from, to| (*from, *to) == (3, 4));
    assert_eq!(reachable_pairs(&mut network), all_but(&[(1, 2), (3, 4)]));
    network.heal();
    assert_eq!(reachable_pairs(&mut network), all_but(&[]));
}

#[test]
fn cut_spares_datagrams_in_flight() {
    let mut network = four();
    send(&mut network, 1, 2, b"before");
    network.cut(&[1], &[2]);
    network.run_for(ms(10));
    assert_eq!(seen(&network, 2).len(), 1);
}

#[test]
fn cut_holds_for_later_machines() {
    let mut network = four();
    network.cut(&[1], &[5]);
    network.remove(&1);
    network.insert(1, Pinger::passive(1));
    network.insert(5, Pinger::passive(5));
    send(&mut network, 1, 5, b"cut off");
    send(&mut network, 2, 5, b"not");
    network.run_for(ms(10));
    assert_eq!(seen(&network, 5).len(), 1);
}
