//! The invariant that a member has its peers' tags when it becomes ready.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::Instant;

use super::cluster::Cluster;
use super::invariant::Invariant;
use super::plan::JOIN_TIMEOUT;
use super::process::Process;

/// A member limits its responses once joining nodes together fetch more than this from it. They can
/// then be ready before they have its tags, as the runtime's README says.
const FETCHED_BYTES_MAX: usize = 400_000;

/// The time within which those tags must arrive instead.
const LATE_MAX: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct ReadyTags {
    /// For a ready host and a peer, the time by which the host must have the peer's tags.
    deadlines: BTreeMap<(u16, u16), Instant>,
}

impl ReadyTags {
    /// Checks that `host`, which has just become ready, has the tags of all settled peers.
    pub(super) fn on_ready(&mut self, cluster: &mut Cluster<'_>, host: u16) {
        let started = cluster.processes[&host].started;
        let joins_too = |other: &&Process| other.started + LATE_MAX >= started;
        let joiners = cluster.processes.values().filter(joins_too).count();
        for (&peer, process) in &cluster.processes {
            let may_be_late = joiners * process.bulk.len() > FETCHED_BYTES_MAX;
            let delay = LATE_MAX * u32::from(may_be_late);
            self.deadlines.insert((host, peer), cluster.now() + delay);
        }
        self.check(cluster);
    }

    /// Reports tags that have not arrived in time.
    pub(super) fn check(&mut self, cluster: &mut Cluster<'_>) {
        self.deadlines.retain(|&(host, peer), deadline| {
            let is_lacking = lacks_tags(cluster, host, peer);
            if is_lacking && cluster.now() >= *deadline {
                let seen = format!("{host} is ready without the tags of {}", cluster.addr(peer));
                cluster.violate(Invariant::ReadyTags, seen);
                return false;
            }
            is_lacking
        });
    }
}

/// Returns whether `host` is ready without the tags of `peer`, which had settled when it started.
fn lacks_tags(cluster: &Cluster<'_>, host: u16, peer: u16) -> bool {
    let (Some(process), Some(peer)) = (cluster.processes.get(&host), cluster.processes.get(&peer))
    else {
        return false;
    };
    let is_settled = peer.started + JOIN_TIMEOUT <= process.started && peer.leaving.is_none();
    let view = process.node.view();
    let member = view.get(&peer.addr);
    process.is_ready && is_settled && member.is_none_or(|member| member.tags().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Selection;
    use crate::check::runtime::plan;
    use crate::check::runtime::world::World;

    /// Lets `joiners` start at once and never fetch the 50 kB of a member. Calls the first of them
    /// ready, and returns the time until that is a violation.
    fn time_to_violation(joiners: u16) -> Duration {
        let plan = plan(0, 3, &Selection::default());
        let mut cluster = Cluster::new(&plan, World::draw(&plan, false));
        // Without seeds, the processes never meet.
        cluster.start_with(0, Vec::new(), false);
        cluster.network.run_for(JOIN_TIMEOUT);
        cluster.processes.get_mut(&0).expect("it runs").bulk = "x".repeat(50_000);
        (1..=joiners).for_each(|host| cluster.start_with(host, Vec::new(), false));
        cluster.processes.get_mut(&1).expect("it runs").is_ready = true;

        let (mut tags, ready_at) = (ReadyTags::default(), cluster.now());
        tags.on_ready(&mut cluster, 1);
        while cluster.violations.is_empty() && cluster.now() < ready_at + JOIN_TIMEOUT {
            cluster.network.run_for(Duration::from_millis(250));
            tags.check(&mut cluster);
        }
        assert_eq!(cluster.violations[0].invariant, Invariant::ReadyTags);
        cluster.now().duration_since(ready_at)
    }

    #[test]
    fn early_node_gets_time_only_above_the_documented_size() {
        assert_eq!(time_to_violation(8), Duration::ZERO);
        assert_eq!(time_to_violation(9), Duration::from_secs(3));
    }
}
