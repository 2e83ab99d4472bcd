//! Workload in which a node receives a `Ping` full of new updates and responds with an `Ack` full
//! of updates.

use foca_core::Member;

use super::request_response::{PING, senders, spread};
use super::{MEMBERS_LONG, TrafficCheck, Workload};
use crate::Implementation;
use crate::bench_node::{BenchNode, Decoded, Message, Mode, observe};
use crate::identity::{Id, others};

/// Number of requests prepared per batch.
const REQUESTS: usize = 256;

/// Lowest and highest incarnation numbers that encode to two bytes.
const INCARNATION_MIN: u32 = 128;
const INCARNATION_MAX: u32 = (1 << 14) - 1;

/// A workload in which each request raises the incarnations of some members, so that an update
/// about every member is always waiting to be gossiped.
pub(super) struct AppliedUpdates<P> {
    implementation: Implementation,
    members: usize,
    node: P,
    requests: Vec<Vec<u8>>,
    /// The incarnation used in the batch's first request.
    incarnation: u32,
    next: usize,
    traffic_check: TrafficCheck,
}

impl<P: BenchNode> AppliedUpdates<P> {
    pub(super) fn new(implementation: Implementation, members: usize) -> Self {
        assert!(
            members >= MEMBERS_LONG,
            "too few members to fill a datagram"
        );
        let mut node = P::new(implementation, members, Mode::Piggyback, MEMBERS_LONG);
        node.restore(&others(members), 0);
        node.verify_addresses(&senders(members));
        // Queue the updates only now, so that address validation does not consume them.
        node.merge(&others(members), INCARNATION_MIN);
        let incarnation = INCARNATION_MIN + 1;
        let requests = requests(&node, members, incarnation);

        let before = node.sent().total();
        let responses = observe(&mut node, |node| node.receive(&requests[0]));
        let full = Decoded {
            message: Message::Ack { number: 7 },
            members: MEMBERS_LONG,
        };
        assert_eq!(responses, [full]);
        let applied = Self {
            implementation,
            members,
            requests,
            incarnation,
            next: 1,
            traffic_check: TrafficCheck::new(before, node.sent(), 1),
            node,
        };
        applied.verify();
        applied
    }
}

fn requests<P: BenchNode>(node: &P, members: usize, incarnation: u32) -> Vec<Vec<u8>> {
    let senders: Vec<Id> = senders(members);
    let request = |from: &Id, incarnation| {
        let updates: Vec<_> = updates(members, incarnation).collect();
        node.write(*from, PING, &updates)
    };
    let incarnations = incarnation..incarnation + REQUESTS as u32;
    senders
        .iter()
        .cycle()
        .zip(incarnations)
        .map(|(from, incarnation)| request(from, incarnation))
        .collect()
}

fn updates(members: usize, incarnation: u32) -> impl Iterator<Item = Member<Id>> {
    let ids = spread(incarnation as usize * MEMBERS_LONG, MEMBERS_LONG, members);
    ids.map(move |id| Member {
        incarnation,
        ..Member::alive(id)
    })
}

impl<P: BenchNode> Workload for AppliedUpdates<P> {
    fn runs_left(&self) -> u64 {
        (REQUESTS - self.next) as u64
    }

    fn replenish(&mut self) {
        self.verify();
        self.incarnation += REQUESTS as u32;
        if self.incarnation + REQUESTS as u32 > INCARNATION_MAX {
            *self = Self::new(self.implementation, self.members);
        } else {
            self.requests = requests(&self.node, self.members, self.incarnation);
            self.next = 0;
        }
    }

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            self.node.receive(&self.requests[self.next]);
            self.next += 1;
        }
        self.traffic_check.runs += runs;
    }

    fn verify(&self) {
        self.traffic_check.verify(self.node.sent());
        if let Some(last) = self.next.checked_sub(1) {
            let incarnation = self.incarnation + last as u32;
            let mut latest = updates(self.members, incarnation);
            assert!(latest.all(|member| self.node.incarnation(&member.id) == Some(incarnation)));
        }
    }
}
