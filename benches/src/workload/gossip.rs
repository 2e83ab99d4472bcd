//! A round of gossip while updates about every member are pending.

use super::{INCARNATION_LONG, MEMBERS_LONG, Steady, Workload};
use crate::Make;
use crate::identity::others;
use crate::bench_node::{Duty, GOSSIP_MEMBERS, Message, Peer, Seen, TRANSMISSIONS_MAX, observe};

/// Sends as many updates as fit to a few random members. None is used up.
pub(super) struct GossipRound<P> {
    make: Make,
    members: usize,
    peer: P,
    runs_max: u64,
    steady: Steady,
}

impl<P: Peer> GossipRound<P> {
    pub(super) fn new(make: Make, members: usize) -> Self {
        let mut peer = P::new(make, members, Duty::Gossip, MEMBERS_LONG);
        // An update about many new members is sent three times only.
        peer.restore(&others(members), 0);
        peer.merge(&others(members), INCARNATION_LONG);
        let told = members.min(MEMBERS_LONG);
        // `kinship-core` includes its own record as well.
        let told_max = told + usize::from(!Make::FOCA.contains(&make));
        let is_full = |seen: &Seen| {
            seen.message == Message::Gossip && (told..=told_max).contains(&seen.members)
        };
        let before = peer.sent().total();
        let round = observe(&mut peer, P::gossip);
        assert_eq!(round.len(), GOSSIP_MEMBERS);
        assert!(round.iter().all(is_full), "{round:?}");
        // After the first round, and with all updates still pending in the last one.
        let sends = members * usize::from(TRANSMISSIONS_MAX - 1);
        let rounds = sends / (told * GOSSIP_MEMBERS);
        Self {
            make,
            members,
            runs_max: rounds as u64 - 1,
            steady: Steady::new(before, peer.sent(), 1),
            peer,
        }
    }
}

impl<P: Peer> Workload for GossipRound<P> {
    fn runs_left(&self) -> u64 {
        self.runs_max - self.steady.runs
    }

    fn replenish(&mut self) {
        self.verify();
        *self = Self::new(self.make, self.members);
    }

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            self.peer.gossip();
        }
        self.steady.runs += runs;
    }

    fn verify(&self) {
        self.steady.verify(self.peer.sent());
    }
}
