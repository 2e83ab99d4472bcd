//! Scripted fault tests (drills) for graceful leaves.

use std::time::Duration;

use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::run::Run;

/// Time limit for an event sent just before a graceful leave to reach all members. It is long
/// enough for anti-entropy to deliver the event to members that gossip did not reach.
const DELIVERS_WITHIN: Duration = Duration::from_secs(60);

/// How long after a partition or pause a member may still flush events that its peers have evicted,
/// and so cannot acknowledge. `docs/METADATA.md` allows this false alarm.
const MERGES_WITHIN: Duration = Duration::from_secs(30);

/// Makes many members send an event and leave in quick succession, and checks that the remaining
/// members receive every event.
pub(super) fn wave(run: &mut Run<'_>) {
    let nodes = run.cluster.plan.nodes;
    let staying = 1 + run.cluster.rng.below(2) as u16 * (run.random_host() % (nodes - 1));
    let gap = [0, 1, 100][run.cluster.rng.below(3) as usize] * Duration::from_millis(1);
    run.workload.failed_leaves.clear();
    let is_merging = run.cluster.world.is_old && run.cluster.now() < run.healed_at + MERGES_WITHIN;
    let mut events = Vec::new();
    for host in staying..nodes {
        events.extend(run.workload.send_event(&mut run.cluster, host));
        run.cluster.leave(host);
        run.advance(gap);
    }
    let is_delivered = run.advance_until(DELIVERS_WITHIN, |cluster| {
        cluster.processes.len() == usize::from(staying)
            && cluster.processes.values().all(|process| {
                let received = &process.events_received;
                events.iter().all(|event| received.contains(event))
            })
    });
    let failed = &run.workload.failed_leaves;
    if !is_delivered || (!failed.is_empty() && !is_merging) {
        let seen = format!("all events delivered: {is_delivered}; failed leaves: {failed:?}");
        run.cluster.violate(Invariant::Flush, seen);
    }
}
