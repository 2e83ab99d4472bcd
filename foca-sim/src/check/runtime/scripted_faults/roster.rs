//! Scripted fault tests (drills) for the roster (the list of active and departed members) and the
//! consistent hash ring.

use std::sync::Arc;
use std::time::Duration;

use foca_runtime::{MemberView, NodeId, State};

use crate::check::runtime::cluster::Cluster;
use crate::check::runtime::faults::DRILL;
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::run::Run;

const SECOND: Duration = Duration::from_secs(1);

/// Time limit for a connected member to detect a crash.
const DETECTS_WITHIN: Duration = Duration::from_secs(60);

/// Number of keys whose owners in the hash ring are compared before and after a restart.
const KEYS: u8 = 24;

fn entry(cluster: &Cluster<'_>, host: u16, id: NodeId) -> Option<Arc<MemberView>> {
    let mut roster = cluster.processes[&host].node.view().roster();
    roster.find(|member| member.id == id && !member.is_pending())
}

/// Crashes a member and starts one with a different name at the same address. Checks that the
/// crashed member is still listed among the departed members.
pub(super) fn address_reuse(run: &mut Run<'_>) {
    let host = run.random_host();
    let me = run.cluster.processes[&host].node.view().me().cloned();
    let Some(me) = me else { return };
    run.cluster.crash(host);
    let pause = run.random_time(15 * SECOND);
    run.advance(pause);
    run.cluster.next_name = Some(format!("tenant-{}", run.cluster.process_states.len()));
    run.cluster.start(host);
    run.advance_until(DETECTS_WITHIN, |cluster| cluster.view_mismatch().is_none());
    let cluster = &run.cluster;
    let wrong = cluster.processes.keys().find(|other| {
        **other != host
            && entry(cluster, **other, me.id)
                .is_none_or(|listed| listed.state != State::Down || listed.tags() != me.tags())
    });
    if let Some(wrong) = wrong {
        let seen = format!(
            "{wrong} does not list {} as failed, with its tags",
            me.name()
        );
        run.cluster.violate(Invariant::Retention, seen);
    }
}

/// Tells the cluster to forget a crashed member while another member is isolated, and checks that
/// the crashed member eventually disappears from every member list.
pub(super) fn forget(run: &mut Run<'_>) {
    let first = run.random_host();
    let [crashed, isolated, operator] =
        [0, 1, 2].map(|offset| (first + offset) % run.cluster.plan.nodes);
    let id = run.cluster.processes[&crashed].node.identity();
    run.workload.is_reliable = false;
    run.faults.isolate(&mut run.cluster, DRILL, vec![isolated]);
    run.cluster.crash(crashed);
    run.advance_until(DETECTS_WITHIN, |cluster| {
        entry(cluster, operator, id).is_none_or(|member| member.state == State::Down)
    });
    let is_sent = entry(&run.cluster, operator, id)
        .is_some_and(|member| run.workload.send_forget(&mut run.cluster, operator, member));
    let outage = run.random_time(10 * SECOND);
    run.advance(outage);
    run.faults.heal(&mut run.cluster, DRILL);
    let lister = |cluster: &Cluster<'_>| {
        let mut hosts = cluster.processes.keys().copied();
        hosts.find(|host| entry(cluster, *host, id).is_some())
    };
    // The isolated member may revive the crashed one for a moment.
    run.advance(DETECTS_WITHIN / 2);
    if is_sent && !run.advance_until(3 * DETECTS_WITHIN, |cluster| lister(cluster).is_none()) {
        let seen = format!("{:?} still lists {id}", lister(&run.cluster));
        run.cluster.violate(Invariant::Forget, seen);
    }
}

/// Restarts a member at the same or a new address, and checks that no key in the hash ring changes
/// owner.
pub(super) fn restart(run: &mut Run<'_>) {
    const STEP: Duration = Duration::from_millis(5);
    let host = run.random_host();
    let observer = (host + 1) % run.cluster.plan.nodes;
    let node = run.cluster.processes[&observer].node.clone();
    let owners = || {
        let ring = node.view().ring(|_| true);
        let owner = |key| {
            ring.owners([key], 1)
                .first()
                .map(|owner| owner.name().to_owned())
        };
        (0..KEYS).map(owner).collect::<Vec<_>>()
    };

    let restarted = run.cluster.processes[&host]
        .node
        .view()
        .me()
        .map(|me| me.name().to_owned());
    let before = owners();

    run.cluster.crash(host);
    let pause = run.random_time(15 * SECOND);
    run.advance(pause);
    *run.cluster.moves.entry(host).or_default() += run.cluster.rng.below(2) as u8;
    run.cluster.next_name.clone_from(&restarted);
    run.cluster.start(host);

    for _ in 0..400 {
        run.advance(STEP);
        // The keys of a departed member have no owner.
        let mut keys = before.iter().zip(owners());
        let moved =
            keys.find(|(before, now)| *before != now && (now.is_some() || **before != restarted));
        if let Some((before, now)) = moved {
            return run.cluster.violate(
                Invariant::Ring,
                format!("{observer} moves a key from {before:?} to {now:?}"),
            );
        }
    }
}
