//! Cuts between groups of machines, in one direction or both.

use foca_sim_network::Network;

use crate::pinger::{Toy, exactly, ms, seen, send};

fn four() -> Network<Toy> {
    let mut network = Network::new(1).with_link(exactly(ms(5)));
    for addr in 1..=4 {
        network.insert(addr, Toy::passive(addr));
    }
    network
}

/// The pairs of sender and receiver that can communicate.
fn through(network: &mut Network<Toy>) -> Vec<(u8, u8)> {
    let mut through = Vec::new();
    for from in 1..=4 {
        for to in (1..=4).filter(|to| *to != from) {
            let before = seen(network, to).len();
            send(network, from, to, b"hello");
            network.run_for(ms(10));
            if seen(network, to).len() > before {
                through.push((from, to));
            }
        }
    }
    through
}

/// All pairs of four machines except these.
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
    assert_eq!(through(&mut network), all_but(&[(1, 3), (2, 3)]));
    assert_eq!(network.stats().datagrams_blocked, 2);
    network.cut(&[3], &[1, 2]);
    let both = [(1, 3), (2, 3), (3, 1), (3, 2)];
    assert_eq!(through(&mut network), all_but(&both));
    network.heal();
    assert_eq!(through(&mut network), all_but(&[]));
}

#[test]
fn heal_ends_cuts_and_partition() {
    let mut network = four();
    network.cut(&[1], &[2]);
    network.partition(|from, to| (*from, *to) == (3, 4));
    assert_eq!(through(&mut network), all_but(&[(1, 2), (3, 4)]));
    network.heal();
    assert_eq!(through(&mut network), all_but(&[]));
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
    network.insert(1, Toy::passive(1));
    network.insert(5, Toy::passive(5));
    send(&mut network, 1, 5, b"cut off");
    send(&mut network, 2, 5, b"not");
    network.run_for(ms(10));
    assert_eq!(seen(&network, 5).len(), 1);
}
