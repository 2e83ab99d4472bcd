//! Faults of several members that overlap in time, and the leaders that must outlast them.

use std::time::Duration;

use super::progress::staleness;
use crate::check::runtime::cluster::Cluster;
use crate::check::runtime::run::Run;
use crate::check::runtime::world::Electorate;

/// The index of the partition. That of a pause is its host.
const PARTITION: usize = usize::MAX;

#[derive(Debug, Default)]
pub(super) struct Outage {
    /// These crash, and start again at the same or a new address.
    pub(super) restarted: Vec<u16>,
    pub(super) paused: Vec<u16>,
    /// These reach only each other.
    pub(super) partitioned: Vec<u16>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Crash(u16),
    Start(u16),
    Pause(u16),
    Resume(u16),
    Partition,
    Heal,
}

impl Outage {
    /// Starts and ends each fault at a random time.
    pub(super) fn run(&self, run: &mut Run<'_>) {
        self.expect_tenure(run);
        let affected = [&self.restarted[..], &self.paused, &self.partitioned].concat();
        staleness(run)
            .healthy
            .retain(|host| !affected.contains(host));
        run.workload.is_reliable &= affected.len() == self.restarted.len();

        let restarts = self.restarted.iter();
        let pauses = self.paused.iter();
        let faults = restarts
            .map(|host| (Step::Crash(*host), Step::Start(*host)))
            .chain(pauses.map(|host| (Step::Pause(*host), Step::Resume(*host))))
            .chain((!self.partitioned.is_empty()).then_some((Step::Partition, Step::Heal)));
        let mut steps: Vec<(Duration, Step)> = Vec::new();
        for (start, end) in faults {
            let at = run.random_time(run.cluster.plan.config.probe_period * 5);
            steps.extend([(at, start), (at + run.random_outage(), end)]);
        }
        if steps.len() > 2 {
            run.cluster.cover("overlapping-drill-faults");
        }
        steps.sort_by_key(|(at, _)| *at);

        let started = run.cluster.now();
        for (at, step) in steps {
            run.advance_to(started + at);
            let cluster = &mut run.cluster;
            cluster.note(format!("{step:?}"));
            match step {
                Step::Crash(host) => drop(cluster.crash(host)),
                Step::Start(host) => {
                    *cluster.moves.entry(host).or_default() += cluster.rng.below(2) as u8;
                    cluster.start(host);
                }
                Step::Pause(host) => cluster.pause(host.into(), host),
                Step::Resume(host) => cluster.resume(host.into()),
                Step::Partition => run
                    .faults
                    .isolate(cluster, PARTITION, self.partitioned.clone()),
                Step::Heal => self.heal(run),
            }
        }
    }

    fn heal(&self, run: &mut Run<'_>) {
        let (cluster, jobs) = (&mut run.cluster, &mut run.workload.jobs);
        run.faults.heal(cluster, PARTITION);
        cluster.declared_down.clear();
        for (&index, &leader) in &jobs.incumbents {
            let mut side = self.healthy_side(cluster, leader);
            side.retain(|host| cluster.world.elections[index].hosts.contains(host));
            jobs.sides.insert(index, side);
        }
    }

    /// Makes the workload check each leader that the manual promises not to interrupt.
    pub(super) fn expect_tenure(&self, run: &mut Run<'_>) {
        let cluster = &run.cluster;
        let elections = cluster.world.elections.iter().enumerate();
        let incumbents = elections.filter_map(|(index, election)| {
            let leader = *cluster.leaders_of(index).first()?;
            self.spares(cluster, election, leader)
                .then_some((index, leader))
        });
        run.workload.jobs.incumbents = incumbents.collect();
        let incumbents = &run.workload.jobs.incumbents;
        run.cluster.note(format!("{self:?} spares {incumbents:?}"));
    }

    /// Returns the hosts that run throughout, and stay connected to `leader`.
    fn healthy_side(&self, cluster: &Cluster<'_>, leader: u16) -> Vec<u16> {
        let side = |host: &u16| self.partitioned.contains(host);
        let mut near: Vec<_> = (0..cluster.plan.nodes)
            .filter(|n| side(n) == side(&leader))
            .collect();
        near.retain(|host| !self.restarted.contains(host) && !self.paused.contains(host));
        near
    }

    fn spares(&self, cluster: &Cluster<'_>, election: &Electorate, leader: u16) -> bool {
        let mut near = self.healthy_side(cluster, leader);
        let needed = if election.has_majority_quorum() {
            // An earlier drill may have restarted a member without its candidacy.
            near.retain(|host| {
                cluster
                    .processes
                    .get(host)
                    .is_some_and(|it| it.is_candidate)
            });
            election.quorum
        } else if self.partitioned.is_empty() {
            election.hosts.len()
        } else {
            // After healing, the other side's gossip can get it declared down, and so demoted.
            return false;
        };
        near.contains(&leader) && election.count(&near) >= needed
    }
}

#[cfg(test)]
mod tests {
    use foca_core::{Config, State};
    use foca_sim_network::Link;

    use super::*;
    use crate::check::runtime::invariant::Invariant;
    use crate::check::runtime::world::World;
    use crate::check::runtime::{liveness, plan, run};
    use crate::check::{Plan, Selection};

    /// Cuts both candidates of an election off from a third member, and then lets gossip tell the
    /// leader that the other is down.
    fn mislead_leader<const IS_HEALED: bool>(run: &mut Run<'_>) {
        run.workload.is_reliable = false;
        run.workload.is_busy = false;
        run.workload.changes_roles = false;
        run.cluster.set_link(&Link::default());
        (0..3).for_each(|host| run.cluster.start(host));
        run.advance(Duration::from_secs(20));
        let leader = run.cluster.leaders()[0];

        let outage = Outage {
            partitioned: vec![0, 1],
            ..Outage::default()
        };
        outage.expect_tenure(run);
        run.faults
            .isolate(&mut run.cluster, PARTITION, outage.partitioned.clone());
        if IS_HEALED {
            outage.heal(run);
        }

        let follower = run.cluster.processes[&(1 - leader)].node.identity();
        run.cluster.call(leader, |_, node| {
            let mut member = node.member(follower.socket_addr()).unwrap();
            member.state = State::Down;
            node.merge([member]).unwrap();
        });
        // The follower refutes that before the next tick.
        run.workload.tick(&mut run.cluster);
        run.advance(Duration::from_secs(1));
        assert!(run.cluster.leaders().is_empty());
    }

    #[test]
    fn stale_gossip_after_a_partition_may_interrupt_a_leader() {
        let selection = Selection {
            nodes: Some(3),
            ..Selection::default()
        };
        let plan = liveness::plan(0, 3, &selection, Some(Config::lan()));
        let world = |plan: &Plan| {
            let mut world = World::draw(plan, false);
            world.elections = vec![Electorate {
                hosts: vec![0, 1],
                quorum: 2,
            }];
            world.devices = 0;
            world
        };

        let healed = run::check(&plan, world, mislead_leader::<true>).violations;
        assert!(healed.is_empty(), "{healed:?}");
        let lasting = run::check(&plan, world, mislead_leader::<false>).violations;
        let first = lasting.first().map(|violation| violation.invariant);
        assert_eq!(first, Some(Invariant::Tenure), "{lasting:?}");
    }

    #[test]
    fn member_that_is_no_candidate_does_not_count_towards_the_quorum() {
        let plan = plan(0, 3, &Selection::default());
        let mut cluster = Cluster::new(&plan, World::draw(&plan, false));
        let election = Electorate {
            hosts: vec![0, 1, 2],
            quorum: 2,
        };
        let mut outage = Outage::default();
        outage.paused.push(2);
        cluster.start_with(0, Vec::new(), true);
        cluster.start_with(1, Vec::new(), false);
        assert!(!outage.spares(&cluster, &election, 0));
        cluster.retag(1, true);
        assert!(outage.spares(&cluster, &election, 0));
    }

    #[test]
    fn only_a_majority_quorum_must_outlast_a_partition() {
        let plan = plan(0, 3, &Selection::default());
        let mut cluster = Cluster::new(&plan, World::draw(&plan, false));
        (0..3).for_each(|host| cluster.start(host));
        let spares = |outage: &Outage| {
            let hosts = || vec![0, 1];
            let elections = [1, 2].map(|quorum| Electorate {
                hosts: hosts(),
                quorum,
            });
            elections.map(|election| outage.spares(&cluster, &election, 0))
        };
        let mut outage = Outage::default();
        outage.paused.push(2);
        assert_eq!(spares(&outage), [true, true]);
        outage.partitioned.push(2);
        assert_eq!(spares(&outage), [false, true]);
    }
}
