//! Drills that disturb established leaders under load.

use std::time::Duration;

use foca_core::State;
use foca_sim_network::random::Dice;

use super::outage::{Outage, followers};
use super::progress::{expect_recovery, hands_over_within, staleness};
use crate::check::runtime::cluster::Cluster;
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::run::Run;
use crate::check::runtime::world::{draw, shuffled};
use crate::check::time_limits::{detects_within, heals_within};

const DRILLS_PER_RUN: usize = 2;

/// How often a busy leader changes its metadata per second, and for how many seconds.
const BUSY_RATE: u32 = 800;
const BUSY_SECONDS: u32 = 3;

/// The time within which a quorum that is reachable again has a leader, with probes at least every
/// second. It grows with a longer probe period.
const ELECTS_WITHIN: Duration = Duration::from_secs(10);

/// The time within which a published tag reaches the next candidate, likewise.
const SPREADS_WITHIN: Duration = Duration::from_secs(3);

/// A drill, which is given the leader of the main election.
type Drill = fn(&mut Run<'_>, u16);

const DRILLS: &[(&str, Drill)] = &[
    ("faults of followers", faults_of_followers),
    ("faults of followers", faults_of_followers),
    ("faults of followers", faults_of_followers),
    ("partition between elections", partition_between_elections),
    ("lost quorum", lost_quorum),
    ("restart of a former leader", restart_of_former_leader),
    ("busy leader", busy_leader),
    ("drain and undrain", drain),
    ("drain and undrain", drain),
];

pub(super) fn run(run: &mut Run<'_>, rng: &mut Dice) {
    for _ in 0..DRILLS_PER_RUN {
        let Some(leader) = expect_recovery(run) else {
            return;
        };
        let (name, drill) = draw(rng, DRILLS);
        run.cluster.note(format!("drill: {name}"));
        run.cluster.cover(name);
        run.cluster.rng = Dice::new(rng.below(u64::MAX));
        run.workload.jobs.incumbents.clear();
        drill(run, leader);
    }
    expect_recovery(run);
}

fn scaled(run: &Run<'_>, limit: Duration) -> Duration {
    limit * run.cluster.plan.config.probe_period.as_secs().max(1) as u32
}

/// Gives some members faults that overlap in time, and leaves the leader a majority.
fn faults_of_followers(run: &mut Run<'_>, leader: u16) {
    let cluster = &mut run.cluster;
    let others = (0..cluster.plan.nodes).filter(|host| *host != leader);
    let mut hosts = shuffled(&mut cluster.rng, others);
    hosts.truncate(1 + cluster.rng.below(hosts.len() as u64) as usize);
    let main = cluster.world.main();
    while main.count(&hosts) * 2 >= main.hosts.len() {
        hosts.pop();
    }
    let mut outage = Outage::default();
    for host in hosts {
        let lists = [
            &mut outage.restarted,
            &mut outage.paused,
            &mut outage.partitioned,
        ];
        lists[cluster.rng.below(3) as usize].push(host);
    }
    outage.run(run);
}

/// Cuts the members of one election off from the rest, like a failed link between two zones.
fn partition_between_elections(run: &mut Run<'_>, _: u16) {
    let cluster = &mut run.cluster;
    let elections = &cluster.world.elections;
    let election = cluster.rng.below(elections.len() as u64) as usize;
    let outage = Outage {
        partitioned: elections[election].hosts.clone(),
        ..Outage::default()
    };
    outage.run(run);
}

/// Fails the host of a follower, and pauses the other followers for a while. The remaining
/// quorum must have a leader soon after that, and the leader must not appear to restart.
fn lost_quorum(run: &mut Run<'_>, leader: u16) {
    let plan = run.cluster.plan;
    let mut paused = followers(&mut run.cluster, leader);
    let failed = paused.remove(0);
    run.workload.is_reliable = false;
    staleness(run).healthy.clear();
    run.cluster.note(format!("the host of {failed} fails"));
    run.faults
        .isolate(&mut run.cluster, failed.into(), vec![failed]);
    run.advance_until(detects_within(&plan.config, plan.nodes), |cluster| {
        let view = cluster.processes[&leader].node.view();
        let member = view.get(&cluster.addr(failed));
        member.is_none_or(|member| member.state != State::Alive)
    });
    let identity = run.cluster.processes[&leader].node.identity();
    run.cluster.note(format!("{paused:?} pause"));
    for host in &paused {
        run.cluster.pause((*host).into(), *host);
    }
    let mark = run.cluster.declared_down.len();
    let pause = run.random_outage();
    run.advance(pause);
    run.cluster.note("the pause ends".to_owned());
    for host in &paused {
        run.cluster.resume((*host).into());
    }
    let limit = scaled(run, ELECTS_WITHIN);
    // Members that were declared down have to find each other first.
    let downs = &run.cluster.declared_down[mark..];
    if downs
        .iter()
        .any(|(by, host)| *by != failed && *host != failed)
    {
        let heals = heals_within(&plan.config, plan.nodes);
        run.advance_until(heals, |cluster| {
            cluster.view_problem(Some(failed)).is_none()
        });
    }
    run.advance(run.tick);
    let has_leader = |cluster: &Cluster<'_>| cluster.leaders().iter().any(|host| *host != failed);
    if run.cluster.quorum() > 1 && !run.advance_until(limit, has_leader) {
        let seen = format!("no leader {limit:?} after the quorum has resumed");
        run.cluster.violate(Invariant::Progress, seen);
    }
    if run.cluster.processes[&leader].node.identity() != identity {
        let seen = format!("{leader} appears to restart, because {paused:?} paused");
        run.cluster.violate(Invariant::Handover, seen);
    }
    run.faults.heal(&mut run.cluster, failed.into());
}

/// Restarts the leader after its successor has taken over, perhaps with a slower clock.
fn restart_of_former_leader(run: &mut Run<'_>, leader: u16) {
    staleness(run).healthy.retain(|host| *host != leader);
    run.cluster.leave(leader);
    let limit = hands_over_within(run);
    let is_replaced = run.advance_until(limit, |cluster| {
        !cluster.processes.contains_key(&leader) && !cluster.leaders().is_empty()
    });
    let successors = run.cluster.leaders();
    run.cluster.crash(leader);
    run.cluster.start(leader);
    if !is_replaced {
        let seen = format!("no leader {limit:?} after {leader} has left");
        return run.cluster.violate(Invariant::Progress, seen);
    }
    if expect_recovery(run).is_some_and(|leader| successors != [leader]) {
        let seen = format!("the restart of {leader} unseats {successors:?}");
        run.cluster.violate(Invariant::Demotion, seen);
    }
}

fn busy_leader(run: &mut Run<'_>, leader: u16) {
    Outage::default().expect_tenure(run);
    for _ in 0..BUSY_RATE * BUSY_SECONDS {
        run.cluster.retag(leader, true);
        run.advance(Duration::from_secs(1) / BUSY_RATE);
    }
}

/// Withdraws the leader's candidacy for a while. Its successor must not wait for the rate limit.
/// Unless demoted, it is still the most senior, so it must take over again, and the workload checks
/// that its successor has stopped by then.
fn drain(run: &mut Run<'_>, leader: u16) {
    let limit = hands_over_within(run);
    // The leader of another election may have demoted it, which takes effect once it leads none.
    let elections = run.cluster.world.elections_of(leader);
    let may_be_demoted = elections
        .flat_map(|election| run.cluster.leaders_of(election))
        .any(|host| host != leader);
    run.cluster.retag(leader, false);
    if run.cluster.rng.below(4) > 0 {
        let gap = run.cluster.plan.config.handover_delay + scaled(run, SPREADS_WITHIN);
        let is_replaced =
            |cluster: &Cluster<'_>| cluster.leaders().iter().any(|host| *host != leader);
        if !run.advance_until(gap, is_replaced) {
            let seen = format!("no leader {gap:?} after {leader} was drained");
            run.cluster.violate(Invariant::Succession, seen);
        }
    }
    let drained_for = run.random_time(limit / 4);
    run.advance(drained_for);
    run.cluster.retag(leader, true);
    run.advance(run.tick);
    if !run.advance_until(limit, |cluster| cluster.leaders() == [leader]) && !may_be_demoted {
        let seen = format!(
            "{:?} lead {limit:?} after {leader} was undrained",
            run.cluster.leaders()
        );
        run.cluster.violate(Invariant::Seniority, seen);
    }
}
