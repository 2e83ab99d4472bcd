//! The rollouts of `docs/DEPLOYING.md`, with each kind of seed list.

use std::time::Duration;

use super::cluster::{Cluster, SECOND, Seeds};

/// With the ten seconds before it, this is longer than the seed period.
const SETTLE: Duration = Duration::from_secs(55);

/// The first host that no member of the original cluster has.
const NEW_HOSTS: u16 = 100;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rollout {
    Restart,
    ReplaceOne,
    ReplaceQuarter,
    StopAndStart,
    DoubleAndHalve,
}

#[derive(Clone, Copy, Debug)]
struct Plan {
    rollout: Rollout,
    size: u16,
    seeds: Seeds,
    has_quorum: bool,
    random_seed: u64,
}

impl Plan {
    fn largest_size(self) -> u16 {
        match self.rollout {
            Rollout::Restart | Rollout::StopAndStart => self.size,
            Rollout::ReplaceOne => self.size + 1,
            Rollout::ReplaceQuarter => self.size + self.size.div_ceil(4),
            Rollout::DoubleAndHalve => 2 * self.size,
        }
    }

    fn quorum(self) -> usize {
        if self.has_quorum {
            usize::from(self.largest_size() / 2 + 1)
        } else {
            1
        }
    }

    /// Returns whether the cluster has a history, as half of those of each size and seed list do.
    fn is_old(self) -> bool {
        self.has_quorum == (self.random_seed / 2 % 2 == 1)
    }

    /// The table's exception: that seed is alone for a moment, and leads unless a quorum is set.
    fn restarts_the_only_seed(self) -> bool {
        self.rollout == Rollout::Restart && self.seeds == Seeds::Hosts(1)
    }

    /// Returns where a member returns. Only a seed name allows for a new address.
    fn next_host(self, host: u16) -> u16 {
        match self.seeds {
            Seeds::Hosts(_) => host,
            Seeds::Name => NEW_HOSTS + host,
        }
    }

    /// Returns the original hosts in an order that depends on the run.
    fn hosts(self) -> Vec<u16> {
        let mut hosts: Vec<_> = (0..self.size).collect();
        hosts.rotate_left(self.random_seed as usize / 2 % usize::from(self.size));
        if self.random_seed % 2 == 1 {
            hosts.reverse();
        }
        hosts
    }

    /// Returns the hosts that get replaced: all, except for one seed whose address is listed.
    fn replaced_hosts(self) -> Vec<u16> {
        let mut hosts = self.hosts();
        hosts.retain(|host| *host != 0 || self.seeds == Seeds::Name);
        hosts
    }

    fn roll_out(self, cluster: &mut Cluster) {
        match self.rollout {
            Rollout::Restart => {
                for host in self.hosts() {
                    let name = cluster.stop(host);
                    cluster.wait_until_ready();
                    cluster.run_for(SECOND / 2 * u32::from(host % 3));
                    cluster.start(self.next_host(host), &name);
                    cluster.wait_until_ready();
                }
            }
            Rollout::ReplaceOne => {
                for host in self.replaced_hosts() {
                    cluster.start(NEW_HOSTS + host, &format!("second-{host}"));
                    cluster.wait_until_ready();
                    cluster.stop(host);
                }
            }
            Rollout::ReplaceQuarter => {
                for hosts in self.replaced_hosts().chunks(self.size.div_ceil(4).into()) {
                    for host in hosts {
                        cluster.start(NEW_HOSTS + host, &format!("second-{host}"));
                        cluster.stop(*host);
                    }
                    cluster.wait_until_ready();
                }
            }
            Rollout::StopAndStart => {
                let names: Vec<_> = (0..self.size).map(|host| cluster.stop(host)).collect();
                cluster.wait_until_ready();
                cluster.run_for(5 * SECOND);
                for host in self.hosts() {
                    cluster.start(self.next_host(host), &names[usize::from(host)]);
                    cluster.run_for(SECOND / 4 * u32::from(host % 3));
                }
            }
            Rollout::DoubleAndHalve => {
                for host in 0..self.size {
                    cluster.start(NEW_HOSTS + host, &format!("second-{host}"));
                }
                cluster.wait_until_ready();
                cluster.run_for(5 * SECOND);
                // Old and new members go, but not host 0.
                for host in 0..self.size {
                    cluster.stop(if host % 2 == 0 {
                        NEW_HOSTS + host
                    } else {
                        host
                    });
                }
            }
        }
    }

    fn is_true(self, warning: &str) -> bool {
        let fewest_candidates = match self.rollout {
            _ if self.restarts_the_only_seed() => 1,
            Rollout::StopAndStart => 1,
            Rollout::Restart => self.size - 1,
            Rollout::ReplaceQuarter => self.size - self.size.div_ceil(4),
            Rollout::ReplaceOne | Rollout::DoubleAndHalve => self.size,
        };
        warning.contains("too few active members") && self.quorum() > fewest_candidates.into()
    }

    fn violations(self) -> Vec<String> {
        let mut cluster = Cluster::new(self.size, self.seeds, self.quorum(), self.random_seed);
        if self.is_old() {
            cluster.age();
        }
        self.roll_out(&mut cluster);
        cluster.run_for(10 * SECOND);
        let mut violations = Vec::new();
        if cluster.expects_members() {
            violations.push("a saved peer would be missing".to_owned());
        }
        cluster.run_for(SETTLE);

        violations.extend(cluster.violations.iter().cloned());
        let warnings = cluster.warnings.iter();
        violations.extend(warnings.filter(|it| !self.is_true(it)).cloned());
        if !cluster.overlap.is_zero() && (self.has_quorum || !self.restarts_the_only_seed()) {
            violations.push(format!("two members led for {:?}", cluster.overlap));
        }
        if !cluster.is_converged() {
            violations.push("the views differ in the end".to_owned());
        }
        if !cluster.agrees_on_owners() {
            violations.push("the owners differ in the end".to_owned());
        }
        if cluster.missing_events() > 0 {
            violations.push(format!("{} events are lost", cluster.missing_events()));
        }
        if cluster.leaders() != usize::from(self.quorum() <= self.size.into()) {
            violations.push(format!("{} members lead in the end", cluster.leaders()));
        }
        violations
    }
}

/// Runs a rollout in every combination. `FOCA_SEEDS` repeats that with more random seeds.
fn check(rollout: Rollout) {
    let runs = std::env::var("FOCA_SEEDS").map_or(1, |runs| runs.parse().expect("a number"));
    let mut failures = Vec::new();
    for (size, runs) in [(3, 4 * runs), (20, runs)] {
        for seeds in [Seeds::Hosts(1), Seeds::Hosts(3), Seeds::Name] {
            for has_quorum in [false, true] {
                for random_seed in 0..runs {
                    let plan = Plan {
                        rollout,
                        size,
                        seeds,
                        has_quorum,
                        random_seed,
                    };
                    let violations = plan.violations().into_iter();
                    failures.extend(violations.map(|violation| format!("{plan:?}: {violation}")));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn rolling_restart_under_stable_names() {
    check(Rollout::Restart);
}

#[test]
fn replacement_of_one_member_at_a_time() {
    check(Rollout::ReplaceOne);
}

#[test]
fn replacement_of_a_quarter_at_once() {
    check(Rollout::ReplaceQuarter);
}

#[test]
fn stopping_and_starting_everything() {
    check(Rollout::StopAndStart);
}

#[test]
fn doubling_and_halving() {
    check(Rollout::DoubleAndHalve);
}
