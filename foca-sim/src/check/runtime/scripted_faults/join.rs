//! Scripted fault tests (drills) for joining and readiness.

use std::net::SocketAddr;
use std::time::Duration;

use crate::Link;
use crate::check::Plan;
use crate::check::runtime::faults::DRILL;
use crate::check::runtime::invariant::Invariant;
use crate::check::runtime::plan::JOIN_TIMEOUT;
use crate::check::runtime::plan::round_trip_max;
use crate::check::runtime::process::ALIAS_PORT;
use crate::check::runtime::run::Run;

/// Number of extra hosts reserved for joining members.
pub(super) const SPARE_HOSTS: u16 = 2;

const SECOND: Duration = Duration::from_secs(1);

/// Returns a spare host with a fresh address that no member remembers.
fn spare_host(run: &mut Run<'_>, index: u16) -> u16 {
    let host = run.cluster.plan.nodes + index;
    *run.cluster.moves.entry(host).or_default() += 1;
    host
}

/// Returns how many of the cluster's original members have metadata tags in the view of `host`.
fn tags_known(run: &Run<'_>, host: u16) -> u16 {
    let view = run.cluster.processes[&host].node.view();
    let workers = view.iter().filter(|member| member.tag("role") == "worker");
    workers.count() as u16
}

/// Starts two members that reach each other before they reach the cluster, and checks that neither
/// becomes ready while it knows only the other.
pub(super) fn two_newcomers(run: &mut Run<'_>) {
    let hosts = [spare_host(run, 0), spare_host(run, 1)];
    let seeds = [run.random_host(), hosts[0], hosts[1]].map(|host| run.cluster.addr(host));
    run.faults.isolate(&mut run.cluster, DRILL, hosts.to_vec());
    for host in hosts {
        run.cluster.start_with(host, seeds.to_vec(), false);
    }
    let outage = run.random_time(2 * SECOND);
    run.advance(outage);
    run.faults.heal(&mut run.cluster, DRILL);
    run.advance_until(2 * JOIN_TIMEOUT, |cluster| {
        hosts.iter().any(|host| cluster.processes[host].is_ready)
    });
    for host in hosts {
        let process = &run.cluster.processes[&host];
        if process.is_ready && process.node.members().len() < hosts.len() {
            let seen = format!("{host} is ready, and knows no running member");
            run.cluster.violate(Invariant::Island, seen);
        }
    }
}

/// Starts a member on a link with up to twice the round trip that the preset allows, and checks that
/// it becomes ready only after receiving the metadata tags of all members.
pub(super) fn slow_join(run: &mut Run<'_>) {
    let host = spare_host(run, 0);
    let plan = run.cluster.plan;
    let latency = run.random_time(latency_max(plan, run.cluster.world.regions));
    let link = Link {
        latency: latency..=latency + SECOND / 500,
        ..Link::default()
    };
    run.cluster.set_link(&link);
    let seed = run.random_host();
    let seed = run.cluster.addr(seed);
    run.cluster.start_with(host, vec![seed], false);
    run.advance_until(6 * JOIN_TIMEOUT, |cluster| {
        cluster.processes[&host].is_ready
    });
    let known = tags_known(run, host);
    let nodes = plan.nodes;
    if known < nodes {
        let seen = format!("{host} is ready with the tags of {known} of {nodes} members");
        run.cluster.violate(Invariant::ReadyTags, seen);
    }
    run.cluster.set_link(&Link::default());
}

/// Returns the longest latency of a slow join, to which the network adds that between regions.
fn latency_max(plan: &Plan, regions: u16) -> Duration {
    round_trip_max(&plan.config).saturating_sub(plan.between_regions * u32::from(regions > 1))
}

pub(super) fn seed_alias(run: &mut Run<'_>) {
    let host = spare_host(run, 0);
    let seed = run.random_host();
    let alias = SocketAddr::new(run.cluster.addr(seed).ip(), ALIAS_PORT);
    run.cluster.start_with(host, vec![alias], false);
    let has_joined = run.advance_until(JOIN_TIMEOUT / 2, |cluster| {
        let process = &cluster.processes[&host];
        process.is_ready && !process.node.members().is_empty()
    });
    if !has_joined {
        let seen = format!("{host} does not join through {alias}");
        run.cluster.violate(Invariant::SeedAlias, seen);
        run.cluster.crash(host);
    }
}

/// Starts a member behind an MTU of 1,200 bytes, and checks that it still receives the metadata
/// tags of all members.
pub(super) fn small_mtu(run: &mut Run<'_>) {
    const IP_AND_UDP_HEADERS: usize = 28;
    let host = spare_host(run, 0);
    let seed = run.random_host();
    let seed = run.cluster.addr(seed);
    run.cluster.start_with(host, vec![seed], false);
    let addr = run.cluster.addr(host);
    let set_mtu = |run: &mut Run<'_>, mtu| {
        let network = &mut run.cluster.network;
        network.with(&addr, |endpoint, _| endpoint.mtu = mtu);
    };
    set_mtu(run, 1_200 - IP_AND_UDP_HEADERS);
    if !run.advance_until(60 * SECOND, |cluster| cluster.view_mismatch().is_none()) {
        let seen = format!("{host} has the tags of {} members", tags_known(run, host));
        run.cluster.violate(Invariant::SmallMtu, seen);
    }
    set_mtu(run, usize::MAX);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Selection;
    use crate::check::runtime::plan;

    #[test]
    fn slow_join_between_regions_stays_within_twice_the_round_trip_of_the_preset() {
        let mut plan = plan(0, 3, &Selection::default());
        plan.between_regions = Duration::from_millis(100);
        let millis = [1, 3].map(|regions| latency_max(&plan, regions).as_millis());
        assert_eq!(millis, [250, 150]);
    }
}
