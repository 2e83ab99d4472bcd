//! Recovery from a partition while many crashed members are still remembered.

use crate::support;

use std::net::SocketAddr;
use std::time::Duration;

use foca_core::{Config, Member, State};
use foca_sim_network::cluster::views_complete;
use support::{Cluster, addr, form_cluster, seconds};

/// Makes all four members learn that the members `numbers` have departed.
fn depart(network: &mut Cluster<SocketAddr>, numbers: std::ops::Range<u16>, state: State) {
    for n in 0..4 {
        let records = numbers.clone().map(|gone| Member {
            id: addr(gone),
            incarnation: 0,
            state,
        });
        network.with(&addr(n), |node, now| node.merge(now, records));
    }
}

/// Splits four members into halves for a while, and returns the sorted times that healing takes.
fn healing_times(
    seeds: u64,
    before: fn(&mut Cluster<SocketAddr>),
    during: fn(&mut Cluster<SocketAddr>),
) -> Vec<Duration> {
    let heal = |seed| {
        let mut network = form_cluster(4, &Config::lan(), seed, addr);
        before(&mut network);
        network.run_for(seconds(10));
        network.partition(|from, to| (*from < addr(2)) != (*to < addr(2)));
        network.run_for(seconds(60 + seed));
        during(&mut network);
        network.heal();
        let start = network.now();
        let is_healed = network.run_until_condition(start + seconds(3_600), views_complete);
        assert!(is_healed, "seed {seed}");
        network.now().duration_since(start)
    };
    let mut times: Vec<Duration> = (0..seeds).map(heal).collect();
    times.sort();
    times
}

/// Rule: TASK-6
#[test]
fn earlier_crashes_do_not_delay_healing() {
    let times = healing_times(60, |network| depart(network, 10..110, State::Down), |_| {});
    assert!(times[59] <= seconds(30), "{times:?}");
}

/// Rule: TASK-6
#[test]
fn graceful_leaves_do_not_delay_healing() {
    let times = healing_times(
        10,
        |_| {},
        |network| depart(network, 10..1_010, State::Left),
    );
    assert!(times[9] <= seconds(15), "{times:?}");
}

/// Rule: TASK-6
#[test]
#[ignore = "long simulation, which the gate runs"]
fn partition_heals_after_hours_of_later_crashes() {
    let hours = |network: &mut Cluster<SocketAddr>| {
        for n in 10..110 {
            depart(network, n..n + 1, State::Down);
            network.run_for(seconds(75));
        }
    };
    let times = healing_times(9, |_| {}, hours);
    assert!(times[4] <= seconds(600), "{times:?}");
}

/// Rule: TASK-6
#[test]
fn one_later_crash_delays_healing_little() {
    let times = healing_times(
        30,
        |network| depart(network, 10..110, State::Down),
        |network| depart(network, 110..111, State::Down),
    );
    assert!(times[15] <= seconds(45), "{times:?}");
}
