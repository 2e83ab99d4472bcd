//! The `Wire::Native` examples of `docs/PROTOCOL.md`, checked against the document, the encoder and
//! the decoder.

use crate::support;

use std::net::SocketAddr;

use foca_core::{Config, Instant, Member, Message, Periodic, State, Wire};
use support::wire::{Packet, exchange, next_ping, packet, receive, sent};
use support::{Node, Policy, VarLenId, seconds, unsalted_node};

use State::{Alive, Down, Left, Suspect};

const NOW: Instant = Instant::ZERO;

/// One datagram per message type, with fields separated as in the document. The checksums were
/// computed with zlib.
const EXAMPLES: [&str; 13] = [
    // Ping
    "f0 ca | 01 | 00 00 00 00 | 00 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 00 00 07 | 75 7d 21 bf",
    // Ack
    "f0 ca | 01 | 00 00 00 00 | 01 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 00 00 07 | ea a7 a2 21",
    // PingReq
    "f0 ca | 01 | 00 00 00 00 | 02 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 00 00 07 | 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 | 63 db 71 73",
    // IndirectPing
    "f0 ca | 01 | 00 00 00 00 | 03 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 00 00 07 | 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 | cc 9f e3 34",
    // IndirectAck
    "f0 ca | 01 | 00 00 00 00 | 04 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 00 00 07 | 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 | 36 a2 10 63",
    // ForwardedAck
    "f0 ca | 01 | 00 00 00 00 | 05 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 00 00 07 | 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 | 99 e6 82 24",
    // Announce
    "f0 ca | 01 | 00 00 00 00 | 06 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 01 02 03 04 | 05 06 07 08 | 64 37 c8 15",
    // Feed
    "f0 ca | 01 | 00 00 00 00 | 07 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 05 06 07 08 | 00 01 | 01 01 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 | 60 19 75 c4",
    // Gossip
    "f0 ca | 01 | 00 00 00 00 | 08 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 02 | 01 01 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 | 02 80 80 04 00 0a 00 00 04 8a 3e | 00 05 68 65 6c 6c 6f | 00 02 41 42 | fc c5 be 6a",
    // Broadcast
    "f0 ca | 01 | 00 00 00 00 | 09 | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 05 68 65 6c 6c 6f | 00 02 41 42 | 1f 32 9b 05",
    // TurnUndead
    "f0 ca | 01 | 00 00 00 00 | 0a | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 05 06 07 08 | 00 01 | 02 04 00 0a 00 00 02 8a 3e | 1a 28 6a 44",
    // Challenge
    "f0 ca | 01 | 00 00 00 00 | 0b | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 05 06 07 08 | 09 0a 0b 0c | d0 7a c9 60",
    // Nack
    "f0 ca | 01 | 00 00 00 00 | 0e | 00 7f 00 00 01 c0 3e | ac 02 | 00 0a 00 00 02 8a 3e | 00 00 00 07 | 01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 | c9 29 b3 53",
];

/// A short challenge, between identities that have a generation and a name.
const SHORT_CHALLENGE: &str = "f0 ca | 01 | 00 00 00 00 | 0b | 00 7f 00 00 01 c0 3e 00 00 | 00 | 00 0a 00 00 02 8a 3e 07 01 62 | fa f9 f8 f7 | 09 0a 0b 0c | a2 25 ad 62";

fn bytes(example: &str) -> Vec<u8> {
    let digits = example.split_whitespace().filter(|hex| *hex != "|");
    let byte = |hex| u8::from_str_radix(hex, 16).expect("two hex digits");
    digits.map(byte).collect()
}

fn addr(text: &str) -> SocketAddr {
    text.parse().expect("valid address")
}

fn a() -> SocketAddr {
    addr("127.0.0.1:8000")
}

fn b() -> SocketAddr {
    addr("10.0.0.2:7946")
}

fn c() -> SocketAddr {
    addr("[2001:db8::1]:9000")
}

fn d() -> SocketAddr {
    addr("10.0.0.4:7946")
}

fn record(id: SocketAddr, incarnation: u32, state: State) -> Member<SocketAddr> {
    Member {
        id,
        incarnation,
        state,
    }
}

/// Returns the decoded examples, all sent by a at incarnation 300 to b.
fn packets() -> Vec<Packet<SocketAddr>> {
    let target = c();
    let origin = c();
    let number = 7;
    let echo = 0x0506_0708;
    let cookie = 0x090a_0b0c;
    let from_a = |message| packet(a(), b(), message).incarnation(300);
    let items: [&[u8]; 2] = [b"hello", b"AB"];
    vec![
        from_a(Message::Ping { number }),
        from_a(Message::Ack { number }),
        from_a(Message::PingReq { target, number }),
        from_a(Message::IndirectPing { origin, number }),
        from_a(Message::IndirectAck { target, number }),
        from_a(Message::ForwardedAck { origin, number }),
        from_a(Message::Announce {
            nonce: 0x0102_0304,
            proof: echo,
        }),
        from_a(Message::Feed { echo }).members([record(c(), 1, Suspect)]),
        from_a(Message::Gossip)
            .members([record(c(), 1, Suspect), record(d(), 65_536, Down)])
            .items(&items),
        from_a(Message::Broadcast).items(&items),
        from_a(Message::TurnUndead { echo }).members([record(b(), 4, Down)]),
        from_a(Message::Challenge { echo, cookie }),
        from_a(Message::Nack { origin, number }),
    ]
}

/// Rule: 2.3
#[test]
fn examples_match_document() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/PROTOCOL.md");
    let document = std::fs::read_to_string(path).expect("readable docs/PROTOCOL.md");
    for example in EXAMPLES.into_iter().chain([SHORT_CHALLENGE]) {
        assert!(
            document.contains(example),
            "missing from docs/PROTOCOL.md: {example}"
        );
    }
}

/// Rule: 2.3
#[test]
fn examples_have_documented_meaning() {
    for (example, packet) in EXAMPLES.iter().zip(packets()) {
        assert_eq!(packet.bytes(Wire::Native), bytes(example), "{packet:?}");
        assert_eq!(Packet::read(Wire::Native, &bytes(example)), packet);
    }
}

/// Rule: 2.3, ADDR-14
#[test]
fn long_seed_sends_the_short_challenge() {
    let [long, short] = [(a(), "a".repeat(200)), (b(), "b".into())].map(|(addr, name)| VarLenId {
        addr,
        generation: 7,
        name,
    });
    let mut seed = unsalted_node(long.clone(), Config::simple(), Policy::default(), 1);
    // The seed refutes this, and so its incarnation differs from the placeholder's.
    let suspicion = Member {
        id: long.clone(),
        incarnation: 299,
        state: Suspect,
    };
    seed.merge(NOW, [suspicion]);

    let nonce = 0x0506_0708;
    let request = packet(short, long, Message::Announce { nonce, proof: 0 });
    let (_, mut reply) = exchange(&mut seed, NOW, &request).remove(0);
    // Each implementation makes its cookies in its own way.
    if let Message::Challenge { cookie, .. } = &mut reply.header.message {
        *cookie = 0x090a_0b0c;
    }
    assert_eq!(reply.bytes(Wire::Native), bytes(SHORT_CHALLENGE));
}

type GoldenNode = Node<SocketAddr>;

/// Creates node a at incarnation 300, with the `known` members and no pending updates.
fn node_a(known: impl IntoIterator<Item = Member<SocketAddr>>) -> GoldenNode {
    let config = Config::simple().with(|settings| settings.suspicion = seconds(600).into());
    let mut node = unsalted_node(a(), config.expect("valid config"), Policy::everything(), 1);
    node.restore(NOW, [Member::alive(b())]);
    let suspicion = packet(b(), a(), Message::Gossip).members([record(a(), 299, Suspect)]);
    let mut sent = exchange(&mut node, NOW, &suspicion);
    while sent.iter().any(|(_, packet)| !packet.members.is_empty()) {
        sent = exchange(
            &mut node,
            NOW,
            &packet(b(), a(), Message::Ping { number: 1 }),
        );
    }
    node.restore(NOW, known);
    node
}

fn with_items(node: &mut GoldenNode) {
    for item in [&b"hello"[..], b"AB"] {
        node.broadcast(NOW, item)
            .expect("broadcast fits a datagram");
    }
}

/// Runs the node until it sends b a packet that matches `wanted`, and returns that packet.
fn wait_for(
    node: &mut GoldenNode,
    wanted: impl Fn(&Packet<SocketAddr>) -> bool,
) -> Packet<SocketAddr> {
    let mut now = NOW;
    loop {
        for (to, sent) in sent(node, now) {
            if to == b() && wanted(&sent) {
                return sent;
            }
        }
        now = node.poll_timeout().expect("joined node has a timer");
        node.handle_timeout(now);
    }
}

/// Delivers `request` and returns the only response.
fn respond_to(node: &mut GoldenNode, request: Packet<SocketAddr>) -> Packet<SocketAddr> {
    let mut responses = exchange(node, NOW, &request);
    assert_eq!(responses.len(), 1, "{responses:?}");
    assert_eq!(responses[0].0, b());
    responses.remove(0).1
}

/// Makes the core send one packet per example. The caller replaces the random probe numbers and
/// tokens.
fn written() -> Vec<Packet<SocketAddr>> {
    let known = || [Member::alive(c())];
    let from = |src, message| packet(src, a(), message);
    let number = 7;
    let nonce = 0x0506_0708;
    let is_ping = |sent: &Packet<_>| matches!(sent.header.message, Message::Ping { .. });
    let is = |message| move |sent: &Packet<_>| sent.header.message == message;

    let ping = wait_for(&mut node_a([]), is_ping);
    let ack = respond_to(&mut node_a([]), from(b(), Message::Ping { number }));
    let ping_req = wait_for(
        &mut node_a(known()),
        |packet| matches!(packet.header.message, Message::PingReq { target, .. } if target == c()),
    );
    let target = b();
    let ping_for_c = from(c(), Message::PingReq { target, number });
    let indirect_ping = respond_to(&mut node_a(known()), ping_for_c);
    let origin = c();
    let ping_from_c = from(b(), Message::IndirectPing { origin, number });
    let indirect_ack = respond_to(&mut node_a([]), ping_from_c);
    let ack_for_b = from(c(), Message::IndirectAck { target, number });
    let forwarded_ack = respond_to(&mut node_a(known()), ack_for_b);

    let echo = 0;
    let cookie = nonce;
    let challenge = from(b(), Message::Challenge { echo, cookie });
    let announce = respond_to(&mut node_a([]), challenge);
    let mut feeder = node_a([]);
    let (now, _, number) = next_ping(&mut feeder);
    let result = receive(&mut feeder, now, &from(b(), Message::Ack { number }));
    assert_eq!(result, Ok(()));
    feeder.restore(now, [record(c(), 1, Suspect)]);
    let announced = from(b(), Message::Announce { nonce, proof: 0 });
    let feed = respond_to(&mut feeder, announced.clone());

    let mut gossiper = node_a([]);
    gossiper.merge(NOW, [record(c(), 1, Suspect), record(d(), 65_536, Down)]);
    with_items(&mut gossiper);
    let gossip = wait_for(&mut gossiping(gossiper), is(Message::Gossip));
    let mut broadcaster = node_a([]);
    with_items(&mut broadcaster);
    let broadcast = wait_for(&mut broadcaster, is(Message::Broadcast));
    let mut accuser = node_a([record(c(), 0, Alive), record(b(), 4, Down)]);
    let turn_undead = respond_to(&mut accuser, announced.clone());
    let mut challenger = node_a(known());
    challenger.merge(NOW, [record(b(), 4, Left)]);
    let unverified = announced.incarnation(5);
    let challenge = respond_to(&mut challenger, unverified);
    vec![
        ping,
        ack,
        ping_req,
        indirect_ping,
        indirect_ack,
        forwarded_ack,
        announce,
        feed,
        gossip,
        broadcast,
        turn_undead,
        challenge,
        nack(),
    ]
}

/// Returns the `Nack` that a sends to b after an indirect probe of c times out.
fn nack() -> Packet<SocketAddr> {
    let target = c();
    let number = 7;
    let mut relay = node_a([Member::alive(target)]);
    let request = packet(b(), a(), Message::PingReq { target, number });
    assert_eq!(receive(&mut relay, NOW, &request), Ok(()));
    let is_nack =
        |packet: &Packet<SocketAddr>| matches!(packet.header.message, Message::Nack { .. });
    wait_for(&mut relay, is_nack)
}

fn gossiping(mut node: GoldenNode) -> GoldenNode {
    let task = Some(Periodic {
        every: seconds(1),
        members: 2,
    });
    let config = node
        .config()
        .with(|settings| settings.periodic_gossip = task);
    let changed = node.set_config(NOW, config.expect("valid config"));
    assert_eq!(changed, Ok(()));
    node
}

fn copy_random_fields(example: &Message<SocketAddr>, written: &mut Message<SocketAddr>) {
    match (written, example) {
        (Message::Ping { number }, Message::Ping { number: theirs })
        | (Message::PingReq { number, .. }, Message::PingReq { number: theirs, .. })
        | (Message::Announce { nonce: number, .. }, Message::Announce { nonce: theirs, .. })
        | (Message::Challenge { cookie: number, .. }, Message::Challenge { cookie: theirs, .. }) => {
            assert_ne!(*number, 0);
            *number = *theirs;
        }
        _ => {}
    }
}

/// Rule: 2.2
#[test]
fn core_encodes_examples() {
    for (example, (mut written, expected)) in
        EXAMPLES.iter().zip(written().into_iter().zip(packets()))
    {
        copy_random_fields(&expected.header.message, &mut written.header.message);
        assert_eq!(written.bytes(Wire::Native), bytes(example), "{written:?}");
    }
}

/// Rule: 2.2
#[test]
fn core_decodes_examples() {
    for (example, packet) in EXAMPLES.iter().zip(packets()) {
        let mut node = unsalted_node(b(), Config::simple(), Policy::everything(), 1);
        node.restore(NOW, [Member::alive(a())]);
        assert_eq!(node.handle_datagram(NOW, &bytes(example)), Ok(()));
        let expected = record(a(), 300, Alive);
        assert_eq!(node.member(&a()), Some(&expected), "{packet:?}");
        if !matches!(packet.header.message, Message::TurnUndead { .. }) {
            for update in &packet.members {
                assert_eq!(node.member(&update.id), Some(update));
            }
        }
    }
}
