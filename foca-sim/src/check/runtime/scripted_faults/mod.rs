//! Scripted fault tests (drills), each of which injects a single fault into a cluster that has
//! recovered from the random faults.

mod election;
mod health;
mod join;
mod leave;
mod roster;

use std::time::Duration;

use foca_sim_network::random::Dice;

use super::run::Run;

const DRILLS_PER_RUN: usize = 3;

/// The index under which scripted tests register their fault. It cannot collide with a random
/// fault's index, because all random faults have ended by then.
const FAULT: usize = 0;

type Drill = fn(&mut Run<'_>);

const DRILLS: [(&str, Drill); 18] = [
    ("step down", election::step_down),
    ("handover to a newcomer", election::handover_to_newcomer),
    ("stray writer", election::stray_writer),
    ("outage of the leader", election::leader_outage),
    ("outage of a follower", election::follower_outage),
    ("leader in the minority", election::leader_in_minority),
    ("cold start", election::cold_start),
    ("two newcomers", join::two_newcomers),
    ("slow join", join::slow_join),
    ("seed alias", join::seed_alias),
    ("small MTU", join::small_mtu),
    ("stall", health::stall),
    ("tolerated pause", health::tolerated_pause),
    ("send errors", health::send_errors),
    ("wave of leaves", leave::wave),
    ("address reuse", roster::address_reuse),
    ("forget", roster::forget),
    ("restart", roster::restart),
];

impl Run<'_> {
    pub(super) fn run_drills(&mut self) {
        // Use a separate RNG, so that a shrunk plan runs the same drills.
        let mut rng = Dice::new(self.cluster.plan.seed).aside(u64::MAX);
        for _ in 0..DRILLS_PER_RUN {
            if self.restore_cluster() && !self.recover() {
                return;
            }
            let (name, drill) = DRILLS[rng.below(DRILLS.len() as u64) as usize];
            self.cluster.note(format!("drill: {name}"));
            self.cluster.rng = Dice::new(rng.below(u64::MAX));
            drill(self);
            if !self.recover() {
                return;
            }
        }
    }

    /// Restores the planned set of hosts and makes all of them candidates for leader election.
    /// Returns whether anything had to change.
    fn restore_cluster(&mut self) -> bool {
        let cluster = &mut self.cluster;
        let nodes = cluster.plan.nodes;
        let was_complete = cluster.processes.keys().copied().eq(0..nodes)
            && cluster.candidates() == usize::from(nodes);
        for host in nodes..nodes + join::SPARE_HOSTS {
            cluster.leave(host);
        }
        for host in 0..nodes {
            if !cluster.processes.contains_key(&host) {
                cluster.start(host);
            }
            if !cluster.processes[&host].is_candidate {
                cluster.retag(host, true);
            }
        }
        !was_complete
    }

    /// Returns a random duration below `limit`.
    pub(super) fn random_time(&mut self, limit: Duration) -> Duration {
        Duration::from_micros(self.cluster.rng.below(limit.as_micros() as u64))
    }

    fn random_host(&mut self) -> u16 {
        self.cluster.rng.below(self.cluster.plan.nodes.into()) as u16
    }
}
