//! The check that healthy members list each other with recent tags.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::Instant;

use super::cluster::Cluster;
use super::invariant::Invariant;
use super::process::Process;

/// Probe periods within which a published change reaches a connected member. If gossip misses it,
/// that allows for five anti-entropy rounds, some of which go to unhealthy peers.
const SPREAD_PERIODS: u32 = 10;

pub(super) struct Staleness {
    /// The members that are checked while others have faults.
    pub(super) healthy: Vec<u16>,
    /// The maximum age of any member's change that a healthy member has not seen.
    pub(super) limit: Duration,
    /// A healthy member that another did not list at the most recent tick, as (observer, member).
    pub(super) unlisted: Option<(u16, u16)>,
    /// Since when the healthy members have listed each other.
    pub(super) listed_since: Instant,
    /// Since when each address has had each generation. A renewed identity starts without tags.
    adopted_at: BTreeMap<(SocketAddr, u64), Instant>,
}

impl Staleness {
    pub(super) fn new(cluster: &Cluster<'_>) -> Self {
        Self {
            healthy: Vec::new(),
            limit: limit_for(cluster, cluster.load.writers.start),
            unlisted: None,
            listed_since: Instant::ZERO,
            adopted_at: BTreeMap::new(),
        }
    }

    /// Replaces the healthy members. One that had a fault until `now` gets time to catch up.
    pub(super) fn set_healthy(&mut self, now: Instant, healthy: Vec<u16>) {
        if healthy.iter().any(|host| !self.healthy.contains(host)) {
            self.listed_since = now;
        }
        self.healthy = healthy;
    }

    /// Checks the healthy members, or all running ones if the cluster `is_reliable`.
    pub(super) fn check(&mut self, cluster: &mut Cluster<'_>, is_reliable: bool) {
        let now = cluster.now();
        let healthy = cluster
            .processes
            .iter()
            .filter(|(host, _)| is_reliable || self.healthy.contains(host));
        let healthy: Vec<_> = healthy
            .map(|(host, process)| (*host, process, process.node.identity()))
            .collect();

        // Gossip and anti-entropy also pick unreachable peers, which slows a healthy minority down.
        let slowdown = (u32::from(cluster.plan.nodes) / healthy.len().max(1) as u32).max(1);
        let limit = |(host, ..): &(u16, _, _)| limit_for(cluster, *host) * slowdown;
        let limits: Vec<_> = healthy.iter().map(limit).collect();

        let mut stale = None;
        self.unlisted = None;
        for (observer, process, _) in &healthy {
            self.listed_since = self.listed_since.max(process.started);
            let view = process.node.view();
            for ((host, owner, id), limit) in healthy.iter().zip(&limits) {
                let Some(member) = view.get(&owner.addr).filter(|member| member.id == *id) else {
                    self.unlisted = Some((*observer, *host));
                    continue;
                };

                let version = member.tag("version").parse::<usize>().ok();
                let since = self.outdated_since(now, owner, id.generation(), version);
                if since.is_some_and(|since| now > self.listed_since.max(since) + *limit) {
                    stale = Some((*observer, *host, version, owner.replaced_at.len(), *limit));
                }
            }
        }

        // The time limits run only while all healthy members list each other.
        if self.unlisted.is_some() || healthy.is_empty() {
            self.listed_since = now;
        }
        if let Some((observer, host, version, latest, limit)) = stale
            && now > self.listed_since + limit
        {
            let seen = format!(
                "{observer} has version {version:?} of {latest} of the tags of {host}, outdated for {limit:?}"
            );
            cluster.violate(Invariant::Staleness, seen);
        }
    }

    /// Returns since when an observer should have had later tags of `owner` than `version`, which
    /// is `None` if it has none. Notes the first time at which it is called for a generation.
    fn outdated_since(
        &mut self,
        now: Instant,
        owner: &Process,
        generation: u64,
        version: Option<usize>,
    ) -> Option<Instant> {
        let key = (owner.addr, generation);
        let adopted_at = *self.adopted_at.entry(key).or_insert(now);

        // A graceful leave flushes only the changes that were made before it.
        if owner.leaving.is_some() {
            return None;
        }
        match version {
            Some(version) => owner.replaced_at.get(version).copied(),
            None => Some(adopted_at),
        }
    }
}

/// Returns the time within which a change on `host` must reach all healthy members.
fn limit_for(cluster: &Cluster<'_>, host: u16) -> Duration {
    cluster.delay_max(host) + cluster.plan.config.probe_period * SPREAD_PERIODS
}

#[cfg(test)]
mod tests {
    use foca_runtime::NodeId;

    use super::*;
    use crate::check::Selection;
    use crate::check::runtime::plan;
    use crate::check::runtime::world::World;

    #[test]
    fn renewed_identity_gets_time_to_spread_its_tags() {
        let plan = plan(0, 3, &Selection::default());
        let mut cluster = Cluster::new(&plan, World::draw(&plan, false));
        cluster.padding = 3_000;
        (0..2).for_each(|host| cluster.start(host));
        let mut staleness = Staleness::new(&cluster);
        let mut check_after = |cluster: &mut Cluster<'_>, seconds| {
            let until = cluster.now() + Duration::from_secs(seconds);
            cluster.network.run_until(until);
            staleness.check(cluster, true);
        };
        check_after(&mut cluster, 60);
        // The peer learns the new identity, but cannot fetch its tags.
        let [owner, peer] = [0, 1].map(|host| cluster.addr(host));
        cluster.network.with(&peer, |peer, _| peer.mtu = 300);
        let id = NodeId::new(owner, 2 * cluster.clock_millis());
        let renewal = cluster.call(0, |_, node| node.set_identity(id));
        assert!(renewal.is_some_and(|result| result.is_ok()));
        check_after(&mut cluster, 2);
        let view = cluster.processes[&1].node.view();
        let listed = view
            .get(&owner)
            .map(|owner| (owner.id, owner.tag("version")));
        assert_eq!(listed, Some((id, "")));
        assert_eq!(cluster.violations, []);
    }
}
