//! Workload of gossip rounds with a pending update about every member.

use super::{INCARNATION_LONG, MEMBERS_LONG, TrafficCheck, Workload};
use crate::Implementation;
use crate::bench_node::{
    BenchNode, Decoded, GOSSIP_MEMBERS, Message, Mode, TRANSMISSIONS_MAX, observe,
};
use crate::identity::others;

/// A workload in which each run gossips full datagrams to a few random peers. No update reaches its
/// retransmit limit, so all runs do the same work.
pub(super) struct GossipRound<P> {
    implementation: Implementation,
    members: usize,
    node: P,
    runs_max: u64,
    traffic_check: TrafficCheck,
}

impl<P: BenchNode> GossipRound<P> {
    pub(super) fn new(implementation: Implementation, members: usize) -> Self {
        let mut node = P::new(implementation, members, Mode::Gossip, MEMBERS_LONG);
        // Restore first, because updates from a bulk merge of new members are sent only three
        // times.
        node.restore(&others(members), 0);
        node.merge(&others(members), INCARNATION_LONG);
        let records = members.min(MEMBERS_LONG);
        // `kinship-core` also includes its own record.
        let records_max = records + usize::from(!Implementation::FOCA.contains(&implementation));
        let is_full = |decoded: &Decoded| {
            decoded.message == Message::Gossip && (records..=records_max).contains(&decoded.members)
        };
        let before = node.sent().total();
        let round = observe(&mut node, P::gossip);
        assert_eq!(round.len(), GOSSIP_MEMBERS);
        assert!(round.iter().all(is_full), "{round:?}");
        // Exclude the round above, and stop before any update reaches its retransmit limit.
        let sends = members * usize::from(TRANSMISSIONS_MAX - 1);
        let rounds = sends / (records * GOSSIP_MEMBERS);
        Self {
            implementation,
            members,
            runs_max: rounds as u64 - 1,
            traffic_check: TrafficCheck::new(before, node.sent(), 1),
            node,
        }
    }
}

impl<P: BenchNode> Workload for GossipRound<P> {
    fn runs_left(&self) -> u64 {
        self.runs_max - self.traffic_check.runs
    }

    fn replenish(&mut self) {
        self.verify();
        *self = Self::new(self.implementation, self.members);
    }

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            self.node.gossip();
        }
        self.traffic_check.runs += runs;
    }

    fn verify(&self) {
        self.traffic_check.verify(self.node.sent());
    }
}
