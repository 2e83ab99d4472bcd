//! Benchmark adapter for `kinship-core`, without encryption.

use std::hint::black_box;
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::Member;
use foca_sim::scenario::number;
use kinship_core::{Config, Identity, Instant, Node, Security, Transmit};
use kinship_proto::{Alive, Codec, Limits, Message, NodeId, PacketKind, Ping, WIRE_VERSION};

use crate::Implementation;
use crate::bench_node::{
    self, BenchNode, Decoded, GOSSIP_MEMBERS, GOSSIP_PERIOD, Mode, NEVER, SendCounter,
};
use crate::identity::Id;

/// Multiplier for the number of times each update is gossiped. It is high enough that the queue of
/// pending updates does not drain during a benchmark.
const RETRANSMIT_MULT: u32 = 1_000;

/// A member limit that no benchmark reaches.
const MEMBERS_MAX: usize = 1 << 20;

/// Number of `Ping`s that a node with default settings must receive before it stops piggybacking
/// the update about itself on its acks.
const OWN_UPDATE_PINGS: usize = 64;

/// The default cluster label of `kinship-core`.
const CLUSTER: &[u8] = b"default";

/// A `kinship_core::Node`, driven as its documentation prescribes.
pub(crate) struct Kinship {
    node: Node,
    now: Instant,
    sent: SendCounter,
    events: u64,
}

impl Kinship {
    /// Drains all datagrams and events, and polls the next deadline.
    fn drain(&mut self) {
        while let Some(transmit) = self.node.poll_transmit() {
            match transmit {
                Transmit::Datagram { to, payload } => {
                    black_box(to);
                    self.sent.record(&payload);
                }
                other @ (Transmit::Connect { .. }
                | Transmit::Stream { .. }
                | Transmit::Close { .. }) => panic!("unexpected {other:?}"),
            }
        }
        while let Some(event) = self.node.poll_event() {
            self.events += 1;
            black_box(event);
        }
        black_box(self.node.poll_timeout());
    }
}

impl BenchNode for Kinship {
    fn new(_: Implementation, _members: usize, mode: Mode, capacity: usize) -> Self {
        let mut config = Config::lan(Security::InsecurePlaintext);
        config.limits = limits(capacity);
        config.max_members = MEMBERS_MAX;
        config.max_new_members_per_packet = MEMBERS_MAX;
        config.probe_interval = NEVER;
        config.gossip_interval = GOSSIP_PERIOD;
        config.gossip_nodes = GOSSIP_MEMBERS;
        config.push_pull_interval = Duration::ZERO;
        config.push_pull_digest = false;
        config.reconnect_interval = Duration::ZERO;
        if mode != Mode::Respond {
            config.retransmit_mult = RETRANSMIT_MULT;
        }
        let myself = Id::new(0);
        let identity = Identity::new(name(myself), myself.addr).expect("a short name");
        Self {
            node: Node::new(config, identity, Instant::ZERO, 0xF0CA, &[7; 32])
                .expect("valid settings"),
            now: Instant::ZERO,
            sent: SendCounter::default(),
            events: 0,
        }
    }

    fn write(&self, from: Id, message: bench_node::Message, updates: &[Member<Id>]) -> Vec<u8> {
        let source = name(from);
        let target = name(Id::new(0));
        let names: Vec<String> = updates.iter().map(|update| name(update.id)).collect();
        let bench_node::Message::Ping { number: seq } = message else {
            panic!("{message:?} has no counterpart");
        };
        let mut messages = vec![Message::Ping(Ping {
            seq,
            target: node_id(&target),
            source: node_id(&source),
            source_addr: from.addr,
        })];
        messages.extend(
            updates.iter().zip(&names).map(|(update, name)| {
                Message::Alive(alive(name, update.id.addr, update.incarnation))
            }),
        );
        seal(&messages)
    }

    /// Decodes a datagram. `kinship-core` always includes the sender's own record, which is counted
    /// among the member records.
    fn read(&self, datagram: &[u8]) -> Decoded {
        let codec = codec();
        let mut datagram = datagram.to_vec();
        let payload = codec
            .open(PacketKind::Datagram, &mut datagram)
            .expect("a datagram");
        let mut decoded = Decoded {
            message: bench_node::Message::Gossip,
            members: 0,
        };
        for message in payload.iter() {
            if let Message::Ack { seq } = message {
                decoded.message = bench_node::Message::Ack { number: seq };
            } else if let Message::Alive(_) = message {
                decoded.members += 1;
            } else {
                panic!("unexpected {message:?}");
            }
        }
        decoded
    }

    /// Adds members without gossiping them. `incarnation` must be 0, because the API of
    /// `kinship-core` cannot set it.
    fn restore(&mut self, others: &[Id], incarnation: u32) {
        assert_eq!(incarnation, 0);
        for id in others {
            self.node
                .add_member(self.now, &name(*id), id.addr)
                .expect("room");
        }
        self.drain();
    }

    /// Adds members by delivering datagrams full of updates about them, because `kinship-core` has
    /// no merge API.
    fn merge(&mut self, others: &[Id], incarnation: u32) {
        let capacity = self.node.config().limits.udp_max_payload;
        let per_datagram = capacity / alive_bytes() - 2;
        for some in others.chunks(per_datagram) {
            let names: Vec<String> = some.iter().map(|id| name(*id)).collect();
            let messages: Vec<Message<'_>> = some
                .iter()
                .zip(&names)
                .map(|(id, name)| Message::Alive(alive(name, id.addr, incarnation)))
                .collect();
            self.node
                .handle_datagram(self.now, some[0].addr, &seal(&messages));
        }
        self.drain();
    }

    /// Pings the node until it stops gossiping about itself. `kinship-core` has no address
    /// validation, so nothing else is needed.
    fn verify_addresses(&mut self, others: &[Id]) {
        for id in others.iter().cycle().take(OWN_UPDATE_PINGS) {
            self.receive(&self.write(*id, bench_node::Message::Ping { number: 7 }, &[]));
        }
    }

    fn receive(&mut self, datagram: &[u8]) {
        let before = self.node.metrics().packets_received;
        self.node
            .handle_datagram(self.now, Id::new(1).addr, datagram);
        assert_eq!(self.node.metrics().packets_received, before + 1);
        self.drain();
    }

    fn gossip(&mut self) {
        self.now = self.node.poll_timeout().expect("a round of gossip");
        self.node.handle_timeout(self.now);
        self.drain();
    }

    fn members(&self) -> usize {
        self.node.members().count() - 1
    }

    fn incarnation(&self, id: &Id) -> Option<u32> {
        self.node
            .member(&name(*id))
            .map(|member| member.incarnation)
    }

    fn changes(&self) -> u64 {
        let incarnations = self
            .node
            .members()
            .map(|member| u64::from(member.incarnation));
        self.events + incarnations.sum::<u64>()
    }

    fn sent(&self) -> &SendCounter {
        &self.sent
    }

    fn sent_mut(&mut self) -> &mut SendCounter {
        &mut self.sent
    }
}

/// Returns a fixed-length node name, so that all records have the same size.
fn name(id: Id) -> String {
    format!("n{:06}", number(&id.addr).expect("a benchmark address"))
}

fn node_id(name: &str) -> NodeId<'_> {
    NodeId::new(name).expect("a short name")
}

fn alive(name: &str, addr: SocketAddr, inc: u32) -> Alive<'_> {
    Alive {
        inc,
        node: node_id(name),
        addr,
        meta: &[],
        vmin: 1,
        vmax: WIRE_VERSION,
        epoch: 0,
        features: 0,
    }
}

fn alive_bytes() -> usize {
    Message::Alive(alive(&name(Id::new(0)), Id::new(0).addr, 0)).encoded_len()
}

/// Returns limits under which a `Ping` or `Ack` carries exactly `capacity` member records.
fn limits(capacity: usize) -> Limits {
    let own_name = name(Id::new(0));
    let ping = Message::Ping(Ping {
        seq: 7,
        target: node_id(&own_name),
        source: node_id(&own_name),
        source_addr: Id::new(0).addr,
    });
    let count_bytes = 2;
    let bytes = codec().overhead() + count_bytes + ping.encoded_len() + capacity * alive_bytes();
    Limits {
        udp_max_payload: bytes,
        ..Limits::default()
    }
}

/// Returns a codec whose size limit admits any datagram.
fn codec() -> Codec {
    let limits = Limits {
        udp_max_payload: 65_507,
        ..Limits::default()
    };
    Codec::insecure_plaintext(CLUSTER, limits).expect("a short label")
}

fn seal(messages: &[Message<'_>]) -> Vec<u8> {
    let mut out = Vec::new();
    codec()
        .seal(PacketKind::Datagram, messages, &[0; 24], &mut out)
        .expect("room");
    out
}
