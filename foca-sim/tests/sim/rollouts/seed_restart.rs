//! Rediscovery of seeds, which know of no other member when they restart.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use foca_runtime::protocol::Member;
use foca_runtime::{NodeConfig, NodeId, PostcardCodec};
use foca_sim::Network;
use foca_sim::levels::DriverMachine;

use super::cluster::{Cluster, SECOND, Seeds, addr};

/// Returns the median and the longest time from the seed's return until all views are complete.
fn times_to_find(size: u16, away: Duration, is_graceful: bool, runs: u64) -> [Duration; 2] {
    let mut times: Vec<_> = (0..runs)
        .map(|random_seed| {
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
        })
        .collect();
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
    for away in [1, 10, 60].map(Duration::from_secs) {
        print!("| {} s |", away.as_secs());
        for (size, runs) in [(3, 51), (20, 11)] {
            let [left, killed] = [true, false].map(|it| times_to_find(size, away, it, runs));
            for [median, worst] in [left, killed] {
                print!(" {} ({}) |", median.as_secs_f32(), worst.as_secs_f32());
            }
            assert!(left[1] <= away + SECOND);
        }
        println!();
    }
}

/// Returns members that know each other. Hosts 1 to `listing` have host 0 as their seed.
fn known_members(size: u16, listing: u16, random_seed: u64) -> Network<DriverMachine> {
    let id = |host| NodeId::new(addr(host), 1);
    let mut network = Network::new(random_seed);
    for host in 0..size {
        let peers = (0..size).filter(|peer| *peer != host);
        let config = NodeConfig::new(id(host), PostcardCodec)
            .seeds((host <= listing).then_some(addr(0)))
            .saved(peers.map(|peer| Member::alive(id(peer))))
            .random_seed(random_seed << 16 | u64::from(host));
        let driver = DriverMachine::start(config, network.now());
        network.insert(addr(host), driver.expect("a valid configuration"));
    }
    network
}

/// Rule: JOIN-12
#[test]
fn few_members_retry_a_failed_seed_early_but_all_one_that_left() {
    const SIZE: u16 = 100;
    let [failed, left] = [false, true].map(|is_graceful| {
        let mut network = known_members(SIZE, SIZE, 0);
        network.run_for(2 * SECOND);
        if is_graceful {
            network.with(&addr(0), |driver, now| driver.command(now, |it| it.leave()));
        } else {
            network.kill(&addr(0));
        }
        let count = count_to_seed(&mut network);
        network.run_for(8 * SECOND);
        count.get() / u32::from(SIZE)
    });
    // A member's backoff has at least five attempts in that time.
    assert!(failed <= 1 && left >= 5, "{failed} and {left} per member");
}

#[test]
#[ignore = "long simulation, which the step `benchmarks` runs"]
fn measure_killed_seed_that_few_members_list() {
    const SIZE: u16 = 200;
    let is_converged = |network: &Network<DriverMachine>| {
        let mut drivers = (0..SIZE).filter_map(|host| network.machine(&addr(host)));
        drivers.all(|driver| driver.handle().members().len() == usize::from(SIZE) - 1)
    };
    let time_to_find = |away, random_seed| {
        let mut network = known_members(SIZE, 3, random_seed);
        network.run_for(2 * SECOND);
        network.kill(&addr(0));
        network.run_for(away);
        let config = NodeConfig::new(NodeId::new(addr(0), 2), PostcardCodec);
        let config = config.random_seed(random_seed);
        let start = network.now();
        let seed = DriverMachine::start(config, start);
        network.insert(addr(0), seed.expect("a valid configuration"));
        while !is_converged(&network) {
            network.run_for(SECOND / 20);
            assert!(network.now() <= start + 10 * SECOND);
        }
        network.now().duration_since(start)
    };
    for away in [3 * SECOND, 10 * SECOND] {
        let mut times: Vec<_> = (0..11).map(|seed| time_to_find(away, seed)).collect();
        times.sort();
        println!(
            "{away:?} away: median {:?}, worst {:?}",
            times[5], times[10]
        );
    }
}

#[test]
#[ignore = "long simulation, which the step `benchmarks` runs"]
fn measure_traffic() {
    const SIZE: u16 = 1_000;
    let mut network = known_members(SIZE, SIZE, 0);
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
