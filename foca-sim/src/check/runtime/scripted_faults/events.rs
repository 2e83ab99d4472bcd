//! Scripted fault tests (drills) for user events.

use std::time::Duration;

use foca_runtime::limits::EVENTS_MAX;

use crate::check::runtime::faults::DRILL;
use crate::check::runtime::history::{converge, expect_delivery};
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::plan::JOIN_TIMEOUT;
use crate::check::runtime::run::Run;
use crate::check::runtime::sent_events::EVICTS_WITHIN;
use crate::check::runtime::world::{draw, shuffled};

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
        !cluster.processes[&0].node.members().is_empty()
    });
    let mut events = Vec::new();
    for _ in 0..=run.cluster.rng.below(100) {
        let host = hosts[run.cluster.rng.below(2) as usize];
        events.extend(run.workload.send_event(&mut run.cluster, host));
    }
    let apart = run.random_time(Duration::from_secs(15));
    run.advance(apart);
    run.faults.heal(&mut run.cluster, DRILL);
    expect_delivery(run, &events, true);
}

/// Restarts a member while another is frozen with events that the cluster then evicts. The workload
/// checks that they are not replayed.
pub(super) fn frozen_relay(run: &mut Run<'_>) {
    run.workload.is_reliable = false;
    let mut hosts = shuffled(&mut run.cluster.rng, 0..run.cluster.plan.nodes);
    let count = 1 + run.cluster.rng.below(20) as usize;
    send(run, &hosts, count);
    let frozen = hosts.swap_remove(0);
    run.cluster.pause(DRILL, frozen);
    run.cluster.freeze_clock(frozen);
    send(run, &hosts, EVENTS_MAX + 1);
    run.advance(EVICTS_WITHIN);
    run.cluster.crash(hosts[0]);
    run.cluster.start(hosts[0]);
    run.advance(JOIN_TIMEOUT);
    send(run, &hosts, count);
    let outage = run.random_outage();
    run.advance(EVICTS_WITHIN + outage);
    run.cluster.resume(DRILL);
    converge(run);
}

/// Restarts members that have handled an event, while another is stalled with the gossip about it
/// in its socket. No later event shows the new processes that it is old.
pub(super) fn stalled_receiver(run: &mut Run<'_>) {
    run.workload.is_reliable = false;
    // The stalled member must have no earlier event, or request for one, in flight.
    run.advance(EVICTS_WITHIN);
    let mut hosts = shuffled(&mut run.cluster.rng, 0..run.cluster.plan.nodes);
    let stalled = hosts.swap_remove(0);
    run.cluster.pause(DRILL, stalled);
    // A paused virtual machine cannot tell from its timers that it was stalled.
    if run.cluster.rng.below(2) == 0 {
        run.cluster.freeze_clock(stalled);
    }

    // An event's age omits its time on the network, so the restarts wait for longer than that.
    let margin = run.cluster.plan.config.probe_period * 2;
    let delay = run.random_time(margin);
    run.advance(delay);
    let event = run.workload.send_event(&mut run.cluster, hosts[0]);
    let event = event.expect("an idle member accepts an event");
    run.advance(margin);

    // A member that keeps running knows the event's real age.
    hosts.truncate(hosts.len() - run.cluster.rng.below(2) as usize);
    for host in &hosts {
        run.cluster.crash(*host);
        run.cluster.start(*host);
    }
    let outage = run.random_outage();
    run.advance(outage);
    run.cluster.resume(DRILL);
    converge(run);
    run.advance(EVICTS_WITHIN);

    for host in hosts {
        if run.cluster.processes[&host]
            .events_received
            .contains(&event)
        {
            let seen = format!("{host} receives event {event} from before its start");
            run.cluster.violate(Invariant::EventReplay, seen);
        }
    }
}

/// Sends `count` events from random `hosts`.
fn send(run: &mut Run<'_>, hosts: &[u16], count: usize) {
    for _ in 0..count {
        let host = draw(&mut run.cluster.rng, hosts);
        let deadline = run.cluster.now() + EVICTS_WITHIN;
        while run.workload.send_event(&mut run.cluster, host).is_none() {
            assert!(run.cluster.now() < deadline, "{host} accepts no event");
            run.advance(run.tick);
        }
    }
    run.advance(run.tick);
}
