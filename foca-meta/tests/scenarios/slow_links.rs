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
#[ignore = "slow simulation, which the gate runs"]
fn repeats_on_a_thin_uplink_are_bounded() {
    // At 64 kbit/s, a datagram outlasts the first timeout of a request. Most runs then take
    // about 16 s and send nine copies for each peer, and the others about 3 s.
    for (members, len, kbit, median_max, copies_max) in
        [(3, 10_000, 64, 18, 10), (6, 30_000, 256, 10, 2)]
    {
        let run = |seed| {
            let mut network = cluster(members, seed);
            // The seed affects only the network, so also vary the phase of the members' timers.
            network.run_for(millis(seed * 370));
            let uplink = Access {
                bytes_per_second_out: NonZeroU32::new(kbit * 125),
                ..Access::default()
            };
            network.set_access(&addr(0), uplink);
            spread(&mut network, len)
        };
        let mut runs: Vec<_> = (0..50).map(run).collect();

        runs.sort_unstable();
        let case = format!("{len} bytes over {kbit} kbit/s: {runs:?}");
        let (median, p95) = (runs[25].0, runs[47].0);
        assert!(
            median <= seconds(median_max) && p95 <= seconds(30),
            "{case}"
        );
        let mean_sent = runs.iter().map(|(_, sent)| sent).sum::<u64>() / 50;
        assert!(
            mean_sent < copies_max * len as u64 * u64::from(members - 1),
            "{case}"
        );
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
