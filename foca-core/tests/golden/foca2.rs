//! `Wire::Foca2` datagrams recorded from the `foca` crate, version 2.0.0.
//!
//! The sender is a = 127.0.0.1:8000. It knows b = 10.0.0.2:7946 as alive, c = [2001:db8::1]:9000 as
//! suspect at incarnation 1 and d = 10.0.0.4:7946 as down, and has queued the broadcasts "hello"
//! and "AB".

use crate::support;

use std::net::SocketAddr;

use foca_core::{Config, Event, Instant, Member, Message, Periodic, Reject, State, Timer, Wire};
use support::wire::{Packet, next_ping, packet, receive};
use support::{Node, Policy, drain_events, seconds, transmits, unsalted_node};

use State::{Alive, Down, Suspect};

const NOW: Instant = Instant::ZERO;

const ANNOUNCE: &str = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 02 8a 3e 06";
const GOSSIP: &str = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 02 8a 3e 08 00 03 \
    01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 01 01 \
    00 0a 00 00 02 8a 3e 00 00 00 0a 00 00 04 8a 3e 00 02 \
    00 05 68 65 6c 6c 6f 00 02 41 42";
const BROADCAST: &str = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 02 8a 3e 09 \
    00 05 68 65 6c 6c 6f 00 02 41 42";
const FEED: &str = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 02 8a 3e 07 00 01 \
    01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 01 01 \
    00 05 68 65 6c 6c 6f 00 02 41 42";
const ACK_9: &str = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 02 8a 3e 01 09 00 03 \
    01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 01 01 \
    00 0a 00 00 02 8a 3e 00 00 00 0a 00 00 04 8a 3e 00 02 \
    00 05 68 65 6c 6c 6f 00 02 41 42";
const LEAVE: &str = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 02 8a 3e 08 00 04 \
    00 7f 00 00 01 c0 3e 00 02 \
    01 20 01 0d b8 00 00 00 00 00 00 00 00 00 00 00 01 a8 46 01 01 \
    00 0a 00 00 04 8a 3e 00 02 00 0a 00 00 02 8a 3e 00 00 \
    00 05 68 65 6c 6c 6f 00 02 41 42";
const EMPTY_GOSSIP: &str = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 02 8a 3e 08 00 00";

fn bytes(hex: &str) -> Vec<u8> {
    let byte = |hex| u8::from_str_radix(hex, 16).expect("two hex digits");
    hex.split_whitespace().map(byte).collect()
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

/// Returns the records of nodes b, c and d.
fn records() -> [Member<SocketAddr>; 3] {
    let c = addr("[2001:db8::1]:9000");
    let d = addr("10.0.0.4:7946");
    [(b(), 0, Alive), (c, 1, Suspect), (d, 0, Down)].map(|(id, incarnation, state)| Member {
        id,
        incarnation,
        state,
    })
}

type GoldenNode = Node<SocketAddr>;

/// Creates node a with `updates` queued in order.
fn node_a(updates: impl IntoIterator<Item = Member<SocketAddr>>) -> GoldenNode {
    let task = Some(Periodic {
        every: seconds(1),
        members: 2,
    });
    let config = Config::simple().foca2().with(|settings| {
        settings.periodic_gossip = task;
        settings.suspicion = seconds(600).into();
    });
    let mut node = unsalted_node(a(), config.expect("valid config"), Policy::versions(), 1);
    node.merge(NOW, updates);
    node
}

fn spread_items(node: &mut GoldenNode) {
    for item in [&b"hello"[..], b"AB"] {
        node.broadcast(NOW, item)
            .expect("broadcast fits a datagram");
    }
}

/// Verifies b's address by acking a probe, which lifts the anti-amplification limit.
fn verify_b(node: &mut GoldenNode) -> Instant {
    loop {
        let (now, target, number) = next_ping(node);
        if target == b() {
            let ack = packet(b(), a(), Message::Ack { number });
            assert_eq!(receive(node, now, &ack), Ok(()));
            return now;
        }
    }
}

/// Runs the node until it sends `message` to b, and returns the datagram.
fn first(node: &mut GoldenNode, message: &Message<SocketAddr>) -> Vec<u8> {
    let mut now = NOW;
    loop {
        for (to, bytes) in transmits(node, now) {
            let packet: Packet<SocketAddr> = Packet::read(Wire::Foca2, &bytes);
            if to == b() && packet.header.message == *message {
                return bytes;
            }
        }
        now = node.poll_timeout().expect("joined node has a timer");
        node.handle_timeout(now);
    }
}

/// Rule: 3.1
#[test]
fn announce_is_identical() {
    let mut node = node_a([]);
    assert_eq!(node.announce(NOW, &b()), Ok(()));
    let message = Message::Announce { nonce: 0, proof: 0 };
    assert_eq!(first(&mut node, &message), bytes(ANNOUNCE));
}

/// Among updates with equal transmit counts, the `foca` crate sends the largest first and this
/// crate the oldest, so the test queues them by size.
/// Rule: 3.1
#[test]
fn gossip_is_identical() {
    let [b, c, d] = records();
    let mut node = node_a([c, b, d]);
    spread_items(&mut node);
    assert_eq!(first(&mut node, &Message::Gossip), bytes(GOSSIP));
}

/// Rule: 3.1
#[test]
fn broadcast_is_identical() {
    let mut node = node_a(records());
    spread_items(&mut node);
    assert_eq!(first(&mut node, &Message::Broadcast), bytes(BROADCAST));
}

/// Rule: 3.1
#[test]
fn feed_is_identical() {
    let [record_b, record_c, record_d] = records();
    let mut node = node_a([record_b]);
    let now = verify_b(&mut node);
    node.restore(now, [record_c, record_d]);
    spread_items(&mut node);
    let announce = packet(b(), a(), Message::Announce { nonce: 0, proof: 0 });
    assert_eq!(receive(&mut node, now, &announce), Ok(()));
    let feed = first(&mut node, &Message::Feed { echo: 0 });
    assert_eq!(feed, bytes(FEED));
}

/// Rule: 3.1
#[test]
fn ack_is_identical() {
    let [record_b, c, d] = records();
    let mut node = node_a([c, record_b, d]);
    spread_items(&mut node);
    let now = verify_b(&mut node);
    let ping = packet(b(), a(), Message::Ping { number: 9 });
    assert_eq!(receive(&mut node, now, &ping), Ok(()));
    let ack = first(&mut node, &Message::Ack { number: 9 });
    assert_eq!(ack, bytes(ACK_9));
}

/// A leave puts the node's own `Down` record first, because it has the lowest transmit count.
/// Rule: 3.1
#[test]
fn leave_is_identical() {
    let [record_b, c, d] = records();
    let mut node = node_a([c, d, record_b]);
    spread_items(&mut node);
    let now = verify_b(&mut node);
    node.leave(now);
    assert_eq!(first(&mut node, &Message::Gossip), bytes(LEAVE));
}

/// An `Ack` without updates has a member count of zero. Unlike the `foca` crate, the node sends no
/// empty `Gossip`.
#[test]
fn ack_without_updates_has_zero_count() {
    let mut node = node_a([]);
    node.restore(NOW, [records()[0]]);
    let ping = packet(b(), a(), Message::Ping { number: 9 });
    assert_eq!(receive(&mut node, NOW, &ping), Ok(()));
    let expected = EMPTY_GOSSIP.replace("08 00 00", "01 09 00 00");
    let ack = transmits(&mut node, NOW);
    assert_eq!(ack, [(b(), bytes(&expected))]);
    // Stop before a probe can fail and queue an update.
    let until = NOW + node.config().probe_period;
    let mut timers = vec![];
    while let Some((now, timer)) = node.next_timer().filter(|(at, _)| *at < until) {
        timers.push(timer);
        node.handle_timeout(now);
        for (_, bytes) in transmits(&mut node, now) {
            let packet: Packet<SocketAddr> = Packet::read(Wire::Foca2, &bytes);
            assert_ne!(packet.header.message, Message::Gossip);
        }
    }
    assert!(timers.contains(&Timer::Gossip));
}

fn node_b() -> GoldenNode {
    unsalted_node(b(), Config::simple().foca2(), Policy::versions(), 1)
}

/// Rule: 3.1
#[test]
fn published_datagrams_are_accepted() {
    let [_, c, d] = records();
    let sender = Member::alive(a());
    let items = [&b"hello"[..], b"AB"];
    for (datagram, members, items) in [
        (ANNOUNCE, &[sender][..], &[][..]),
        (GOSSIP, &[sender, c, d], &items),
        (BROADCAST, &[sender], &items),
        (FEED, &[sender, c], &items),
        (ACK_9, &[sender, c, d], &items),
        (EMPTY_GOSSIP, &[sender], &[]),
    ] {
        let mut node = node_b();
        assert_eq!(node.handle_datagram(NOW, &bytes(datagram)), Ok(()));
        let mut known: Vec<_> = node.all_members().copied().collect();
        known.sort_by_key(|member| members.iter().position(|peer| peer == member));
        assert_eq!(known, members);
        let received = node.broadcasts().received.iter();
        assert!(received.map(|(item, _)| item).eq(items));
    }
    let mut node = node_b();
    assert_eq!(node.handle_datagram(NOW, &bytes(LEAVE)), Ok(()));
    assert_eq!(node.member(&a()).map(|member| member.state), Some(Down));
    assert_eq!(node.all_members().count(), 3);
    let events = drain_events(&mut node);
    assert!(events.contains(&Event::MemberDown(a())));
}

/// Malformed datagrams are rejected without side effects, whereas the `foca` crate adds their
/// sender first.
/// Rule: 3.1, RCV-6
#[test]
fn edge_cases_are_validated() {
    const HEADER: &str = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 02 8a 3e";
    let rejected = Err(Reject::Undecodable);
    for (what, tail, expected) in [
        ("header without a count", "08", Ok(())),
        ("count of zero", "08 00 00", Ok(())),
        (
            "turn undead with a member",
            "0a 00 01 00 0a 00 00 04 8a 3e 00 02",
            Ok(()),
        ),
        ("message type 11", "0b", rejected),
        ("truncated message", "00", rejected),
        ("trailing byte", "08 00", rejected),
        ("announce with trailing bytes", "06 00 00", rejected),
        ("count of one without a member", "08 00 01", rejected),
        ("state 3", "08 00 01 00 0a 00 00 04 8a 3e 00 03", rejected),
        (
            "address family 2",
            "08 00 01 02 0a 00 00 04 8a 3e 00 00",
            rejected,
        ),
        (
            "incarnation beyond 16 bits",
            "08 00 01 00 0a 00 00 04 8a 3e ff ff 04 00",
            rejected,
        ),
        ("empty item", "09 00 00 00", rejected),
        (
            "empty item after a valid item",
            "09 00 01 41 00 00",
            rejected,
        ),
    ] {
        let mut node = node_b();
        let datagram = bytes(&format!("{HEADER} {tail}"));
        assert_eq!(node.handle_datagram(NOW, &datagram), expected, "{what}");
        let known = usize::from(expected.is_ok());
        assert_eq!(node.all_members().count(), known, "{what}");
        assert!(node.broadcasts().received.is_empty(), "{what}");
    }
    let overlong = "00 7f 00 00 01 c0 be 00 80 00 00 0a 00 00 02 8a 3e 08 00 00";
    assert_eq!(node_b().handle_datagram(NOW, &bytes(overlong)), Ok(()));
    let elsewhere = "00 7f 00 00 01 c0 3e 00 00 0a 00 00 03 8a 3e 08 ff ff ff";
    let result = node_b().handle_datagram(NOW, &bytes(elsewhere));
    assert_eq!(result, Err(Reject::NotForMe));
    assert_eq!(node_b().handle_datagram(NOW, &[]), rejected);
}
