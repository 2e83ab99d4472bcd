//! Symmetric and asymmetric partitions.

use foca_sim_network::Network;

use crate::pinger::{Pinger, at_ms, fixed_latency, ms, seen, send};

fn both_ways(network: &mut Network<Pinger>) -> (usize, usize) {
    let before = [1, 2].map(|addr| seen(network, addr).len());
    send(network, 1, 2, b"there");
    send(network, 2, 1, b"back");
    network.run_for(ms(10));
    (
        seen(network, 2).len() - before[1],
        seen(network, 1).len() - before[0],
    )
}

#[test]
fn partition_can_block_one_direction() {
    let mut network = Network::new(1).with_link(fixed_latency(ms(5)));
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    assert_eq!(both_ways(&mut network), (1, 1));
    network.partition(|from, to| (*from, *to) == (1, 2));
    assert_eq!(both_ways(&mut network), (0, 1));
    network.partition(|from, to| (*from, *to) == (2, 1));
    assert_eq!(both_ways(&mut network), (1, 0));
    assert_eq!(network.stats().datagrams_blocked, 2);
    network.heal();
    assert_eq!(both_ways(&mut network), (1, 1));
}

#[test]
fn partition_spares_datagrams_in_flight() {
    let mut network = Network::new(1).with_link(fixed_latency(ms(5)));
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    send(&mut network, 1, 2, b"before");
    network.partition(|_, _| true);
    send(&mut network, 1, 2, b"after");
    network.run_for(ms(10));
    let arrived: Vec<_> = network
        .machine(&2)
        .expect("machine exists")
        .datagrams()
        .collect();
    assert_eq!(arrived, [(at_ms(5), &b"before"[..])]);
}

#[test]
fn partition_keeps_the_drawn_latencies() {
    let run = |partitioned: bool| {
        let mut network = Network::new(1);
        network.insert(1, Pinger::pinging(1, [2, 3], ms(10)));
        network.insert(2, Pinger::passive(2));
        network.insert(3, Pinger::passive(3));
        if partitioned {
            network.partition(|_, to| *to == 2);
        }
        // Stop after the first round of pings, because pongs would consume random numbers.
        network.run_until(at_ms(10));
        network.remove(&1);
        network.run_for(ms(10));
        network
            .machine(&3)
            .expect("machine exists")
            .datagrams()
            .map(|(at, _)| at)
            .collect::<Vec<_>>()
    };
    assert_eq!(run(true).len(), 1);
    assert_eq!(run(true), run(false));
}
