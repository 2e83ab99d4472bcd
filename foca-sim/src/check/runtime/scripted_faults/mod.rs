//! Scripted fault tests (drills), each of which injects a single fault into a cluster that has
//! recovered from the random faults.

mod cost;
mod election;
mod events;
mod health;
mod join;
mod leave;
mod roster;

use foca_sim_network::random::Dice;

use super::cluster::Cluster;
use super::history;
use super::run::Run;
use super::world::draw;

const DRILLS_PER_RUN: usize = 3;

type Drill = fn(&mut Run<'_>);

const DRILLS: [(&str, Drill); 19] = [
    ("step down", election::step_down),
    ("stray writer", election::stray_writer),
    ("outage of the leader", election::leader_outage),
    ("leader in the minority", election::leader_in_minority),
    ("cold start", election::cold_start),
    ("two newcomers", join::two_newcomers),
    ("slow join", join::slow_join),
    ("seed alias", join::seed_alias),
    ("small MTU", join::small_mtu),
    ("stalled receiver", events::stalled_receiver),
    ("stall", health::stall),
    ("tolerated pause", health::tolerated_pause),
    ("send errors", health::send_errors),
    ("wave of leaves", leave::wave),
    ("address reuse", roster::address_reuse),
    ("forget", roster::forget),
    ("restart", roster::restart),
    ("cost of a fault", cost::faulty_member),
    ("cost of a fault", cost::faulty_member),
];

/// Runs the random faults, the recovery and the drills. The last two rely on a leader, which
/// overlapping elections do not guarantee.
pub(super) fn execute(run: &mut Run<'_>) {
    let plan = run.cluster.plan;
    history::live(run);
    run.inject_faults();
    run.workload.is_busy = false;
    if run.cluster.world.overlaps() || !run.recover() {
        return;
    }

    // Drills start from a network without delayed datagrams.
    if plan.link.reordered_per_million > 0 {
        run.advance_to(run.calm_at() + plan.link.reordered_by);
        if !run.recover() {
            return;
        }
    }
    // Any restarts still pending are for processes that another fault already restarted.
    run.cluster.restarts_pending.clear();

    // Use a separate RNG, so that a shrunk plan runs the same drills.
    let mut rng = Dice::new(plan.seed).aside(u64::MAX);
    let is_old = run.cluster.world.is_old;
    for number in 0..DRILLS_PER_RUN {
        if restore_cluster(&mut run.cluster) && !run.recover() {
            return;
        }

        let (name, drill) = match number {
            0 if is_old => ("restart apart", events::restart_apart as Drill),
            1 if is_old && plan.seed % 2 == 1 => ("frozen relay", events::frozen_relay as Drill),
            _ => draw(&mut rng, &DRILLS),
        };
        run.cluster.note(format!("drill: {name}"));
        run.cluster.cover(name);
        run.cluster.rng = Dice::new(rng.below(u64::MAX));
        drill(run);
        if !run.recover() {
            return;
        }
    }
}

/// Restores the planned set of hosts and undrains all of them. Returns whether anything had to
/// change.
fn restore_cluster(cluster: &mut Cluster<'_>) -> bool {
    let nodes = cluster.plan.nodes;
    let was_complete = cluster.processes.keys().copied().eq(0..nodes)
        && cluster
            .processes
            .values()
            .all(|process| process.is_candidate);
    for host in nodes..nodes + join::SPARE_HOSTS {
        cluster.leave(host);
    }
    for host in 0..nodes {
        if !cluster.processes.contains_key(&host) {
            cluster.start(host);
        }
        if !cluster.processes[&host].is_candidate {
            cluster.retag(host, true);
        }
    }
    !was_complete
}
