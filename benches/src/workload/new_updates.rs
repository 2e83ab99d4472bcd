//! A `Ping` full of new updates, answered by an `Ack` full of updates.

use foca_core::Member;

use super::request_response::{PING, senders, spread};
use super::{MEMBERS_LONG, Steady, Workload};
use crate::Make;
use crate::identity::{Id, others};
use crate::bench_node::{Duty, Message, Peer, Seen, observe};

/// Requests prepared at a time.
const REQUESTS: usize = 256;

/// The range of incarnations that take two bytes.
const INCARNATION_MIN: u32 = 128;
const INCARNATION_MAX: u32 = (1 << 14) - 1;

/// Each request raises the incarnations of members, so updates about every member are always
/// pending.
pub(super) struct AppliedUpdates<P> {
    make: Make,
    members: usize,
    peer: P,
    requests: Vec<Vec<u8>>,
    /// The incarnation in the first request.
    incarnation: u32,
    next: usize,
    steady: Steady,
}

impl<P: Peer> AppliedUpdates<P> {
    pub(super) fn new(make: Make, members: usize) -> Self {
        assert!(members >= MEMBERS_LONG, "no member twice in a datagram");
        let mut peer = P::new(make, members, Duty::Tell, MEMBERS_LONG);
        peer.restore(&others(members), 0);
        peer.trust(&senders(members));
        // Only now do updates become pending, so that verifying addresses has used none.
        peer.merge(&others(members), INCARNATION_MIN);
        let incarnation = INCARNATION_MIN + 1;
        let requests = requests(&peer, members, incarnation);

        let before = peer.sent().total();
        let answers = observe(&mut peer, |peer| peer.receive(&requests[0]));
        let full = Seen {
            message: Message::Ack { number: 7 },
            members: MEMBERS_LONG,
        };
        assert_eq!(answers, [full]);
        let applied = Self {
            make,
            members,
            requests,
            incarnation,
            next: 1,
            steady: Steady::new(before, peer.sent(), 1),
            peer,
        };
        applied.verify();
        applied
    }
}

fn requests<P: Peer>(peer: &P, members: usize, incarnation: u32) -> Vec<Vec<u8>> {
    let senders: Vec<Id> = senders(members);
    let request = |from: &Id, incarnation| {
        let updates: Vec<_> = updates(members, incarnation).collect();
        peer.write(*from, PING, &updates)
    };
    let incarnations = incarnation..incarnation + REQUESTS as u32;
    let requests = senders.iter().cycle().zip(incarnations);
    requests.map(|(from, it)| request(from, it)).collect()
}

fn updates(members: usize, incarnation: u32) -> impl Iterator<Item = Member<Id>> {
    let ids = spread(incarnation as usize * MEMBERS_LONG, MEMBERS_LONG, members);
    ids.map(move |id| Member {
        incarnation,
        ..Member::alive(id)
    })
}

impl<P: Peer> Workload for AppliedUpdates<P> {
    fn runs_left(&self) -> u64 {
        (REQUESTS - self.next) as u64
    }

    fn replenish(&mut self) {
        self.verify();
        self.incarnation += REQUESTS as u32;
        if self.incarnation + REQUESTS as u32 > INCARNATION_MAX {
            *self = Self::new(self.make, self.members);
        } else {
            self.requests = requests(&self.peer, self.members, self.incarnation);
            self.next = 0;
        }
    }

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            self.peer.receive(&self.requests[self.next]);
            self.next += 1;
        }
        self.steady.runs += runs;
    }

    fn verify(&self) {
        self.steady.verify(self.peer.sent());
        if let Some(last) = self.next.checked_sub(1) {
            let incarnation = self.incarnation + last as u32;
            let mut latest = updates(self.members, incarnation);
            assert!(latest.all(|it| self.peer.incarnation(&it.id) == Some(incarnation)));
        }
    }
}
