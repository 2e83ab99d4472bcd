//! A single-node test fixture with scripted peers.

use std::time::Duration;

use foca_core::{Config, Event, Instant, Member, Message, Reject, State, Wire};

use crate::wire::{Packet, packet, receive, sent};
use crate::{Id, Node, Policy, addr, drain_events, id, node_with};

/// The node under test, `id(0)`, and a virtual clock. The test sends datagrams on behalf of its
/// peers.
pub struct Fixture {
    pub node: Node,
    pub now: Instant,
}

impl Fixture {
    /// Creates a node with the live peers `id(1)` to `id(others)` and no pending updates.
    pub fn new(config: &Config, others: u16) -> Self {
        Self::with_broadcasts(config, Policy::default(), others)
    }

    /// Makes every peer ack a probe. That verifies the peer's address, so the node no longer limits
    /// the size of its replies to the peer.
    #[must_use]
    pub fn with_verified_peers(mut self) -> Self {
        // Two rounds, because every second probe goes to a ring neighbour.
        let rounds = 2 * (self.node.members().len() as u32 + 1);
        self.advance_acking(self.node.config().probe_period * rounds);
        self
    }

    pub fn with_broadcasts(config: &Config, broadcasts: Policy, others: u16) -> Self {
        let mut node = node_with(id(0), config.clone(), broadcasts, 7);
        let now = Instant::ZERO;
        node.restore(now, (1..=others).map(|n| Member::alive(id(n))));
        while node.poll_event().is_some() {}
        Self { node, now }
    }

    /// Delivers `message` from `id(from)` to the node.
    pub fn deliver(&mut self, from: u16, message: Message<Id>) -> Result<(), Reject> {
        self.deliver_with(from, message, &[])
    }

    /// Delivers `message` from `id(from)` to the node, with piggybacked updates.
    pub fn deliver_with(
        &mut self,
        from: u16,
        message: Message<Id>,
        members: &[Member<Id>],
    ) -> Result<(), Reject> {
        let packet = packet(id(from), *self.node.identity(), message);
        self.deliver_packet(&packet.members(members.iter().copied()))
    }

    pub fn deliver_packet(&mut self, packet: &Packet<Id>) -> Result<(), Reject> {
        receive(&mut self.node, self.now, packet)
    }

    /// Delivers `message` from `id(from)` and returns the packets that the node sends in response.
    ///
    /// # Panics
    ///
    /// Panics if the node rejects the message.
    pub fn exchange(&mut self, from: u16, message: Message<Id>) -> Vec<Packet<Id>> {
        assert_eq!(self.deliver(from, message), Ok(()));
        self.drain_sent()
    }

    pub fn drain_sent(&mut self) -> Vec<Packet<Id>> {
        let packets = sent(&mut self.node, self.now);
        assert!(
            packets
                .iter()
                .all(|(to, packet)| *to == packet.header.dst.addr)
        );
        packets.into_iter().map(|(_, packet)| packet).collect()
    }

    /// Advances the clock to the next timer and fires it, leaving outgoing datagrams queued.
    pub fn fire_timer(&mut self) {
        self.now = self.node.poll_timeout().expect("timer is armed");
        self.node.handle_timeout(self.now);
    }

    /// Advances the clock to the next timer, fires it and returns the packets sent.
    pub fn step(&mut self) -> Vec<Packet<Id>> {
        self.fire_timer();
        self.drain_sent()
    }

    /// Advances the clock by `duration`, firing each timer when due, and returns the packets sent.
    pub fn advance(&mut self, duration: Duration) -> Vec<Packet<Id>> {
        let end = self.now + duration;
        let mut all = Vec::new();
        while self.node.poll_timeout().is_some_and(|at| at <= end) {
            all.extend(self.step());
        }
        self.now = end;
        all
    }

    /// Advances the clock by `duration` while peers ack every `Ping`, and returns the packets sent.
    pub fn advance_acking(&mut self, duration: Duration) -> Vec<Packet<Id>> {
        let end = self.now + duration;
        let mut all = Vec::new();
        while self.node.poll_timeout().is_some_and(|at| at <= end) {
            let sent = self.step();
            for ping in &sent {
                self.ack_ping(ping);
            }
            all.extend(sent);
            all.extend(self.drain_sent());
        }
        self.now = end;
        all
    }

    /// Delivers the `Ack` for `ping`. Does nothing if the packet is not a `Ping`.
    pub fn ack_ping(&mut self, ping: &Packet<Id>) {
        if let Message::Ping { number } = ping.header.message {
            let ack = packet(ping.header.dst, ping.header.src, Message::Ack { number });
            assert_eq!(self.deliver_packet(&ack), Ok(()));
        }
    }

    /// Fires timers until the node sends a `Ping`, and returns its target and probe number.
    pub fn next_probe(&mut self) -> (u16, u32) {
        loop {
            for sent in self.step() {
                if let Message::Ping { number } = sent.header.message {
                    return (index_of(&sent.header.dst), number);
                }
            }
        }
    }

    pub fn wire(&self) -> Wire {
        self.node.config().wire
    }

    pub fn member(&self, n: u16) -> Option<Member<Id>> {
        self.node.member(&addr(n)).copied()
    }

    pub fn state(&self, n: u16) -> Option<State> {
        self.member(n).map(|member| member.state)
    }

    pub fn events(&mut self) -> Vec<Event<Id>> {
        drain_events(&mut self.node)
    }
}

/// Returns the number `n` from which the test identity `id(n)` was created. Works only for `n`
/// below 256.
pub fn index_of(id: &Id) -> u16 {
    match id.addr {
        std::net::SocketAddr::V4(addr) => addr.ip().octets()[3].into(),
        std::net::SocketAddr::V6(addr) => panic!("test addresses are IPv4, got {addr}"),
    }
}

/// Returns the number `n` of the receiver `id(n)` of each packet whose message matches the
/// predicate.
pub fn receivers(packets: &[Packet<Id>], is: impl Fn(&Message<Id>) -> bool) -> Vec<u16> {
    packets
        .iter()
        .filter(|packet| is(&packet.header.message))
        .map(|packet| index_of(&packet.header.dst))
        .collect()
}
