//! The fault that section V-D of the Lifeguard paper calls an anomaly: some agents' I/O is blocked
//! while their timers keep running. Buffered datagrams are delivered when the I/O is unblocked.

use std::time::Duration;

use foca_core::{Instant, State};

use super::agent::Agent;
use super::configuration::{AGENTS, Configuration};
use crate::cluster::{Cluster, Id, JoinGossip, id, number, short_link};

/// Time from startup to the first anomaly, a period in which the slow agents' I/O is blocked.
///
/// Gossip about the joins must still be in progress at the first anomaly, so that some of it waits
/// in a slow agent's socket and spreads again afterwards. The paper waits 15 s, but memberlist
/// needs 11 s to gossip all joins (128 records of about 150 bytes, twelve times each, in 15
/// datagrams of 1,400 bytes per second), plus time for Serf and for starting 128 processes. Our
/// shorter records take only 7.3 s, so our wait is shorter too.
const WARM_UP: Duration = Duration::from_secs(5);

/// A slow agent's processing time per datagram. The Lifeguard paper does not specify it, and 60 µs
/// best reproduces the paper's results for plain SWIM.
///
/// This time determines how many buffered datagrams an agent reads before its I/O is blocked again,
/// and thus how many updates about healthy agents pass between slow agents.
const PER_DATAGRAM: Duration = Duration::from_micros(60);

/// Duration of one run, measured from when the slow agents' I/O is first blocked.
pub(super) const DURATION: Duration = Duration::from_secs(120);

/// Numbers of concurrently slow agents: C in table II of the paper.
pub(super) const SLOW_AGENT_COUNTS: [usize; 9] = [1, 4, 8, 12, 16, 20, 24, 28, 32];

/// How long the slow agents' I/O is blocked in each anomaly, in milliseconds: D in table II of the
/// Lifeguard paper.
pub(super) const ANOMALY_MS: [u64; 6] = [128, 512, 2_048, 8_192, 16_384, 32_768];

/// How long the slow agents run normally between two periods of blocked I/O, in milliseconds: I in
/// table III of the Lifeguard paper.
pub(super) const INTERVAL_MS: [u64; 8] = [1, 4, 16, 64, 256, 1_024, 4_096, 16_384];

/// A simulated cluster of 128 agents on one host, some of which are slow.
pub(super) struct Agents {
    pub(super) cluster: Cluster<Agent>,
    slow: Vec<bool>,
    pub(super) start: Instant,
}

impl Agents {
    /// Creates a cluster with `concurrent` randomly chosen slow agents, and runs it until their I/O
    /// is first due to be blocked.
    pub(super) fn new(seed: u64, configuration: Configuration, concurrent: usize) -> Self {
        let config = configuration.config();
        let mut cluster = Cluster::with_machines(
            seed,
            AGENTS,
            JoinGossip::Pending,
            short_link(),
            |_| config.clone(),
            Agent::new,
        );
        let mut slow = vec![false; AGENTS];
        let mut drawn = 0;
        while drawn < concurrent.min(AGENTS) {
            let agent = cluster.random.below(AGENTS as u64) as usize;
            drawn += usize::from(!slow[agent]);
            slow[agent] = true;
        }
        for agent in (0..AGENTS).filter(|agent| slow[*agent]) {
            cluster.network.slow(&id(agent), PER_DATAGRAM);
        }
        cluster.warm_up(WARM_UP, Duration::from_micros(1));
        let start = cluster.network.now();
        Self {
            cluster,
            slow,
            start,
        }
    }

    pub(super) fn is_slow(&self, agent: &Id) -> bool {
        self.slow[number(agent)]
    }

    /// Returns the identities of the slow agents.
    pub(super) fn slow(&self) -> Vec<Id> {
        (0..AGENTS)
            .filter(|agent| self.slow[*agent])
            .map(id)
            .collect()
    }

    /// Blocks all slow agents, runs for `duration`, and unblocks them.
    pub(super) fn anomaly(&mut self, duration: Duration) {
        for agent in self.slow() {
            self.cluster.network.block(&agent);
        }
        self.cluster.network.run_for(duration);
        for agent in self.slow() {
            self.cluster.network.unblock(&agent);
        }
    }

    /// Returns the time since the slow agents' I/O was first blocked.
    pub(super) fn elapsed(&self) -> Duration {
        self.cluster.network.now().duration_since(self.start)
    }

    /// Returns whether every agent lists all its peers as alive.
    pub(super) fn is_healthy(&self) -> bool {
        self.cluster.network.machines().all(|(_, node)| {
            let mut members = node.foca().members();
            members.len() == AGENTS - 1 && members.all(|member| member.state == State::Alive)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifeguard::configuration::Components;

    #[test]
    fn join_gossip_lasts_into_the_first_anomaly() {
        let mut agents = Agents::new(1, Configuration::standard(Components::Swim), 0);
        let mut datagrams_a_second = || {
            let network = &mut agents.cluster.network;
            let before = network.stats().datagrams_sent;
            network.run_for(Duration::from_secs(1));
            (network.stats().datagrams_sent - before) / AGENTS as u64
        };
        // 15 gossip datagrams, one ping and one ack per second.
        assert!(datagrams_a_second() >= 15);
        let later = (0..5).map(|_| datagrams_a_second()).last();
        assert!(later.is_some_and(|datagrams| datagrams <= 3));
    }
}
