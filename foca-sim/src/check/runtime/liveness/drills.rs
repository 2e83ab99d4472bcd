//! Drills that disturb an established leader under load.

use std::time::Duration;

use foca_sim_network::random::Dice;

use super::draw;
use super::permanent_faults::shuffled;
use super::progress::{expect_recovery, hands_over_within, staleness};
use crate::check::process_faults::ProcessFault;
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::run::Run;

const DRILLS_PER_RUN: usize = 2;

/// The index of a drill's fault. All other faults have ended.
const FAULT: usize = 0;

/// Probe periods by which an outage may outlast the pause tolerance.
const OUTAGE_PERIODS_MAX: u32 = 25;

/// How often a busy leader changes its metadata per second, and for how many seconds.
const BUSY_RATE: u32 = 800;
const BUSY_SECONDS: u32 = 3;

/// A drill, which is given the leader.
type Drill = fn(&mut Run<'_>, u16);

const DRILLS: &[(&str, Drill)] = &[
    ("restart of a follower", restart),
    ("move of a follower", relocate),
    ("partition of followers", partition),
    ("pause of a follower", pause),
    ("busy leader", busy_leader),
    ("drain and undrain", drain),
];

pub(super) fn run(run: &mut Run<'_>, rng: &mut Dice) {
    for _ in 0..DRILLS_PER_RUN {
        let Some(leader) = expect_recovery(run) else {
            return;
        };
        let (name, drill) = draw(rng, DRILLS);
        run.cluster.note(format!("drill: {name}"));
        run.cluster.rng = Dice::new(rng.below(u64::MAX));
        run.workload.incumbent = Some(leader).filter(|_| run.cluster.quorum() > 1);
        drill(run, leader);
    }
    expect_recovery(run);
}

/// Returns a random minority of the followers, and exempts it from the staleness check.
fn choose_followers(run: &mut Run<'_>, leader: u16, most: u16) -> Vec<u16> {
    let cluster = &mut run.cluster;
    let mut followers = shuffled(&mut cluster.rng, cluster.plan.nodes, leader);
    followers.truncate(1 + cluster.rng.below(most.into()) as usize);
    cluster.note(format!("{followers:?} are affected"));
    staleness(run)
        .healthy
        .retain(|host| !followers.contains(host));
    followers
}

fn wait_for_outage(run: &mut Run<'_>) {
    let cluster = &mut run.cluster;
    let most = cluster.plan.config.probe_period * OUTAGE_PERIODS_MAX;
    let most = most + cluster.pause_tolerance * cluster.rng.below(2) as u32;
    let outage = run.random_time(most);
    run.advance(outage);
    run.cluster.note("the outage ends".to_owned());
}

fn restart(run: &mut Run<'_>, leader: u16) {
    restart_follower(run, leader, 0);
}

fn relocate(run: &mut Run<'_>, leader: u16) {
    restart_follower(run, leader, 1);
}

fn restart_follower(run: &mut Run<'_>, leader: u16, moves: u8) {
    let host = choose_followers(run, leader, 1)[0];
    run.cluster.crash(host);
    wait_for_outage(run);
    *run.cluster.moves.entry(host).or_default() += moves;
    run.cluster.start(host);
}

fn partition(run: &mut Run<'_>, leader: u16) {
    let minority = choose_followers(run, leader, (run.cluster.plan.nodes - 1) / 2);
    run.workload.is_reliable = false;
    run.faults.isolate(&mut run.cluster, FAULT, minority);
    wait_for_outage(run);
    run.faults.heal(&mut run.cluster, FAULT);
}

fn pause(run: &mut Run<'_>, leader: u16) {
    let host = choose_followers(run, leader, 1)[0];
    run.workload.is_reliable = false;
    let cluster = &mut run.cluster;
    let addr = cluster.addr(host);
    cluster
        .process_faults
        .start(&mut cluster.network, FAULT, addr, ProcessFault::Paused);
    wait_for_outage(run);
    run.cluster
        .process_faults
        .end(&mut run.cluster.network, FAULT);
}

fn busy_leader(run: &mut Run<'_>, leader: u16) {
    run.workload.incumbent = Some(leader);
    for _ in 0..BUSY_RATE * BUSY_SECONDS {
        run.cluster.retag(leader, true);
        run.advance(Duration::from_secs(1) / BUSY_RATE);
    }
}

/// Withdraws the leader's candidacy for a while. It is still the oldest member, so it must take
/// over again, and the workload checks that its successor has stopped by then.
fn drain(run: &mut Run<'_>, leader: u16) {
    let limit = hands_over_within(run);
    run.workload.incumbent = None;
    run.cluster.retag(leader, false);
    let drained_for = run.random_time(limit / 2);
    run.advance(drained_for);
    run.cluster.retag(leader, true);
    run.advance(run.tick);
    if !run.advance_until(limit, |cluster| cluster.leaders() == [leader]) {
        let seen = format!(
            "{:?} lead {limit:?} after {leader} was undrained",
            run.cluster.leaders()
        );
        run.cluster.violate(Invariant::Seniority, seen);
    }
}
