//! The choice of a healthy majority, and permanent faults for the other members.

use foca_sim_network::random::Dice;

use crate::check::Feature;
use crate::check::fault::SEEDS;
use crate::check::runtime::run::Run;
use crate::check::runtime::world::shuffled;

/// Starts a permanent fault for each member outside a random majority, and returns that majority.
/// A fault's index is its host.
pub(super) fn start(run: &mut Run<'_>, rng: &mut Dice) -> Vec<u16> {
    let nodes = run.cluster.plan.nodes;
    start_all(run);
    // The healthy members find each other only through a seed whose address they all know.
    let seed = rng.below(SEEDS.into()) as u16;
    let mut others = others_than(rng, nodes, seed);
    // A faulty leader is the most interesting case.
    let leaders = run.cluster.leaders();
    if rng.below(2) == 0 {
        others.sort_by_key(|host| !leaders.contains(host));
    }
    let faulty = 1 + rng.below(u64::from((nodes - 1) / 2)) as usize;
    let mut healthy = others.split_off(faulty);
    healthy.push(seed);
    for host in &healthy[..usize::from(nodes) / 2 + 1] {
        run.cluster.retag(*host, true);
    }
    healthy.sort_unstable();
    run.cluster.note(format!("{healthy:?} stay healthy"));
    for host in others {
        start_fault(run, rng, host);
    }
    healthy
}

fn start_fault(run: &mut Run<'_>, rng: &mut Dice, host: u16) {
    let cluster = &mut run.cluster;
    let plan = cluster.plan;
    let kind = rng.below(8);
    let mut some_peers = || {
        let mut peers = others_than(rng, plan.nodes, host);
        peers.truncate(1 + rng.below(peers.len() as u64) as usize);
        peers.sort_unstable();
        peers
    };

    let (to, from) = match (kind, some_peers(), some_peers()) {
        (0, ..) if plan.has(Feature::Pauses) => {
            cluster.pause(host.into(), host);
            return cluster.note(format!("{host} is paused"));
        }
        (kind, ..) if kind < 2 || !plan.has(Feature::Cuts) => {
            if plan.has(Feature::Crashes) {
                cluster.crash(host);
            }
            return;
        }
        (2, to, _) => (to, Vec::new()),
        (3, _, from) => (Vec::new(), from),
        (4, to, from) => (to, from),
        (_, peers, _) => (peers.clone(), peers),
    };

    cluster.note(format!(
        "{host} cannot send to {to:?} or receive from {from:?}"
    ));
    run.faults.cut(cluster, host.into(), move |a, b| {
        (a == host && to.contains(&b)) || (b == host && from.contains(&a))
    });
}

/// Ends the permanent faults, and makes all members candidates.
pub(super) fn end(run: &mut Run<'_>) {
    run.cluster.note("the permanent faults end".to_owned());
    start_all(run);
    let cluster = &mut run.cluster;
    for host in 0..cluster.plan.nodes {
        cluster.resume(host.into());
        run.faults.heal(cluster, host.into());
        cluster.retag(host, true);
    }
}

/// Waits for graceful leaves to complete, and then starts a process on every host without one.
fn start_all(run: &mut Run<'_>) {
    while run
        .cluster
        .processes
        .values()
        .any(|process| process.leaving.is_some())
    {
        run.advance(run.tick);
    }
    for host in 0..run.cluster.plan.nodes {
        if !run.cluster.processes.contains_key(&host) {
            run.cluster.start(host);
        }
    }
}

/// Returns all hosts but `except`, in random order.
fn others_than(rng: &mut Dice, nodes: u16, except: u16) -> Vec<u16> {
    shuffled(rng, (0..nodes).filter(|host| *host != except))
}
