//! Rediscovery of seeds, which know of no other member when they restart.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use foca_runtime::crypto::Plaintext;
use foca_runtime::protocol::Member;
use foca_runtime::{NodeConfig, NodeId, PostcardCodec};
use foca_sim::Network;
use foca_sim::levels::DriverMachine;

use crate::cluster::{Cluster, SECOND, Seeds, addr};

/// Returns the median and the longest time from the seed's return until all views are complete.
fn times_to_find(size: u16, away: Duration, is_graceful: bool, runs: u64) -> [Duration; 2] {
    let mut times = Vec::from_iter((0..runs).map(|random_seed| {
        let mut cluster = Cluster::new(size, Seeds::Hosts(1), 1, random_seed);
        if is_graceful {
            cluster.stop(0);
            cluster.wait_until_ready();
        } else {
            cluster.kill(0);
        }
        cluster.run_for(away);
        cluster.start(0, "first-0");
        cluster.wait_until(Cluster::is_converged)
    }));
    times.sort();
    [times[times.len() / 2], times[times.len() - 1]]
}

#[test]
fn seed_that_left_is_found_as_soon_as_one_that_crashed() {
    for away in [SECOND, 10 * SECOND] {
        let [median, longest] = times_to_find(3, away, true, 11);
        let [after_crash, _] = times_to_find(3, away, false, 11);
        assert!(
            median <= after_crash + SECOND / 2,
            "{median:?} after {away:?}"
        );
        assert!(longest <= away + SECOND, "{longest:?} after {away:?}");
    }
}

#[test]
fn event_of_seeds_that_restart_together_reaches_an_old_cluster() {
    for random_seed in 0..3 {
        let mut cluster = Cluster::new(3, Seeds::Hosts(2), 1, random_seed);
        cluster.age();
        let names = [0, 1].map(|host| cluster.stop(host));
        cluster.run_for(20 * SECOND);
        for (host, name) in (0..).zip(names) {
            cluster.start(host, &name);
        }
        cluster.wait_until(|cluster| cluster.knows_a_peer(0));
        assert!(cluster.send_event(0));
        cluster.run_for(90 * SECOND);
        assert_eq!(cluster.missing_events(), 0, "seed {random_seed}");
    }
}

/// Counts the datagrams that reach host 0 from now on.
fn count_to_seed(network: &mut Network<DriverMachine>) -> Rc<Cell<u32>> {
    let count = Rc::new(Cell::new(0));
    let tapped = Rc::clone(&count);
    network.tap(move |_, _, to, _| tapped.set(tapped.get() + u32::from(*to == addr(0))));
    count
}

#[test]
fn attempts_back_off_and_end_when_the_name_drops_the_address() {
    for (seeds, first_minute, later_minutes) in [
        (Seeds::Hosts(1), 12..=22, 20..=40),
        (Seeds::Name, 0..=4, 0..=0),
    ] {
        let mut cluster = Cluster::new(3, seeds, 1, 0);
        cluster.stop(0);
        cluster.wait_until_ready();
        let count = count_to_seed(&mut cluster.network);
        cluster.run_for(60 * SECOND);
        assert!(first_minute.contains(&count.get()), "{seeds:?}: {count:?}");
        count.set(0);
        cluster.run_for(600 * SECOND);
        assert!(later_minutes.contains(&count.get()), "{seeds:?}: {count:?}");
    }
}

#[test]
#[ignore = "prints the figures of docs/PERFORMANCE.md"]
fn measure_times() {
    for (size, runs) in [(3, 51), (20, 11)] {
        for away in [1, 10, 60].map(Duration::from_secs) {
            let [left, killed] = [true, false].map(|it| times_to_find(size, away, it, runs));
            println!("{size} members, {away:?} away: left {left:?}, killed {killed:?}");
            assert!(left[1] <= away + SECOND);
        }
    }
}

#[test]
#[ignore = "prints the figures of docs/PERFORMANCE.md"]
fn measure_traffic() {
    const SIZE: u16 = 1_000;
    let id = |host| NodeId::new(addr(host), 1);
    let mut network = Network::new(0);
    for host in 0..SIZE {
        let peers = (0..SIZE).filter(|peer| *peer != host);
        let config = NodeConfig::new(id(host), PostcardCodec)
            .plaintext(Plaintext::Send)
            .seeds([addr(0)])
            .saved(peers.map(|peer| Member::alive(id(peer))))
            .random_seed(host.into());
        let driver = DriverMachine::start(config, network.now());
        network.insert(addr(host), driver.expect("a valid configuration"));
    }
    network.run_for(20 * SECOND);
    let before = network.stats().datagrams_sent;
    network.run_for(20 * SECOND);
    println!("idle: {} in 20 s", network.stats().datagrams_sent - before);

    network.with(&addr(0), |driver, now| driver.command(now, |it| it.leave()));
    let count = count_to_seed(&mut network);
    let mut elapsed = 0;
    for until in [1, 10, 60, 120] {
        network.run_for((until - elapsed) * SECOND);
        println!("to the seed: {} in {until} s", count.get());
        elapsed = until;
    }
    assert!(count.get() < 15 * u32::from(SIZE));
}
