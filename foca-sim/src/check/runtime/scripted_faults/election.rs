//! Scripted fault tests (drills) for leader election.

use std::time::Duration;

use crate::check::Feature;
use crate::check::runtime::faults::DRILL;
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::run::Run;
use crate::check::runtime::world::{MAIN, shuffled};

const SECOND: Duration = Duration::from_secs(1);

/// A generous limit for the majority to elect a new leader.
const FAILOVER_WITHIN: Duration = Duration::from_secs(60);

/// Returns how long a leader may keep leading after a partition puts it on a side with only
/// `minority` members. `docs/ELECTIONS.md` specifies this limit.
fn minority_leads_within(minority: u16) -> Duration {
    SECOND * (2 * u32::from(minority) + 3)
}

fn leader(run: &Run<'_>) -> u16 {
    let leaders = run.cluster.leaders();
    *leaders.first().expect("a recovered cluster has a leader")
}

pub(super) fn step_down(run: &mut Run<'_>) {
    let leader = leader(run);
    run.cluster.call(leader, |process, _| process.step_down());
    if run.recover() && run.cluster.leaders() == [leader] {
        let seen = format!("{leader} leads again after it stepped down");
        run.cluster.violate(Invariant::Succession, seen);
    }
}

/// Simulates a process outside the cluster that writes once to the store that checks fencing
/// tokens. The writer uses its wall-clock time as its token, which may be decades ahead.
pub(super) fn stray_writer(run: &mut Run<'_>) {
    let token = run.cluster.clock_millis() + (1 << run.cluster.rng.below(41));
    let store = run.workload.jobs.stores.entry(MAIN).or_default();
    store.stray_write(token);
}

/// Pauses or isolates the leader, or drops its outgoing datagrams, until a peer takes over. Then
/// checks that the old leader does not lead again. During the test the old leader cannot reach the
/// store that checks fencing tokens, so it cannot learn from a rejected write that it must step
/// down.
pub(super) fn leader_outage(run: &mut Run<'_>) {
    let leader = leader(run);
    run.workload.is_reliable = false;
    run.workload.jobs.cut_off_from_store = Some(leader);
    let cluster = &mut run.cluster;
    match cluster.rng.below(3) {
        0 => cluster.pause(DRILL, leader),
        1 => run.faults.isolate(cluster, DRILL, vec![leader]),
        _ => run
            .faults
            .cut(cluster, DRILL, move |from, _| from == leader),
    }
    run.advance_until(FAILOVER_WITHIN, |cluster| {
        let mut others = cluster
            .processes
            .iter()
            .filter(|(host, _)| **host != leader);
        others.any(|(_, process)| process.jobs.get(&MAIN).is_some_and(|job| job.has_written))
    });
    let longer = run.random_time(20 * SECOND);
    run.advance(longer);
    run.cluster.resume(DRILL);
    run.faults.heal(&mut run.cluster, DRILL);
    run.advance_until(FAILOVER_WITHIN, |cluster| cluster.view_mismatch().is_none());
    run.advance(10 * SECOND);
    run.workload.jobs.cut_off_from_store = None;
    if run.cluster.leaders().contains(&leader) {
        let seen = format!("{leader} leads again after it was declared down");
        run.cluster.violate(Invariant::Demotion, seen);
    }
}

/// Partitions the leader into a minority. If the election requires a quorum, checks that the leader
/// steps down in time.
pub(super) fn leader_in_minority(run: &mut Run<'_>) {
    // Earlier probe failures stretch the probe period for a while.
    run.advance(40 * SECOND);

    let leader = leader(run);
    let cluster = &mut run.cluster;
    let nodes = cluster.plan.nodes;
    let mut minority = shuffled(&mut cluster.rng, 0..nodes);
    minority.sort_by_key(|host| *host != leader);
    minority.truncate(1 + cluster.rng.below(u64::from((nodes - 1) / 2)) as usize);
    let main = cluster.world.main();
    while main.count(&minority) * 2 >= main.hosts.len() {
        minority.pop();
    }

    let size = minority.len() as u16;
    run.workload.is_reliable = false;
    run.faults
        .isolate(&mut run.cluster, DRILL, minority.clone());

    if run.cluster.quorum() > 1 {
        let started = run.cluster.now();
        let limit = minority_leads_within(size);
        let has_leader = |leaders: Vec<u16>| leaders.iter().any(|host| minority.contains(host));
        // A leader whose write was rejected stops leading for the handover delay, so a short time
        // without a leader does not prove that it has stepped down.
        let mut led_for = Duration::ZERO;
        while led_for <= limit && run.cluster.now() < started + led_for + 10 * SECOND {
            run.advance(run.tick);
            if has_leader(run.cluster.leaders()) {
                led_for = run.cluster.now().duration_since(started);
            }
        }
        run.minority_led_for = run.minority_led_for.max(Some(led_for));
        if led_for > limit {
            let seen = format!("{minority:?} of {nodes} have a leader after {limit:?}");
            run.cluster.violate(Invariant::Quorum, seen);
        }
    } else {
        run.advance(40 * SECOND);
    }

    run.faults.heal(&mut run.cluster, DRILL);
}

/// Restarts all processes, and may let the applications wait a long time before they first ask who
/// the leader is. Checks that there is exactly one leader at that moment, and that with correct
/// clocks the oldest candidate leads.
pub(super) fn cold_start(run: &mut Run<'_>) {
    let nodes = run.cluster.plan.nodes;
    for host in 0..nodes {
        run.cluster.crash(host);
    }
    run.workload.jobs.is_suspended = run.cluster.rng.below(2) == 0;
    for host in 0..nodes {
        // Generations count milliseconds.
        let gap = SECOND / 1_000 + run.random_time(SECOND / 5);
        run.advance(gap);
        run.cluster.start(host);
    }
    run.advance(20 * SECOND);
    run.workload.jobs.is_suspended = false;
    run.advance(run.tick);
    let leaders = run.cluster.leaders();
    let oldest = run.cluster.candidates(MAIN)[0];
    let seen = format!("{leaders:?} run the first job, and {oldest} is the oldest");
    if leaders.len() != 1 {
        run.cluster.violate(Invariant::FirstJob, seen);
    } else if leaders != [oldest] && !run.cluster.plan.has(Feature::Jumps) {
        run.cluster.violate(Invariant::Seniority, seen);
    }
}
