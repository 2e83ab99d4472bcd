//! A single-node test fixture with scripted peers.

use std::time::Duration;

use foca_core::{Config, Event, Instant, Member, Message, Reject, State, Wire};

use crate::wire::{Packet, packet, receive, sent};
use crate::{Id, Node, Policy, addr, id, node_with, told};

/// The node under test, `id(0)`, and a virtual clock. The test sends datagrams on behalf of its
/// peers.
pub struct Stage {
    pub node: Node,
    pub now: Instant,
}

impl Stage {
    /// Creates a node with the live peers `id(1)` to `id(others)` and no pending updates.
    pub fn new(config: &Config, others: u16) -> Self {
        Self::with_broadcasts(config, Policy::default(), others)
    }
}

impl Stage {
    /// Verifies every peer's address by acking a probe, which lifts the anti-amplification limit.
    #[must_use]
    pub fn acquainted(mut self) -> Self {
        // Two rounds, because every second probe goes to a ring neighbour.
        let rounds = 2 * (self.node.members().len() as u32 + 1);
        self.pass_in_peace(self.node.config().probe_period * rounds);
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
    pub fn tell(&mut self, from: u16, message: Message<Id>) -> Result<(), Reject> {
        self.tell_with(from, message, &[])
    }

    /// Delivers `message` from `id(from)` to the node, with piggybacked updates.
    pub fn tell_with(
        &mut self,
        from: u16,
        message: Message<Id>,
        members: &[Member<Id>],
    ) -> Result<(), Reject> {
        let packet = packet(id(from), *self.node.identity(), message);
        self.tell_packet(&packet.members(members.iter().copied()))
    }

    pub fn tell_packet(&mut self, packet: &Packet<Id>) -> Result<(), Reject> {
        receive(&mut self.node, self.now, packet)
    }

    /// Delivers `message` from `id(from)` and returns the packets that the node sends in response.
    ///
    /// # Panics
    ///
    /// Panics if the node rejects the message.
    pub fn ask(&mut self, from: u16, message: Message<Id>) -> Vec<Packet<Id>> {
        assert_eq!(self.tell(from, message), Ok(()));
        self.said()
    }
}

impl Stage {
    pub fn said(&mut self) -> Vec<Packet<Id>> {
        let said = sent(&mut self.node, self.now);
        assert!(
            said.iter()
                .all(|(to, packet)| *to == packet.header.dst.addr)
        );
        said.into_iter().map(|(_, packet)| packet).collect()
    }

    /// Advances the clock to the next timer and fires it, leaving outgoing datagrams queued.
    pub fn serve(&mut self) {
        self.now = self.node.poll_timeout().expect("a timer");
        self.node.handle_timeout(self.now);
    }

    /// Advances the clock to the next timer, fires it and returns the packets sent.
    #[expect(clippy::should_implement_trait, reason = "it never ends")]
    pub fn next(&mut self) -> Vec<Packet<Id>> {
        self.serve();
        self.said()
    }

    /// Advances the clock by `duration`, firing each timer when due, and returns the packets sent.
    pub fn pass(&mut self, duration: Duration) -> Vec<Packet<Id>> {
        let (end, mut all) = (self.now + duration, Vec::new());
        while self.node.poll_timeout().is_some_and(|at| at <= end) {
            all.extend(self.next());
        }
        self.now = end;
        all
    }

    /// Advances the clock by `duration` while peers ack every `Ping`, and returns the packets sent.
    pub fn pass_in_peace(&mut self, duration: Duration) -> Vec<Packet<Id>> {
        let (end, mut all) = (self.now + duration, Vec::new());
        while self.node.poll_timeout().is_some_and(|at| at <= end) {
            let said = self.next();
            for ping in &said {
                self.answer(ping);
            }
            all.extend(said);
            all.extend(self.said());
        }
        self.now = end;
        all
    }

    /// Delivers the `Ack` for `ping`. Does nothing if the packet is not a `Ping`.
    pub fn answer(&mut self, ping: &Packet<Id>) {
        if let Message::Ping { number } = ping.header.message {
            let ack = packet(ping.header.dst, ping.header.src, Message::Ack { number });
            assert_eq!(self.tell_packet(&ack), Ok(()));
        }
    }

    /// Fires timers until the node sends a `Ping`, and returns its target and probe number.
    pub fn next_probe(&mut self) -> (u16, u32) {
        loop {
            for said in self.next() {
                if let Message::Ping { number } = said.header.message {
                    return (name(&said.header.dst), number);
                }
            }
        }
    }
}

impl Stage {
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
        told(&mut self.node)
    }
}

/// Returns the `n` of `id(n)`, for `n` below 256.
pub fn name(id: &Id) -> u16 {
    match id.addr {
        std::net::SocketAddr::V4(addr) => addr.ip().octets()[3].into(),
        std::net::SocketAddr::V6(addr) => panic!("{addr} is no address of the scenarios"),
    }
}

/// Returns the destination index of each packet whose message matches the predicate.
pub fn receivers(packets: &[Packet<Id>], is: impl Fn(&Message<Id>) -> bool) -> Vec<u16> {
    packets
        .iter()
        .filter(|packet| is(&packet.header.message))
        .map(|packet| name(&packet.header.dst))
        .collect()
}
