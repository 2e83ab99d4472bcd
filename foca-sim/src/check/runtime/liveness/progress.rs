//! The time limits within which the healthy members must list each other and have a leader.

use std::time::Duration;

use foca_core::{Instant, State};

use crate::check::heals_within;
use crate::check::runtime::cluster::Cluster;
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::run::Run;
use crate::check::runtime::staleness::Staleness;
use crate::check::time_limits::detects_within;

/// Probe periods for which progress must last under permanent faults. That spans an announce and
/// several announces to down members, which are the rarest periodic tasks.
const LASTS_PERIODS: u32 = 40;

/// Probe periods for which a cluster without faults must be stable before a drill.
const STABLE_PERIODS: u32 = 6;

/// The time that one candidate takes to give up or take over, besides publishing that.
const HANDOVER: Duration = Duration::from_secs(10);

pub(super) fn staleness<'a>(run: &'a mut Run<'_>) -> &'a mut Staleness {
    run.workload.staleness.as_mut().expect("set in this mode")
}

/// Returns the time within which the next candidate takes over from one that gives up.
pub(super) fn hands_over_within(run: &mut Run<'_>) -> Duration {
    HANDOVER + staleness(run).limit
}

/// Runs until the `healthy` members have made progress for a while. Returns `false` after recording
/// a violation.
pub(super) fn expect_despite_faults(run: &mut Run<'_>, healthy: Vec<u16>) -> bool {
    let lasts = run.cluster.plan.config.probe_period * LASTS_PERIODS + staleness(run).limit;
    // The end of the pause tolerance may still disturb the healthy members.
    let not_before = run.cluster.now() + run.cluster.pause_tolerance + lasts;
    expect(run, healthy, lasts, not_before)
}

/// Runs until a cluster without faults has converged. Returns its leader, or `None` after recording
/// a violation.
pub(super) fn expect_recovery(run: &mut Run<'_>) -> Option<u16> {
    let plan = run.cluster.plan;
    // A demotion may be waiting for the rate limit.
    let delay = run.cluster.delay_max(run.cluster.load.writers.start);
    let lasts = plan.config.probe_period * STABLE_PERIODS + delay;
    let has_recovered = expect(run, (0..plan.nodes).collect(), lasts, Instant::ZERO);
    run.workload.is_reliable = has_recovered;
    has_recovered.then(|| run.cluster.leaders()[0])
}

/// Checks at every tick that the `healthy` members list each other and have a leader, until that
/// has held for `lasts`. Any lapse after its time limit is a violation.
fn expect(run: &mut Run<'_>, healthy: Vec<u16>, lasts: Duration, not_before: Instant) -> bool {
    let plan = run.cluster.plan;
    let started = run.cluster.now();
    let faulty = u32::from(plan.nodes) - healthy.len() as u32;
    staleness(run).set_healthy(started, healthy);
    let calm_at = started.max(Instant::ZERO + plan.calm_at + plan.link.reordered_by);
    let tolerance = run.cluster.pause_tolerance;
    let lists_by = calm_at + heals_within(&plan.config, plan.nodes) + tolerance;
    // Each faulty candidate may be first in line once.
    let elects_within = detects_within(&plan.config, plan.nodes)
        + tolerance
        + hands_over_within(run) * (faulty + 1);
    let mut holds_since = started;
    let mut previous = Vec::new();
    while run.cluster.now() < not_before.max(holds_since + lasts) {
        run.advance(run.tick);
        let now = run.cluster.now();
        let leaders = run.cluster.leaders();
        let Staleness {
            unlisted,
            listed_since,
            ..
        } = *staleness(run);
        let elects_by = calm_at.max(listed_since) + elects_within;
        let has_leader = match faulty > 0 && run.cluster.quorum() == 1 {
            true => !leaders.is_empty(),
            false => leaders.len() == 1 && leaders == previous,
        };
        let lapse = if let Some((observer, host)) = unlisted {
            Some((
                Invariant::Core,
                lists_by,
                format!("{observer} does not list {host}"),
            ))
        } else if let Some(host) = unconverged(&run.cluster).filter(|_| faulty == 0) {
            Some((
                Invariant::Views,
                lists_by,
                format!("{host} has not converged"),
            ))
        } else {
            (!has_leader).then(|| {
                (
                    Invariant::Progress,
                    elects_by,
                    format!("{leaders:?} lead after {previous:?}"),
                )
            })
        };
        previous = leaders;
        let Some((invariant, deadline, seen)) = lapse else {
            continue;
        };
        if now > deadline {
            let seen = format!(
                "{seen}, {:?} into the phase{}",
                now.duration_since(started),
                describe(&run.cluster)
            );
            run.cluster.violate(invariant, seen);
            return false;
        }
        holds_since = now;
    }
    true
}

/// Returns a host that is not ready, suspects a peer or lists a process that has exited.
fn unconverged(cluster: &Cluster<'_>) -> Option<u16> {
    let found = cluster.processes.iter().find(|(_, process)| {
        let view = process.node.view();
        !process.is_ready
            || view.len() != cluster.processes.len()
            || view.iter().any(|member| member.state != State::Alive)
    });
    found.map(|(host, _)| *host)
}

/// Describes whom each process lists and names as the leader.
fn describe(cluster: &Cluster<'_>) -> String {
    let lines = cluster.processes.iter().map(|(host, process)| {
        let view = process.node.view();
        let members = view.iter().map(|member| {
            format!(
                "{} {:?} {}",
                member.name(),
                member.state,
                member.tag("role")
            )
        });
        let named = process
            .named
            .map_or_else(|| "no leader".to_owned(), |id| id.to_string());
        format!(
            "\n  {host} names {named}, and lists {}",
            Vec::from_iter(members).join(", ")
        )
    });
    lines.collect()
}
