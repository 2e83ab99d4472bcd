//! Values of several datagrams on thin and far links.

use std::num::NonZeroU32;
use std::time::Duration;

use foca_sim_network::{Access, Link};

use crate::support::{Hosts, addr, all_see, cluster, millis, seconds, set, stats};

/// Gives member 0 a value of `len` bytes. Returns the time until all members have it, and the bytes
/// that member 0 has sent for it by the time that its link is idle again.
fn spread(network: &mut Hosts, len: usize) -> (Duration, u64) {
    let value: Vec<u8> = (0..len).map(|at| (at * at % 251) as u8).collect();
    let (started, before) = (network.now(), stats(network, 0).bytes_sent);
    set(network, 0, &value);
    let has_spread = |network: &Hosts| all_see(network, 0, Some(&value));
    assert!(network.run_until_condition(started + seconds(120), has_spread));

    let took = network.now().duration_since(started);
    network.run_for(seconds(30));
    (took, stats(network, 0).bytes_sent - before)
}

/// Rule: META-10, META-12
#[test]
fn repeats_do_not_fill_a_thin_uplink() {
    for (members, len, kbit) in [(3, 10_000, 64), (6, 30_000, 256)] {
        let mut runs = [0, 1, 2, 3, 4].map(|seed| {
            let mut network = cluster(members, seed);
            let uplink = Access {
                bytes_per_second_out: NonZeroU32::new(kbit * 125),
                ..Access::default()
            };
            network.set_access(&addr(0), uplink);
            spread(&mut network, len)
        });

        runs.sort_unstable();
        let [_, _, (median, sent), _, (worst, _)] = runs;
        let case = format!("{len} bytes over {kbit} kbit/s: {runs:?}");
        assert!(median <= seconds(10) && worst <= seconds(45), "{case}");
        assert!(sent < 5 * len as u64 * u64::from(members - 1), "{case}");
    }
}

/// Rule: META-10
#[test]
fn value_crosses_a_round_trip_of_many_timeouts() {
    for (round_trip, limit) in [(1_200, 5), (2_400, 10)] {
        let mut network = cluster(6, 1);
        let one_way = millis(round_trip / 2);
        let far = Link {
            latency: one_way..=one_way,
            ..Link::default()
        };
        network.set_place(&addr(0), 1);
        network.set_link_between(0, 1, far.clone());
        network.set_link_between(1, 0, far);

        let (took, _) = spread(&mut network, 2_000);
        assert!(took <= seconds(limit), "{round_trip} ms: {took:?}");
    }
}
