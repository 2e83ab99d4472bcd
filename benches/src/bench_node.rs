//! A single node under test, of any implementation.

use std::hint::black_box;
use std::time::Duration;

use foca_core::{Identity, Member, Wire};
use foca_core_support::wire::{Packet, packet};
use serde::{Deserialize, Serialize};

use crate::Make;
use crate::identity::{Id, Name};

/// Longest datagram, in bytes: the default of `foca`.
pub(crate) const DATAGRAM_BYTES_MAX: usize = 1_400;
/// How often an update is sent: as often as possible, so that a backlog lasts.
pub(crate) const TRANSMISSIONS_MAX: u8 = u8::MAX;
/// Time between two rounds of gossip.
pub(crate) const GOSSIP_PERIOD: Duration = Duration::from_millis(200);
/// Members contacted in a round of gossip.
pub(crate) const GOSSIP_MEMBERS: usize = 3;
/// Longer than any measurement.
pub(crate) const NEVER: Duration = Duration::from_secs(1 << 30);

/// What a node does besides answering.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Duty {
    /// Nothing. Time advances only with datagrams.
    Answer,
    /// The same, with updates that are not used up.
    Tell,
    /// Rounds of gossip without probes, and updates that are not used up.
    Gossip,
}

/// A measured node. Its output is taken, ready to be sent.
pub(crate) trait Peer<I = Id>: Sized {
    /// Creates a node that knows no other, for a cluster of about `members`. `room` is the number
    /// of members that fit into a datagram.
    fn new(make: Make, members: usize, duty: Duty, room: usize) -> Self;

    /// A datagram from `from` to this node.
    fn write(&self, from: I, message: Message<I>, updates: &[Member<I>]) -> Vec<u8>;

    /// Reads a datagram of this node.
    fn read(&self, datagram: &[u8]) -> Seen<I>;

    /// Adds members without passing them on.
    fn restore(&mut self, others: &[I], incarnation: u32);

    /// Adds members and passes them on.
    fn merge(&mut self, others: &[I], incarnation: u32);

    /// Verifies the addresses of these members to the node.
    fn trust(&mut self, others: &[I]);

    /// Handles a datagram of a member.
    ///
    /// # Panics
    ///
    /// If it is rejected.
    fn receive(&mut self, datagram: &[u8]);

    /// Advances time to the next round of gossip.
    fn gossip(&mut self);

    /// Active members.
    fn members(&self) -> usize;

    /// The known incarnation of this member.
    fn incarnation(&self, id: &I) -> Option<u32>;

    /// A counter that grows with every change of the node's member list.
    fn changes(&self) -> u64;

    /// What it has sent.
    fn sent(&self) -> &Sent;

    /// The same, mutable.
    fn sent_mut(&mut self) -> &mut Sent;
}

/// The contents of a datagram.
#[derive(Debug, PartialEq)]
pub(crate) struct Seen<I = Id> {
    pub(crate) message: Message<I>,
    /// Number of member records.
    pub(crate) members: usize,
}

/// What a datagram says.
pub(crate) type Message<I = Id> = foca_core::Message<Peers<I>>;

/// An identity in the datagrams that are written and read here, with the bytes of `I`. It is another type, so that only
/// the measured node uses the codec for `I`, and the compiler builds that as it does in a program.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Peers<I>(I);

impl<I: Name> Identity for Peers<I> {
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

/// A datagram to the measured node, as `foca` writes it on this wire.
pub(crate) fn write<I: Name>(
    wire: Wire,
    from: I,
    message: Message<I>,
    updates: &[Member<I>],
) -> Vec<u8> {
    // The published crate writes the number of updates also if there are none.
    let ends_with_number =
        wire == Wire::Foca2 && updates.is_empty() && !matches!(message, Message::Announce { .. });
    let members = updates.iter().map(|it| Member {
        id: Peers(it.id.clone()),
        incarnation: it.incarnation,
        state: it.state,
    });
    let mut bytes = packet(Peers(from), Peers(I::numbered(0)), message)
        // Below the known one, the node would answer with an update.
        .incarnation(updates.first().map_or(0, |it| it.incarnation))
        .members(members)
        .bytes(wire);
    if ends_with_number {
        bytes.extend([0, 0]);
    }
    bytes
}

/// Reads a datagram that `foca` wrote on this wire.
pub(crate) fn read<I: Name>(wire: Wire, datagram: &[u8]) -> Seen<I> {
    let packet = Packet::read(wire, datagram);
    Seen {
        message: packet.header.message,
        members: packet.members.len(),
    }
}

/// Counts the datagrams that were sent.
#[derive(Debug, Default)]
pub(crate) struct Sent {
    datagrams: u64,
    bytes: u64,
    /// The datagrams themselves, while `observe` runs.
    kept: Option<Vec<Vec<u8>>>,
}

impl Sent {
    /// Takes a datagram, as a socket would.
    pub(crate) fn take(&mut self, datagram: &[u8]) {
        self.datagrams += 1;
        self.bytes += black_box(datagram).len() as u64;
        if let Some(kept) = &mut self.kept {
            kept.push(datagram.to_vec());
        }
    }

    /// The number of datagrams, and of their bytes.
    pub(crate) const fn total(&self) -> [u64; 2] {
        [self.datagrams, self.bytes]
    }
}

/// Does one step, and returns the contents of all datagrams that it caused.
pub(crate) fn observe<P: Peer>(peer: &mut P, step: impl FnOnce(&mut P)) -> Vec<Seen> {
    peer.sent_mut().kept = Some(Vec::new());
    step(peer);
    let kept = peer.sent_mut().kept.take().unwrap_or_default();
    kept.iter().map(|datagram| peer.read(datagram)).collect()
}
