//! The common interface of the node under test, across implementations.

use std::hint::black_box;
use std::time::Duration;

use foca_core::{Identity, Member, Wire};
use foca_core_support::wire::{Packet, packet};
use serde::{Deserialize, Serialize};

use crate::Implementation;
use crate::identity::{BenchIdentity, Id};

/// Maximum datagram size in bytes, which is the default of `foca` 2.0.0.
pub(crate) const DATAGRAM_BYTES_MAX: usize = 1_400;
/// Number of times each update is gossiped. It is the highest possible value, so that the queue of
/// pending updates does not drain during a benchmark.
pub(crate) const TRANSMISSIONS_MAX: u8 = u8::MAX;
/// Interval between gossip rounds.
pub(crate) const GOSSIP_PERIOD: Duration = Duration::from_millis(200);
/// Gossip fanout: the number of peers per round.
pub(crate) const GOSSIP_MEMBERS: usize = 3;
/// An interval longer than any benchmark, used to disable a timer.
pub(crate) const NEVER: Duration = Duration::from_secs(1 << 30);

/// What the node under test does besides responding to requests.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Mode {
    /// The node only responds to requests. Time advances only when a datagram arrives.
    Respond,
    /// The node responds to requests and piggybacks updates on the responses. Its queue of pending
    /// updates does not drain.
    Piggyback,
    /// The node runs gossip rounds but sends no probes. Its queue of pending updates does not
    /// drain.
    Gossip,
}

/// A node under test. Each operation also produces all resulting datagrams and events, but performs
/// no socket I/O.
pub(crate) trait BenchNode<I = Id>: Sized {
    /// Creates a node with no peers, configured for a cluster of about `members`. `capacity` is the
    /// number of member records per datagram.
    fn new(implementation: Implementation, members: usize, mode: Mode, capacity: usize) -> Self;

    /// Encodes a datagram from `from` to this node.
    fn write(&self, from: I, message: Message<I>, updates: &[Member<I>]) -> Vec<u8>;

    /// Decodes a datagram sent by this node.
    fn read(&self, datagram: &[u8]) -> Decoded<I>;

    /// Adds members without gossiping them.
    fn restore(&mut self, others: &[I], incarnation: u32);

    /// Adds members and queues updates about them.
    fn merge(&mut self, others: &[I], incarnation: u32);

    /// Completes address validation for `others`, so that the node no longer treats them as
    /// unverified senders.
    fn verify_addresses(&mut self, others: &[I]);

    /// Handles a datagram from a peer.
    ///
    /// # Panics
    ///
    /// Panics if the node rejects it.
    fn receive(&mut self, datagram: &[u8]);

    /// Advances time to the next gossip round and runs it.
    fn gossip(&mut self);

    /// Returns the number of active peers.
    fn members(&self) -> usize;

    /// Returns the incarnation that the node has recorded for `id`.
    fn incarnation(&self, id: &I) -> Option<u32>;

    /// Returns a counter that increases with every change to the member list.
    fn changes(&self) -> u64;

    /// Returns the counters of sent traffic.
    fn sent(&self) -> &SendCounter;

    fn sent_mut(&mut self) -> &mut SendCounter;
}

/// A summary of a decoded datagram.
#[derive(Debug, PartialEq)]
pub(crate) struct Decoded<I = Id> {
    pub(crate) message: Message<I>,
    /// Number of member records.
    pub(crate) members: usize,
}

/// The message type of benchmark datagrams.
pub(crate) type Message<I = Id> = foca_core::Message<HarnessId<I>>;

/// A wrapper around the identity type `I` with the same encoding. The benchmark harness uses it to
/// encode and decode datagrams.
///
/// Because the harness uses a distinct type, only the node under test instantiates the codec for
/// `I`, so the compiler optimises that codec as it would in an application.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct HarnessId<I>(I);

impl<I: BenchIdentity> Identity for HarnessId<I> {
    type Addr = I::Addr;

    fn addr(&self) -> &I::Addr {
        self.0.addr()
    }

    fn generation(&self) -> u64 {
        self.0.generation()
    }

    fn placeholder(addr: &I::Addr) -> Self {
        Self(I::placeholder(addr))
    }
}

/// Encodes a datagram to the node under test in the given wire format.
pub(crate) fn write<I: BenchIdentity>(
    wire: Wire,
    from: I,
    message: Message<I>,
    updates: &[Member<I>],
) -> Vec<u8> {
    // `foca` 2.0.0 writes the update count even if it is zero.
    let ends_with_number =
        wire == Wire::Foca2 && updates.is_empty() && !matches!(message, Message::Announce { .. });
    let members = updates.iter().map(|member| Member {
        id: HarnessId(member.id.clone()),
        incarnation: member.incarnation,
        state: member.state,
    });
    let mut bytes = packet(HarnessId(from), HarnessId(I::numbered(0)), message)
        // With a stale incarnation, the node would respond with an update.
        .incarnation(updates.first().map_or(0, |member| member.incarnation))
        .members(members)
        .bytes(wire);
    if ends_with_number {
        bytes.extend([0, 0]);
    }
    bytes
}

/// Decodes a datagram in the given wire format.
pub(crate) fn read<I: BenchIdentity>(wire: Wire, datagram: &[u8]) -> Decoded<I> {
    let packet = Packet::read(wire, datagram);
    Decoded {
        message: packet.header.message,
        members: packet.members.len(),
    }
}

/// A count of datagrams and their bytes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct Traffic {
    pub(crate) datagrams: u64,
    pub(crate) bytes: u64,
}

/// A stand-in for a socket that counts sent datagrams.
#[derive(Debug, Default)]
pub(crate) struct SendCounter {
    datagrams: u64,
    bytes: u64,
    /// Copies of the sent datagrams, collected only during [`observe`].
    kept: Option<Vec<Vec<u8>>>,
}

impl SendCounter {
    /// Counts a sent datagram.
    pub(crate) fn record(&mut self, datagram: &[u8]) {
        self.datagrams += 1;
        self.bytes += black_box(datagram).len() as u64;
        if let Some(kept) = &mut self.kept {
            kept.push(datagram.to_vec());
        }
    }

    /// Returns the traffic counted so far.
    pub(crate) const fn total(&self) -> Traffic {
        Traffic {
            datagrams: self.datagrams,
            bytes: self.bytes,
        }
    }
}

/// Runs `step` on the node and returns the decoded datagrams that it sent.
pub(crate) fn observe<P: BenchNode>(node: &mut P, step: impl FnOnce(&mut P)) -> Vec<Decoded> {
    node.sent_mut().kept = Some(Vec::new());
    step(node);
    let kept = node.sent_mut().kept.take().unwrap_or_default();
    kept.iter().map(|datagram| node.read(datagram)).collect()
}
