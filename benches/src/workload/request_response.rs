//! A known member sends a datagram and gets an answer, without any change.

use foca_core::Member;

use super::{INCARNATION_LONG, MEMBERS_LONG, MEMBERS_SHORT, Steady, Workload};
use crate::Make;
use crate::identity::{Id, others};
use crate::bench_node::{Duty, Message, Peer, Seen, observe};

/// Members that take turns in sending, evenly spread over all.
const SENDERS_MAX: usize = 256;

/// Above this number, finding a single change in a node takes the published crate too long.
const CHECKED_MEMBERS_MAX: usize = 1_000;

pub(super) const PING: Message = Message::Ping { number: 7 };

/// A `Ping` without updates, answered by an `Ack` without updates.
pub(super) fn ping<P: Peer>(make: Make, members: usize) -> Exchange<P> {
    let peer = knowing(make, members, 0, MEMBERS_SHORT);
    Exchange::new(peer, &PING, &[], is_ack)
}

/// A `Ping` full of known updates, answered by an `Ack` without updates.
pub(super) fn known_updates<P: Peer>(make: Make, members: usize) -> Exchange<P> {
    let known: Vec<_> = spread(0, MEMBERS_SHORT, members)
        .map(Member::alive)
        .collect();
    if members <= CHECKED_MEMBERS_MAX {
        // With a new update at the very end there is a change, so all of the datagram is read.
        let mut updates = known.clone();
        updates.last_mut().expect("a full packet").incarnation = 1;
        let mut other: P = knowing(make, members, 0, MEMBERS_SHORT);
        let before = other.changes();
        other.receive(&other.write(Id::new(1), PING, &updates));
        assert_eq!(other.changes(), before + 1, "the last update is applied");
    }
    let peer = knowing(make, members, 0, MEMBERS_SHORT);
    Exchange::new(peer, &PING, &known, is_ack)
}

/// An `Announce` from a verified address, answered by a `Feed`: a full one on `Wire::Foca2`, one of
/// the node's choice on `Wire::Native`.
pub(super) fn announce<P: Peer>(make: Make, members: usize) -> Exchange<P> {
    let full = (members - 1).min(MEMBERS_LONG);
    let expected = match make == Make::Ours {
        true => 1..=full,
        false => full..=full,
    };
    let is_feed = |seen: &Seen| {
        matches!(seen.message, Message::Feed { .. }) && expected.contains(&seen.members)
    };
    let peer = knowing(make, members, INCARNATION_LONG, MEMBERS_LONG);
    Exchange::new(
        peer,
        &Message::Announce { nonce: 1, proof: 0 },
        &[],
        is_feed,
    )
}

/// Members that take turns in sending.
pub(super) fn senders(members: usize) -> Vec<Id> {
    let step = members.div_ceil(SENDERS_MAX);
    others(members).into_iter().step_by(step).collect()
}

/// So many members from the `first` on, spread over all; repeated if there are fewer.
pub(super) fn spread(first: usize, count: usize, members: usize) -> impl Iterator<Item = Id> {
    // The multiplier is coprime to every number of members.
    (first..first + count).map(move |n| Id::new(1 + n * 7_919 % members))
}

/// A node, and the requests that it gets in turn.
pub(super) struct Exchange<P> {
    peer: P,
    requests: Vec<Vec<u8>>,
    next: usize,
    /// The node's counter of changes before the first run.
    changes: u64,
    steady: Steady,
}

impl<P: Peer> Exchange<P> {
    /// Checks that each sender gets the expected answer and nothing else.
    fn new(
        mut peer: P,
        message: &Message,
        updates: &[Member<Id>],
        is_answer: impl Fn(&Seen) -> bool,
    ) -> Self {
        let senders = senders(peer.members());
        peer.trust(&senders);
        let request = |id| peer.write(id, message.clone(), updates);
        let requests: Vec<Vec<u8>> = senders.into_iter().map(request).collect();
        let before = peer.sent().total();
        for request in &requests {
            let answers = observe(&mut peer, |peer| peer.receive(request));
            assert!(answers.len() == 1 && is_answer(&answers[0]), "{answers:?}");
        }
        Self {
            next: 0,
            changes: peer.changes(),
            steady: Steady::new(before, peer.sent(), requests.len() as u64),
            requests,
            peer,
        }
    }
}

impl<P: Peer> Workload for Exchange<P> {
    fn runs_left(&self) -> u64 {
        u64::MAX
    }

    fn replenish(&mut self) {}

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            self.peer.receive(&self.requests[self.next]);
            self.next += 1;
            if self.next == self.requests.len() {
                self.next = 0;
            }
        }
        self.steady.runs += runs;
    }

    fn verify(&self) {
        self.steady.verify(self.peer.sent());
        assert_eq!(self.peer.changes(), self.changes, "nothing was new");
    }
}

fn knowing<P: Peer>(make: Make, members: usize, incarnation: u32, room: usize) -> P {
    let mut peer = P::new(make, members, Duty::Answer, room);
    peer.restore(&others(members), incarnation);
    assert_eq!(peer.members(), members);
    peer
}

fn is_ack(seen: &Seen) -> bool {
    seen.message == Message::Ack { number: 7 } && seen.members == 0
}
