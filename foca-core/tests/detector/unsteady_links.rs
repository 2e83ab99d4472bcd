//! Stability of the failure detector behind a queue that delays datagrams, but loses none.

use crate::support;

use foca_core::{Config, Event};
use foca_sim_network::Link;
use support::{addr, events, form_cluster, id, millis};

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
