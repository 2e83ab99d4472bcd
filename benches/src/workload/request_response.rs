//! Workloads in which a known peer sends a request and gets a response, with no state change.

use foca_core::Member;

use super::{INCARNATION_LONG, MEMBERS_LONG, MEMBERS_SHORT, TrafficCheck, Workload};
use crate::Implementation;
use crate::bench_node::{BenchNode, Decoded, Message, Mode, observe};
use crate::identity::{Id, others};

/// Maximum number of members, spread evenly over the cluster, that take turns sending requests.
const SENDERS_MAX: usize = 256;

/// Largest cluster size for which the benchmark setup checks that the node processes a whole
/// datagram. In larger clusters that check is too slow with `foca` 2.0.0.
const CHECKED_MEMBERS_MAX: usize = 1_000;

pub(super) const PING: Message = Message::Ping { number: 7 };

/// Creates a workload of `Ping` and `Ack`, both without updates.
pub(super) fn ping<P: BenchNode>(implementation: Implementation, members: usize) -> Exchange<P> {
    let node = node_with_members(implementation, members, 0, MEMBERS_SHORT);
    Exchange::new(node, &PING, &[], is_ack)
}

/// Creates a workload in which a `Ping` full of known updates gets an `Ack` without updates.
pub(super) fn known_updates<P: BenchNode>(
    implementation: Implementation,
    members: usize,
) -> Exchange<P> {
    let known: Vec<_> = spread(0, MEMBERS_SHORT, members)
        .map(Member::alive)
        .collect();
    if members <= CHECKED_MEMBERS_MAX {
        // Prove that the whole datagram is read: a new update in last position must be applied.
        let mut updates = known.clone();
        updates.last_mut().expect("a full packet").incarnation = 1;
        let mut other: P = node_with_members(implementation, members, 0, MEMBERS_SHORT);
        let before = other.changes();
        other.receive(&other.write(Id::new(1), PING, &updates));
        assert_eq!(other.changes(), before + 1, "the last update is applied");
    }
    let node = node_with_members(implementation, members, 0, MEMBERS_SHORT);
    Exchange::new(node, &PING, &known, is_ack)
}

/// Creates a workload in which a join request (`Announce`) from a verified address gets a list of
/// members (`Feed`). With `Wire::Foca2` the list fills the datagram, while with `Wire::Native` the
/// node chooses its length.
pub(super) fn announce<P: BenchNode>(
    implementation: Implementation,
    members: usize,
) -> Exchange<P> {
    let full = (members - 1).min(MEMBERS_LONG);
    let expected = if implementation == Implementation::Ours {
        1..=full
    } else {
        full..=full
    };
    let is_feed = |decoded: &Decoded| {
        matches!(decoded.message, Message::Feed { .. }) && expected.contains(&decoded.members)
    };
    let node = node_with_members(implementation, members, INCARNATION_LONG, MEMBERS_LONG);
    Exchange::new(
        node,
        &Message::Announce { nonce: 1, proof: 0 },
        &[],
        is_feed,
    )
}

/// Returns the members, spread evenly over the cluster, that take turns sending requests.
pub(super) fn senders(members: usize) -> Vec<Id> {
    let step = members.div_ceil(SENDERS_MAX);
    others(members).into_iter().step_by(step).collect()
}

/// Returns `count` members from a fixed sequence that is scattered over the cluster, starting at
/// index `first` of that sequence. Members repeat if the cluster is smaller than `count`.
pub(super) fn spread(first: usize, count: usize, members: usize) -> impl Iterator<Item = Id> {
    // The multiplier is coprime to every cluster size used.
    (first..first + count).map(move |n| Id::new(1 + n * 7_919 % members))
}

/// A node and the requests that it receives in rotation.
pub(super) struct Exchange<P> {
    node: P,
    requests: Vec<Vec<u8>>,
    next: usize,
    /// The node's count of changes to its member list, taken before the first run.
    changes: u64,
    traffic_check: TrafficCheck,
}

impl<P: BenchNode> Exchange<P> {
    /// Prepares the requests and checks that each gets exactly one response, which `is_response`
    /// accepts.
    fn new(
        mut node: P,
        message: &Message,
        updates: &[Member<Id>],
        is_response: impl Fn(&Decoded) -> bool,
    ) -> Self {
        let senders = senders(node.members());
        node.verify_addresses(&senders);
        let request = |id| node.write(id, message.clone(), updates);
        let requests: Vec<Vec<u8>> = senders.into_iter().map(request).collect();
        let before = node.sent().total();
        for request in &requests {
            let responses = observe(&mut node, |node| node.receive(request));
            assert!(
                responses.len() == 1 && is_response(&responses[0]),
                "{responses:?}"
            );
        }
        Self {
            next: 0,
            changes: node.changes(),
            traffic_check: TrafficCheck::new(before, node.sent(), requests.len() as u64),
            requests,
            node,
        }
    }
}

impl<P: BenchNode> Workload for Exchange<P> {
    fn runs_left(&self) -> u64 {
        u64::MAX
    }

    fn replenish(&mut self) {}

    fn run(&mut self, runs: u64) {
        for _ in 0..runs {
            self.node.receive(&self.requests[self.next]);
            self.next += 1;
            if self.next == self.requests.len() {
                self.next = 0;
            }
        }
        self.traffic_check.runs += runs;
    }

    fn verify(&self) {
        self.traffic_check.verify(self.node.sent());
        assert_eq!(self.node.changes(), self.changes, "the member list changed");
    }
}

fn node_with_members<P: BenchNode>(
    implementation: Implementation,
    members: usize,
    incarnation: u32,
    capacity: usize,
) -> P {
    let mut node = P::new(implementation, members, Mode::Respond, capacity);
    node.restore(&others(members), incarnation);
    assert_eq!(node.members(), members);
    node
}

fn is_ack(decoded: &Decoded) -> bool {
    decoded.message == Message::Ack { number: 7 } && decoded.members == 0
}
