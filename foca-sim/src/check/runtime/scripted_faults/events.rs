//! Scripted fault tests (drills) for user events.

use std::time::Duration;

use crate::check::runtime::faults::DRILL;
use crate::check::runtime::history::expect_delivery;
use crate::check::runtime::run::Run;
use crate::check::runtime::workload::JOIN_TIMEOUT;

/// Restarts two seeds, which send events before the running members have found them.
pub(super) fn restart_apart(run: &mut Run<'_>) {
    let hosts = [0, 1];
    run.workload.is_reliable = false;
    for host in hosts {
        run.cluster.crash(host);
    }
    let outage = run.random_outage();
    run.advance(outage);
    run.faults.isolate(&mut run.cluster, DRILL, hosts.to_vec());
    for host in hosts {
        run.cluster.start(host);
    }
    run.advance_until(JOIN_TIMEOUT, |cluster| {
        cluster.processes[&0].node.members_count() > 0
    });
    let mut events = Vec::new();
    for _ in 0..=run.cluster.rng.below(100) {
        let host = hosts[run.cluster.rng.below(2) as usize];
        events.extend(run.workload.send_event(&mut run.cluster, host));
    }
    let apart = run.random_time(Duration::from_secs(15));
    run.advance(apart);
    run.faults.heal(&mut run.cluster, DRILL);
    expect_delivery(run, &events);
}
