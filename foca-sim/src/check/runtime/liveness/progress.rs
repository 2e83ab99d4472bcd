//! The time limits within which the healthy members must list each other and have a leader.

use std::time::Duration;

use foca_core::Instant;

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

/// The longest pause that a leader's pings of its quorum tolerate. Each waits for half of it.
const QUORUM_PAUSE_MAX: Duration = Duration::from_secs(3);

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
    let lasts = stable_for(plan.config.probe_period, run.cluster.pause_tolerance, delay);
    let has_recovered = expect(run, (0..plan.nodes).collect(), lasts, Instant::ZERO);
    run.workload.is_reliable = has_recovered;
    has_recovered.then(|| run.cluster.leaders()[0])
}

/// Returns how long a cluster must be stable to count as recovered.
fn stable_for(period: Duration, pause_tolerance: Duration, rate_limit: Duration) -> Duration {
    // A ping that was lost during the faults interrupts its leader only when it times out.
    let ping = period * 2 + pause_tolerance.min(QUORUM_PAUSE_MAX);
    ping.max(period * STABLE_PERIODS + rate_limit)
}

/// Checks at every tick that the `healthy` members list each other and have a leader, until that
/// has held for `lasts`. Any lapse after its time limit is a violation.
fn expect(run: &mut Run<'_>, healthy: Vec<u16>, lasts: Duration, not_before: Instant) -> bool {
    let plan = run.cluster.plan;
    let started = run.cluster.now();
    let faulty = u32::from(plan.nodes) - healthy.len() as u32;
    staleness(run).set_healthy(started, healthy.clone());

    let calm_at = started.max(run.calm_at() + plan.link.reordered_by);
    let tolerance = run.cluster.pause_tolerance;
    let lists_by = calm_at + heals_within(&plan.config, plan.nodes) + tolerance;
    // Each faulty candidate may be first in line once.
    let elects_within =
        detects_within(&plan.config, plan.nodes) + hands_over_within(run) * (faulty + 1);

    let mut holds_since = started;
    let mut previous = vec![Vec::new(); run.cluster.world.elections.len()];
    while run.cluster.now() < not_before.max(holds_since + lasts) {
        run.advance(run.tick);
        let now = run.cluster.now();

        let leaderless = find_leaderless(&run.cluster, &healthy, &mut previous);
        let elects_by = calm_at.max(staleness(run).listed_since) + elects_within + tolerance;
        let lapse = if let Some((observer, host)) = staleness(run).unlisted {
            let seen = format!("{observer} does not list {host}");
            Some((Invariant::Core, lists_by, seen))
        } else if faulty == 0
            && let Some(host) = run.cluster.view_problem()
        {
            let seen = format!("{host} has not converged");
            Some((Invariant::Views, lists_by, seen))
        } else {
            leaderless.map(|seen| (Invariant::Progress, elects_by, seen))
        };

        let Some((invariant, deadline, seen)) = lapse else {
            continue;
        };
        if now > deadline {
            let seen = format!("{seen}, {:?} into the phase", now.duration_since(started));
            run.cluster.violate(invariant, seen);
            return false;
        }
        holds_since = now;
    }
    true
}

/// Describes an election that lacks a leader, if there is one. Replaces the `previous` leaders of
/// every election with the current ones.
fn find_leaderless(
    cluster: &Cluster<'_>,
    healthy: &[u16],
    previous: &mut [Vec<u16>],
) -> Option<String> {
    let mut leaderless = None;
    for (election, previous) in previous.iter_mut().enumerate() {
        let leaders = cluster.leaders_of(election);
        if !has_leader(cluster, election, healthy, &leaders, previous) {
            leaderless = Some(format!("{leaders:?} lead {election} after {previous:?}"));
        }
        *previous = leaders;
    }
    leaderless
}

/// Returns whether an election has the leader that the manual promises to the `healthy` members.
fn has_leader(
    cluster: &Cluster<'_>,
    election: usize,
    healthy: &[u16],
    leaders: &[u16],
    previous: &[u16],
) -> bool {
    let electorate = &cluster.world.elections[election];
    let (near, faulty): (Vec<u16>, Vec<u16>) = cluster
        .candidates(election)
        .into_iter()
        .partition(|host| healthy.contains(host));
    if near.len() < electorate.quorum {
        return true;
    }
    if faulty.is_empty() || electorate.has_majority_quorum() {
        leaders.len() == 1 && leaders == previous
    } else {
        !leaders.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_outlasts_the_pings_of_the_previous_outage() {
        let period = Duration::from_millis(100);
        let stable = stable_for(period, Duration::from_secs(120), Duration::ZERO);
        // The second ping in a row waits for three periods, and half of a pause of three seconds.
        assert!(stable > Duration::from_millis(1_800));
    }
}
