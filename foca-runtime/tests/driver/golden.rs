//! The examples with generations in `docs/PROTOCOL.md`. A node plays member a, and must send the
//! document's bytes in response to those of member b.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use foca_runtime::io::Instant;
use foca_runtime::metadata::NamedEvent;
use foca_runtime::protocol::{Member, Node};
use foca_runtime::{Config, NodeConfig, NodeId, PostcardCodec, View};
use siphasher::sip::SipHasher24;

const NOW: Instant = Instant::ZERO;

const ACK: u8 = 1;
const EXTENSION: u8 = 15;

/// Offsets in a datagram between a and b.
const KIND: usize = 7;
const ECHO: usize = 35;
const NONCE: usize = ECHO + 4;
const BODY: usize = NONCE + 4;

const CHECKSUM_BYTES: usize = 4;

fn id(host: u8, generation: u64) -> NodeId {
    NodeId::new(SocketAddr::from(([10, 0, 0, host], 7_946)), generation)
}

fn a() -> NodeId {
    id(1, 1_800_000_000_000)
}

fn b() -> NodeId {
    id(2, 1_800_000_000_250)
}

fn page(name: &str) -> String {
    let path = format!("{}/../docs/{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).expect(&path)
}

/// Returns the fields of the example with this label.
fn fields(label: &str) -> Vec<Vec<u8>> {
    let document = page("PROTOCOL.md");
    let prefix = format!("{label:<14}");
    let line = document.lines().find_map(|line| line.strip_prefix(&prefix));
    let byte = |hex| u8::from_str_radix(hex, 16).expect("two hex digits");
    let fields = line.expect(label).split('|');
    fields
        .map(|field| field.split_whitespace().map(byte).collect())
        .collect()
}

fn example(label: &str) -> Vec<u8> {
    fields(label).concat()
}

fn without_checksum(datagram: &[u8]) -> &[u8] {
    &datagram[..datagram.len() - CHECKSUM_BYTES]
}

/// Appends the CRC-32 of section 2.1.
fn with_checksum(bytes: &[u8]) -> Vec<u8> {
    let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0xEDB8_8320);
    let add = |crc: u32, byte: &u8| (0..8).fold(crc ^ u32::from(*byte), shift);
    let crc = !bytes.iter().fold(u32::MAX, add);
    [bytes, &crc.to_be_bytes()].concat()
}

struct Conversation {
    node: Node<NodeId, PostcardCodec>,
    /// The header of b's extension datagrams.
    header: Vec<u8>,
}

impl Conversation {
    fn new() -> Self {
        let config = NodeConfig::new(a(), PostcardCodec)
            .config(Config::lan())
            .random_seed(1)
            .name("db1")
            .tags([("role", "primary")]);
        let mut node = Node::new(config, NOW).expect("a valid configuration");
        node.merge(NOW, [Member::alive(b())]);
        let header = example("b: sums")[..BODY].to_vec();
        Self { node, header }
    }

    fn send(&mut self, datagram: &[u8]) {
        assert_eq!(self.node.handle_datagram(NOW, datagram), Ok(()));
    }

    fn send_body(&mut self, label: &str) {
        self.send(&with_checksum(
            &[&self.header[..], &example(label)].concat(),
        ));
    }

    /// Returns the only datagram of this kind that the node has to send.
    fn receive(&mut self, kind: u8) -> Vec<u8> {
        while self.node.poll_event().is_some() {}
        let mut out = [0; 1_500];
        let mut sent = Vec::new();
        while let Some((_, len)) = self.node.poll_transmit(NOW, &mut out) {
            sent.extend((out[KIND] == kind).then(|| out[..len].to_vec()));
        }
        assert_eq!(sent.len(), 1, "{sent:02x?}");
        sent.remove(0)
    }

    fn expect_body(&mut self, label: &str) {
        let datagram = self.receive(EXTENSION);
        let body = &without_checksum(&datagram)[BODY..];
        assert_eq!(body, example(label), "{label}: {body:02x?}");
    }
}

/// Rule: 2.6
#[test]
fn node_sends_the_documented_bytes() {
    let mut talk = Conversation::new();
    talk.send(&example("b: Ping"));
    assert_eq!(talk.receive(ACK), example("a: Ack"));

    talk.send(&example("b: sums"));
    let mut listing = without_checksum(&talk.receive(EXTENSION)).to_vec();
    // The node's nonce is random. Member b echoes it from now on, which verifies its address.
    talk.header[ECHO..NONCE].copy_from_slice(&listing[NONCE..BODY]);
    listing[NONCE..BODY].copy_from_slice(&[0x09, 0x0a, 0x0b, 0x0c]);
    assert_eq!(with_checksum(&listing), example("a: whole"));

    talk.node.handle_timeout(NOW);
    talk.expect_body("a: news");
    talk.send_body("b: want");
    talk.expect_body("a: value");

    let changed = talk.node.set_tags(NOW, [("role", "replica")]);
    changed.expect("short tags");
    talk.send_body("b: patch");
    talk.expect_body("a: patch");

    let sent = talk.node.send_event(NOW, &NamedEvent::new("deploy", "v2"));
    sent.expect("a short event");
    talk.send_body("b: want event");
    talk.expect_body("a: event");

    talk.send_body("b: query");
    let query = talk.node.poll_query().expect("a query");
    assert_eq!((&*query.name, &*query.payload), ("load", &b"1m"[..]));
    let responded = talk.node.respond(&query, 0, b"0.7");
    responded.expect("a short response");
    talk.expect_body("a: response");
}

/// Rule: 2.5, 2.6
#[test]
fn names_and_digests_follow_from_their_definitions() {
    const EVENT_BIT: u64 = 1 << 32;
    let hash = |k1, parts: &[&[u8]]| SipHasher24::new_with_keys(0, k1).hash(&parts.concat());
    let (value, event) = (fields("a: value"), fields("a: event"));
    let identity = &value[2];
    let address = &identity[..7];
    let tags = value[7..].concat();
    let changed = [&tags[..16], b"replica", &tags[23..]].concat();
    let content = event[6..].concat();
    let value_name = hash(2, &[address]) & !EVENT_BIT;
    let event_name = hash(2, &[identity, &1_u32.to_le_bytes(), &content]) | EVENT_BIT;

    let document = page("PROTOCOL.md");
    let generation = a().generation().to_le_bytes();
    for (item, name, version, content) in [
        ("the first tags", value_name, 1_u32, tags),
        ("the changed tags", value_name, 2, changed),
        ("the event", event_name, 1, content),
    ] {
        let numbers = [&name.to_le_bytes()[..], &generation, &version.to_le_bytes()].concat();
        let digest = hash(3, &[&numbers, &content]) as u32;
        let row = format!("| {item} | `{name:016x}` | {version} | `{digest:08x}` |");
        assert!(document.contains(&row), "missing: {row}");
    }
}

/// Rule: 2.7
#[test]
fn status_example_has_the_fingerprint_of_both_members() {
    let view: View = [a(), b()].into_iter().collect();
    let field = format!(r#""view":"{:012x}""#, view.fingerprint());
    assert!(page("PROTOCOL.md").contains(&field), "missing: {field}");
}

#[test]
fn rules_that_a_member_owes_exist() {
    let (protocol, rules) = (page("PROTOCOL.md"), page("RULES.md"));
    let (_, section) = protocol.split_once("### 1.2 ").expect("section 1.2");
    let (section, _) = section.split_once("\n## ").expect("another section");
    let words = section.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let is_rule = |word: &&str| word.contains('-') && word.ends_with(|c: char| c.is_ascii_digit());
    let owed: BTreeSet<&str> = words.filter(is_rule).collect();
    assert!(owed.contains("PROBE-6") && owed.contains("META-3"));
    for rule in owed {
        let definition = format!("* **{rule}** ");
        assert!(
            rules.contains(&definition) || protocol.contains(&definition),
            "{rule}"
        );
    }
}
