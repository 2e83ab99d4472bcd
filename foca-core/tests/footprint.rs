//! Memory usage per member and allocations per datagram.

use crate::support;

use std::net::{Ipv4Addr, SocketAddr};

use foca_codec::PostcardCodec;
use foca_core::{Codec, Config, Identity, Instant, Member, Message, State};
use support::counting::{Heap, measure};
use support::wire::packet;
use support::{Id, NamedId, Node, node, on_both_wires, seconds};

/// Cluster sizes at which the hash index has just doubled, so spare capacity is at its peak.
const JUST_GROWN: [u32; 9] = [15, 29, 57, 113, 225, 449, 897, 1_793, 7_169];

fn id(n: u32) -> Id {
    let addr = SocketAddr::from((Ipv4Addr::from(0x0A00_0000 + n), 7_000));
    Id {
        addr,
        generation: 0,
    }
}

fn all_members(members: u32, incarnation: u32, state: State) -> impl Iterator<Item = Member<Id>> {
    (1..=members).map(move |n| Member {
        id: id(n),
        incarnation,
        state,
    })
}

/// Returns a config in which gossip is the only periodic task that runs.
fn gossip_only(members: u32) -> Config {
    Config::lan()
        .with(|settings| {
            settings.members_max = settings.members_max.max(members as usize);
            settings.probe_period = seconds(1_000_000);
            settings.datagram_bytes_max = 1_400;
        })
        .expect("valid config")
}

/// Drains all datagrams and events, and returns the number of datagrams.
fn drain<I>(node: &mut Node<I>, now: Instant) -> usize
where
    I: Identity,
    PostcardCodec: Codec<I>,
{
    let mut out = [0; 2_000];
    let mut sent = 0;
    while node.poll_transmit(now, &mut out).is_some() {
        sent += 1;
    }
    while node.poll_event().is_some() {}
    sent
}

/// Runs gossip rounds until the update queue is empty.
fn drain_updates(node: &mut Node) {
    let mut idle_rounds = 0;
    while idle_rounds < 30 {
        let now = node.poll_timeout().expect("gossip timer is armed");
        node.handle_timeout(now);
        idle_rounds = if drain(node, now) == 0 {
            idle_rounds + 1
        } else {
            0
        };
    }
}

/// Returns the heap bytes per member after `scenario`, relative to a node with a single member.
fn bytes_per_member(members: u32, scenario: impl Fn(&mut Node, u32)) -> f64 {
    let kept_bytes = |known: u32| {
        let config = gossip_only(members);
        let live = || {
            let mut node = node(id(0), config, 3);
            scenario(&mut node, known);
            assert_eq!(node.members().len(), known as usize);
            node
        };
        measure(live).1.kept_bytes
    };
    (kept_bytes(members) - kept_bytes(1)) as f64 / f64::from(members - 1)
}

fn restored(node: &mut Node, members: u32) {
    node.restore(Instant::ZERO, all_members(members, 0, State::Alive));
    drain(node, Instant::ZERO);
}

fn queued(node: &mut Node, members: u32) {
    node.merge(Instant::ZERO, all_members(members, 0, State::Alive));
    drain(node, Instant::ZERO);
}

fn queued_and_sent(node: &mut Node, members: u32) {
    queued(node, members);
    drain_updates(node);
}

fn all_suspected(node: &mut Node, members: u32) {
    queued(node, members);
    node.merge(Instant::ZERO, all_members(members, 0, State::Suspect));
    drain(node, Instant::ZERO);
}

fn all_suspected_and_refuted(node: &mut Node, members: u32) {
    all_suspected(node, members);
    node.merge(Instant::ZERO, all_members(members, 1, State::Alive));
    drain_updates(node);
}

fn assert_bytes_per_member(bytes: f64, members: u32, name: &str, scenario: fn(&mut Node, u32)) {
    let measured = bytes_per_member(members, scenario);
    println!("{members} members, {name}: {measured:.1} bytes each");
    assert!(measured <= bytes, "{members} {name}: {measured:.1}");
}

/// In a large cluster, a member without a pending update costs at most 96 bytes.
#[test]
fn idle_member_costs_96_bytes() {
    for members in [10_000, 65_537] {
        assert_bytes_per_member(96.0, members, "restored", restored);
    }
    for members in [10_000, 40_000] {
        assert_bytes_per_member(96.0, members, "told", queued_and_sent);
        assert_bytes_per_member(96.0, members, "refuted", all_suspected_and_refuted);
    }
}

/// A member costs at most 140 bytes in small tables and in tables that have just grown.
#[test]
fn small_tables_cost_140_bytes_a_member() {
    for members in (10..40).chain(JUST_GROWN).chain([100, 1_000]) {
        assert_bytes_per_member(140.0, members, "restored", restored);
    }
    for members in [10, 15, 29, 113, 897, 1_793] {
        assert_bytes_per_member(140.0, members, "told", queued_and_sent);
        assert_bytes_per_member(140.0, members, "refuted", all_suspected_and_refuted);
    }
}

/// A suspect costs at most 280 bytes, and a member with a queued update at most 180.
#[test]
fn suspect_costs_280_bytes() {
    for members in (10..40).chain(JUST_GROWN).chain([1_000, 10_000]) {
        assert_bytes_per_member(180.0, members, "queued", queued);
        // This includes the suspicion tag and the flag for whether the suspect was probed.
        assert_bytes_per_member(280.0, members, "suspected", all_suspected);
    }
}

/// Encodes one `Ping` per round, each carrying the same members at the next incarnation.
fn pings<I: Identity>(config: &Config, local: I, from: I, ids: &[I], rounds: u32) -> Vec<Vec<u8>>
where
    PostcardCodec: Codec<I>,
{
    let ping = |round| {
        let alive = |id: &I| Member {
            incarnation: round,
            ..Member::alive(id.clone())
        };
        packet(from.clone(), local.clone(), Message::Ping { number: 7 })
            .members(ids.iter().map(alive))
            .bytes(config.wire)
    };
    (0..rounds).map(ping).collect()
}

/// Measures heap usage while the node handles and acks `datagrams`, one per second to stay below
/// the limit of 32 replies per peer.
fn measure_acks<I: Identity>(node: &mut Node<I>, from: u64, datagrams: &[Vec<u8>]) -> Heap
where
    PostcardCodec: Codec<I>,
{
    let response = || {
        for (second, datagram) in (from..).zip(datagrams) {
            let now = support::at(second);
            assert_eq!(node.handle_datagram(now, datagram), Ok(()));
            assert!(drain(node, now) > 0);
        }
    };
    measure(response).1
}

/// Applying a hundred updates that each change a record does not allocate.
#[test]
fn changes_allocate_nothing() {
    for members in [1_000, 10_000] {
        for config in on_both_wires(&gossip_only(members)) {
            let mut node = node(id(0), config.clone(), 3);
            queued(&mut node, members);
            let ids: Vec<Id> = (0..100).map(|n| id(1 + n * 7 % members)).collect();
            let datagrams = pings(&config, id(0), id(5), &ids, 30);
            let (first, rest) = datagrams.split_at(10);
            measure_acks(&mut node, 1, first);
            let before = node.stats().updates_applied;
            let heap = measure_acks(&mut node, 20, rest);
            assert_eq!(node.stats().updates_applied - before, 100 * 20);
            assert_eq!((heap.allocations, heap.kept_bytes), (0, 0), "{members}");
        }
    }
}

/// Applying a hundred redundant updates does not allocate.
#[test]
fn known_members_allocate_nothing() {
    for config in on_both_wires(&gossip_only(1_000)) {
        let mut node = node(id(0), config.clone(), 3);
        restored(&mut node, 1_000);
        let ids: Vec<Id> = (1..=100).map(id).collect();
        let known = vec![pings(&config, id(0), id(5), &ids, 1).remove(0); 20];
        measure_acks(&mut node, 1, &known[..2]);
        let heap = measure_acks(&mut node, 10, &known);
        assert_eq!((heap.allocations, heap.kept_bytes), (0, 0));
    }
}

/// With heap-allocated identities, a datagram costs at most one allocation per identity.
#[test]
fn heap_names_are_allocated_once() {
    let named = |n: usize| NamedId(format!("member-{n}.example"));
    let ids: Vec<NamedId> = (1..=20).map(named).collect();
    for config in on_both_wires(&gossip_only(1_000)) {
        let mut node = node(named(0), config.clone(), 3);
        let others = (1..=1_000).map(|n| Member::alive(named(n)));
        node.restore(Instant::ZERO, others);
        drain(&mut node, Instant::ZERO);
        let datagrams = pings(&config, named(0), named(5), &ids, 30);
        let (first, rest) = datagrams.split_at(10);
        measure_acks(&mut node, 1, first);
        let heap = measure_acks(&mut node, 20, rest);
        // The source, the destination, the updates, and the peers that urgent gossip goes to.
        let names = 2 + ids.len() + config.indirect_probes;
        let max = (rest.len() * names) as u64;
        assert!(heap.allocations <= max, "{heap:?}, at most {max}");
    }
}
