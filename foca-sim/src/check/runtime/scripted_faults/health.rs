//! Scripted fault tests (drills) for local failures: pauses and send errors.

use std::io::ErrorKind;
use std::time::Duration;

use foca_runtime::Liveness;

use crate::check::heals_within;
use crate::check::runtime::faults::DRILL;
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::run::Run;

const SECOND: Duration = Duration::from_secs(1);

/// Pauses one member and isolates another, and checks that only the paused one fails its liveness
/// check.
pub(super) fn stall(run: &mut Run<'_>) {
    let stalled = run.random_host();
    let isolated = (stalled + 1) % run.cluster.plan.nodes;
    run.workload.is_reliable = false;
    let cluster = &mut run.cluster;
    cluster.pause(DRILL, stalled);
    run.faults.isolate(cluster, DRILL, vec![isolated]);
    let longer = run.random_time(10 * SECOND);
    run.advance(15 * SECOND + longer);
    for (host, expected) in [(stalled, false), (isolated, true)] {
        if run
            .cluster
            .call(host, |_, node| node.liveness() == Liveness::Live)
            != Some(expected)
        {
            let seen = format!("{host} is live: {}", !expected);
            run.cluster.violate(Invariant::Liveness, seen);
        }
    }
    run.cluster.resume(DRILL);
    run.faults.heal(&mut run.cluster, DRILL);
}

/// Pauses a member for up to a probe period beyond the pause tolerance, and checks that no member
/// is declared down.
pub(super) fn tolerated_pause(run: &mut Run<'_>) {
    let host = run.random_host();
    let pause = run.random_time(run.cluster.pause_tolerance + run.cluster.plan.config.probe_period);
    let mark = run.cluster.declared_down.len();
    run.workload.is_reliable = false;
    run.cluster.pause(DRILL, host);
    run.advance(pause);
    run.cluster.resume(DRILL);
    run.advance(run.cluster.pause_tolerance + 10 * SECOND);
    if let Some((observer, failed)) = run.cluster.declared_down.get(mark) {
        let seen = format!("{observer} declares {failed} down after {host} paused for {pause:?}");
        run.cluster.violate(Invariant::Pause, seen);
    }
}

/// Fails every send of one member, as with `ENOBUFS`, and checks that it still detects the crash of
/// all its peers.
pub(super) fn send_errors(run: &mut Run<'_>) {
    let nodes = run.cluster.plan.nodes;
    let host = run.random_host();
    let addr = run.cluster.addr(host);
    let fail_sends = |run: &mut Run<'_>, error| {
        let network = &mut run.cluster.network;
        network.with(&addr, |endpoint, _| endpoint.driver.fail_sends(error));
    };
    run.workload.is_reliable = false;
    fail_sends(run, Some(ErrorKind::OutOfMemory));
    for other in (0..nodes).filter(|other| *other != host) {
        run.cluster.crash(other);
    }
    // The limit is generous, because an isolated member probes slowly and waits up to four times as
    // long for a peer that has recovered before.
    let size = run.cluster.world.size();
    let limit = heals_within(&run.cluster.plan.config, size) + 10 * SECOND * u32::from(size);
    let is_alone = run.advance_until(limit, |cluster| {
        cluster.processes[&host].node.members().is_empty()
    });
    if !is_alone {
        let seen = format!("{host} lists crashed members after {limit:?}");
        run.cluster.violate(Invariant::SendErrors, seen);
    }
    fail_sends(run, None);
}
