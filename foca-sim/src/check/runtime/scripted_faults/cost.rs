//! The drill that limits what one faulty member costs the healthy ones.

use crate::check::runtime::faults::DRILL;
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::process::host_of;
use crate::check::runtime::run::Run;
use crate::check::runtime::world::shuffled;

/// The most datagrams among the healthy members, as a multiple of those in an idle cluster.
const IDLE_TIMES_MAX: u64 = 8;

/// The length of each measurement, in probe periods.
const PERIODS: u32 = 30;

/// Pauses, crashes or cuts off a member, and compares the traffic among the others with idle.
pub(super) fn faulty_member(run: &mut Run<'_>) {
    let faulty = run.random_host();
    let idle = count_datagrams(run, faulty);
    run.workload.is_reliable = false;
    let cluster = &mut run.cluster;
    let mut peers = shuffled(&mut cluster.rng, 0..cluster.plan.nodes);
    peers.truncate(1 + cluster.rng.below(peers.len() as u64) as usize);
    let kind = cluster.rng.below(5);
    match kind {
        0 => cluster.pause(DRILL, faulty),
        1 => drop(cluster.crash(faulty)),
        _ => run.faults.cut(cluster, DRILL, move |from, to| {
            (kind != 2 && from == faulty && peers.contains(&to))
                || (kind != 3 && to == faulty && peers.contains(&from))
        }),
    }
    let datagrams = count_datagrams(run, faulty);
    let seen = format!("{datagrams} datagrams while {faulty} has fault {kind}, {idle} when idle");
    if datagrams > idle * IDLE_TIMES_MAX {
        run.cluster.violate(Invariant::Cost, seen);
    }
    run.cluster.resume(DRILL);
    run.faults.heal(&mut run.cluster, DRILL);
}

/// Runs for [`PERIODS`], and returns the number of datagrams among all hosts but `except`.
fn count_datagrams(run: &mut Run<'_>, except: u16) -> u64 {
    let total = |run: &Run<'_>| -> u64 {
        let cluster = &run.cluster;
        let senders = cluster.processes.values();
        senders
            .filter(|process| host_of(&process.addr) != except)
            .filter_map(|process| cluster.network.machine(&process.addr))
            .flat_map(|endpoint| &endpoint.sent)
            .filter_map(|(to, count)| (*to != except).then_some(count))
            .sum()
    };
    let before = total(run);
    run.advance(run.cluster.plan.config.probe_period * PERIODS);
    total(run) - before
}
