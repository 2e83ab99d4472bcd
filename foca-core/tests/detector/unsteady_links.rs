//! Stability of the failure detector on links that delay datagrams, or fail briefly.

use crate::support;

use foca_core::{Config, Event};
use foca_sim_network::Link;
use support::{addr, events, form_cluster, id, millis, seconds};

const MEMBERS: u16 = 8;

/// Returns the number of `Down` events in the two minutes in which the uplink of one of two sites
/// swings between 1 and 3 s of delay.
fn false_downs(seed: u64) -> usize {
    let mut network = form_cluster(MEMBERS, &Config::lan(), seed, id);
    for n in MEMBERS / 2..MEMBERS {
        network.set_place(&addr(n), 1);
    }

    for tenths in 0..1_200_u64 {
        let delay = millis(1_000 + 20 * (tenths % 200).abs_diff(100)).min(millis(100 * tenths));
        let uplink = Link {
            latency: delay..=delay + millis(1),
            ..Link::default()
        };
        network.set_link_between(1, 0, uplink);
        network.run_for(millis(100));
    }

    let all = (0..MEMBERS).flat_map(|n| events(&mut network, n));
    all.filter(|event| matches!(event, Event::MemberDown(_)))
        .count()
}

/// Rule: CHK-2, CHK-11
#[test]
fn bufferbloat_between_two_sites_causes_few_false_downs() {
    let downs: Vec<_> = (0..10).map(false_downs).collect();
    assert!(downs.iter().sum::<usize>() <= 2 * downs.len(), "{downs:?}");
}

/// Cuts the links from one site of 25 to another, and perhaps back. Returns the number of `Down`
/// events about the observer's own site, and about the other.
fn downs_in_blip(length: u64, hop_millis: u64, is_one_way: bool, seed: u64) -> (usize, usize) {
    let mut network = form_cluster(50, &Config::lan(), seed, id);
    network.set_link(Link {
        latency: millis(hop_millis)..=millis(hop_millis) * 3 / 2,
        ..Link::default()
    });
    network.run_for(seconds(10));

    let is_far = |host| host >= addr(25);
    network.partition(move |from, to| is_far(*from) != is_far(*to) && (is_far(*to) || !is_one_way));
    network.run_for(seconds(length));
    network.heal();
    network.run_for(seconds(20));

    let (mut within, mut across) = (0, 0);
    for n in 0..50 {
        for event in events(&mut network, n) {
            if let Event::MemberDown(id) = event {
                within += usize::from(is_far(id.addr) == is_far(addr(n)));
                across += usize::from(is_far(id.addr) != is_far(addr(n)));
            }
        }
    }
    (within, across)
}

/// Rule: CHK-12
#[test]
fn first_blip_between_two_sites_causes_no_false_down() {
    for (length, seed) in [3, 4, 5].into_iter().zip(0..) {
        for is_one_way in [false, true] {
            let downs = downs_in_blip(length, 1, is_one_way, seed);
            assert_eq!(downs, (0, 0), "{length} s, one way: {is_one_way}");
        }
    }
}

/// Rule: SUS-13, SUS-16
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn long_blip_causes_few_false_downs_within_a_site() {
    let blips = [5, 6, 7, 8].repeat(3).into_iter().zip(0..);
    let downs = blips.map(|(length, seed)| downs_in_blip(length, 100, false, seed).0);
    let downs: Vec<_> = downs.collect();
    assert!(downs.iter().sum::<usize>() <= 3 * downs.len(), "{downs:?}");
}
