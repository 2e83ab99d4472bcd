//! Bounds on the time until every member has a metadata change.

use std::collections::VecDeque;
use std::time::Duration;

use foca_core::Instant;
use foca_core_support::salted;
use foca_sim_network::{Link, Network};

use crate::support::{
    Host, Hosts, addr, all_see, insert_converged, millis, seconds, set, value, with_value,
};

/// A converged cluster whose members take turns to change their values.
#[derive(Clone, Copy, Debug)]
struct Workload {
    writers: u16,
    /// Further members, which receive values but publish none.
    readers: u16,
    changes_per_second: u32,
    loss_percent: u32,
    /// Whether a reader crashes every few seconds.
    has_crashes: bool,
}

const STEADY: Workload = Workload {
    writers: 200,
    readers: 0,
    changes_per_second: 10,
    loss_percent: 0,
    has_crashes: false,
};

impl Workload {
    fn start(self, seed: u64) -> Hosts {
        let mut network = Network::new(salted(seed));
        let readers = (0..self.readers).map(|n| Host::new(self.writers + n, 1, Instant::ZERO));
        let hosts = (0..self.writers).map(with_value).chain(readers);
        insert_converged(&mut network, hosts.collect());
        network.run_for(seconds(20));
        network.set_link(Link {
            loss_per_million: self.loss_percent * 10_000,
            ..Link::default()
        });
        network
    }

    /// Asserts that each change, or a later one of its member, reaches all members within `limit`.
    fn check(self, seed: u64, changes: u32, limit: Duration) {
        let mut network = self.start(seed);
        let interval = seconds(1) / self.changes_per_second;
        let writer = |change: u32| (change * 7 % u32::from(self.writers)) as u16;
        let mut victims = self.writers..self.writers + self.readers;
        let mut pending = VecDeque::new();
        for change in 1.. {
            if change <= changes {
                set(&mut network, writer(change), &value(writer(change), change));
                pending.push_back((change, network.now() + limit));
            }
            if self.has_crashes && change % (3 * self.changes_per_second) == 0 {
                network.remove(&addr(victims.next().expect("enough readers")));
            }
            network.run_for(interval);
            let Some(&(oldest, deadline)) = pending.front() else {
                return;
            };
            if deadline <= network.now() {
                pending.pop_front();
                let expected = value(writer(oldest), oldest);
                for (own, host) in network.machines() {
                    let is_fresh = host.get(writer(oldest)) >= Some(&expected);
                    assert!(
                        is_fresh,
                        "{self:?}, seed {seed}: {own} lacks change {oldest}"
                    );
                }
            }
        }
    }
}

/// Rule: META-3
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn steady_changes_miss_no_member() {
    STEADY.check(1, 300, seconds(3));
}

/// Rule: META-3
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn steady_changes_miss_no_member_despite_loss() {
    let lossy = Workload {
        loss_percent: 2,
        ..STEADY
    };
    lossy.check(2, 300, seconds(5));
}

/// Rule: META-3
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn steady_changes_reach_members_without_a_value_while_others_crash() {
    let mixed = Workload {
        writers: 100,
        readers: 100,
        has_crashes: true,
        ..STEADY
    };
    mixed.check(3, 300, seconds(3));
}

/// Rule: META-14
#[test]
fn small_change_crosses_regions_without_pulls() {
    let large_value = |n, changes| [value(n, changes), vec![7; 200]].concat();
    let mut times = Vec::new();
    for seed in 1..=5 {
        let mut network = Network::new(salted(seed));
        for (from, row) in (0..).zip([[1, 70, 150], [70, 1, 250], [150, 250, 1]]) {
            for (to, round_trip) in (0..).zip(row) {
                let latency = millis(round_trip) / 2;
                let link = Link {
                    latency: latency..=latency,
                    ..Link::default()
                };
                network.set_link_between(from, to, link);
            }
        }
        let members = 12 * seed as u16..12 * (seed as u16 + 1);
        let hosts = members.clone().map(|n| {
            network.set_place(&addr(n), n % 3);
            let mut host = Host::new(n, 1, Instant::ZERO);
            host.set(Instant::ZERO, &large_value(n, 0));
            host
        });
        let hosts = hosts.collect();
        insert_converged(&mut network, hosts);
        for n in members {
            network.run_for(seconds(10));
            let start = network.now();
            set(&mut network, n, &large_value(n, 1));
            let is_known = |network: &Hosts| all_see(network, n, Some(&large_value(n, 1)));
            assert!(network.run_until_condition(start + seconds(3), is_known));
            times.push(network.now().duration_since(start));
        }
    }
    times.sort();
    assert!(times[times.len() / 2] <= millis(300), "{times:?}");
}
