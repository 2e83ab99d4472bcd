//! Extension datagrams, and the mark by which nodes advertise support for them.

use crate::support;

use std::cell::RefCell;
use std::rc::Rc;

use foca_core::{Config, ConfigError, Extension, Instant, Member, Reject, State, Wire};
use support::{
    Cluster, Id, Node, addr, at, id, member, millis, node, salted, seconds, start_cluster,
};

/// The offset of the payload, after the magic, version and cluster tag.
const PAYLOAD: usize = 7;

fn extended(config: &Config) -> Config {
    config
        .with(|settings| settings.extensions = true)
        .expect("valid config")
}

fn pair(own: &Config, other: &Config) -> [Node; 2] {
    let mut nodes = [node(id(0), own.clone(), 1), node(id(1), other.clone(), 2)];
    for (number, node) in (0..).zip(&mut nodes) {
        node.restore(Instant::ZERO, [Member::alive(id(1 - number))]);
    }
    nodes
}

/// Encodes an extension datagram from `from` to `id(to)`.
fn encode_extension(from: &mut Node, to: u16, echo: u32, content: &[u8]) -> Vec<u8> {
    let mut out = [0; 1_232];
    let sent = from
        .send_extension(Instant::ZERO, &id(to), echo, &mut out, |_, out| {
            out[..content.len()].copy_from_slice(content);
            content.len()
        })
        .map(|transmit| (*transmit.to, transmit.len))
        .expect("fits a datagram");
    assert_eq!(sent.0, addr(to));
    out[..sent.1].to_vec()
}

fn receive_extension(node: &mut Node, datagram: &[u8]) -> Extension<Id> {
    assert_eq!(node.handle_datagram(Instant::ZERO, datagram), Ok(()));
    node.take_extension().expect("extension is accepted")
}

/// Rule: EXT-1
#[test]
fn payload_is_delivered_once() {
    let on = extended(&Config::lan());
    let [mut one, mut other] = pair(&on, &on);
    let datagram = encode_extension(&mut one, 1, 0, b"hello");
    assert_eq!(datagram[PAYLOAD], 15);
    let extension = receive_extension(&mut other, &datagram);
    assert_eq!(
        (extension.from, &*extension.content),
        (id(0), &b"hello"[..])
    );
    assert_eq!(other.take_extension(), None);
    // The next datagram discards an extension that the caller has not taken.
    assert_eq!(other.handle_datagram(Instant::ZERO, &datagram), Ok(()));
    let gossip = leave_notice(&mut one, &mut other);
    assert_eq!(other.handle_datagram(Instant::ZERO, &gossip), Ok(()));
    assert_eq!(other.take_extension(), None);
}

/// Makes `one` leave and returns its leave notice, as an example of a non-extension datagram.
fn leave_notice(one: &mut Node, other: &mut Node) -> Vec<u8> {
    let mut out = [0; 1_232];
    while other.poll_transmit(Instant::ZERO, &mut out).is_some() {}
    one.leave(Instant::ZERO);
    let sent = one.poll_transmit(Instant::ZERO, &mut out);
    let len = sent.expect("leave notice").len;
    out[..len].to_vec()
}

/// Rule: EXT-1
#[test]
fn extensions_can_be_disabled() {
    let on = extended(&Config::lan());
    let [mut one, mut other] = pair(&on, &Config::lan());
    let datagram = encode_extension(&mut one, 1, 0, b"hello");
    let rejected = other.handle_datagram(Instant::ZERO, &datagram);
    assert_eq!(rejected, Err(Reject::Undecodable));
    let mut out = [0; 1_232];
    let sent = other.send_extension(Instant::ZERO, &id(0), 0, &mut out, |_, _| 1);
    assert_eq!(sent, None);
    let foca2 = Config::lan().foca2();
    let rejected = foca2.with(|settings| settings.extensions = true);
    assert_eq!(rejected, Err(ConfigError::Extensions));
    assert_eq!(on.foca2().wire, Wire::Foca2);
}

/// Rule: EXT-2
#[test]
fn unknown_and_down_senders_are_ignored() {
    let on = extended(&Config::lan());
    let [mut one, mut other] = pair(&on, &on);
    let datagram = encode_extension(&mut one, 1, 0, b"hello");
    for record in [None, Some(State::Down)] {
        let mut receiver = node(id(1), on.clone(), 3);
        receiver.restore(Instant::ZERO, record.map(|state| member(0, 0, state)));
        assert_eq!(receiver.handle_datagram(Instant::ZERO, &datagram), Ok(()));
        assert_eq!(receiver.take_extension(), None, "{record:?}");
    }
    // A datagram from an unknown sender also discards the pending extension.
    let mut unverified = node(id(9), on, 4);
    unverified.restore(Instant::ZERO, [Member::alive(id(1))]);
    let from_unknown = encode_extension(&mut unverified, 1, 0, b"junk");
    assert_eq!(other.handle_datagram(Instant::ZERO, &datagram), Ok(()));
    assert_eq!(other.handle_datagram(Instant::ZERO, &from_unknown), Ok(()));
    assert_eq!(other.take_extension(), None);
}

/// Rule: EXT-3
#[test]
fn responses_are_limited_until_nonce_is_echoed() {
    let on = extended(&Config::lan());
    let [mut one, mut other] = pair(&on, &on);
    let request = encode_extension(&mut one, 1, 0, b"who are you?");
    let first = receive_extension(&mut other, &request);
    assert_eq!(first.room, request.len() * 3);
    let response = encode_extension(&mut other, 0, first.nonce, b"and you?");
    let response = receive_extension(&mut one, &response);
    assert_eq!(
        response.room,
        usize::MAX,
        "echoed nonce should lift the limit"
    );
    let request = encode_extension(&mut one, 1, response.nonce, b"ha");
    assert_eq!(receive_extension(&mut other, &request).room, usize::MAX);
}

/// Rule: EXT-4
#[test]
fn extensions_are_rate_limited() {
    let on = extended(&Config::lan());
    let limited = on.with(|settings| settings.bytes_per_second_max = 2_000.try_into().ok());
    let [mut one, _] = pair(&limited.expect("valid config"), &on);
    let mut out = [0; 1_232];
    let mut send = || {
        let sent = one.send_extension(Instant::ZERO, &id(1), 0, &mut out, |_, out| out.len());
        sent.map(|transmit| transmit.len)
    };
    assert_eq!([send(), send()], [Some(1_232), None]);
    assert_eq!(one.stats().datagrams_withheld, 1);
    assert_eq!(one.stats().bytes_sent, 1_232);
}

/// Starts capturing the payloads of datagrams with the given message types.
fn record(network: &mut Cluster, kinds: [u8; 2]) -> Rc<RefCell<Vec<Vec<u8>>>> {
    let recorded = Rc::new(RefCell::new(Vec::new()));
    let tape = Rc::clone(&recorded);
    network.tap(move |_, _, _, datagram| {
        if kinds.contains(&datagram[PAYLOAD]) {
            let payload = &datagram[PAYLOAD..datagram.len() - 4];
            tape.borrow_mut().push(payload.to_vec());
        }
    });
    recorded
}

/// Rule: EXT-5
#[test]
fn empty_pings_and_acks_carry_mark() {
    let on = extended(&Config::lan());
    let mut network = start_cluster(5, &on, 1, id);
    network.run_for(seconds(60));
    let marked = record(&mut network, [0, 1]);
    network.run_for(seconds(60));
    let marked = marked.take();
    assert!(marked.len() > 500);
    assert!(marked.iter().all(|payload| payload.ends_with(&[0, 0])));

    let mut network = start_cluster(5, &Config::lan(), 1, id);
    network.run_for(seconds(60));
    let unmarked = record(&mut network, [0, 1]);
    network.run_for(seconds(60));
    let lengths = |all: &[Vec<u8>]| all.iter().map(Vec::len).max();
    assert_eq!(
        lengths(&marked),
        lengths(&unmarked.take()).map(|len| len + 2)
    );
}

fn knows_support(network: &mut Cluster, n: u16, other: u16) -> bool {
    network
        .with(&addr(n), |node, _| {
            // Enough draws to hit every member of a small cluster.
            let drawn = (0..100).filter_map(|_| node.draw_extended());
            drawn.collect::<Vec<_>>().contains(&id(other))
        })
        .expect("node exists")
}

/// Rule: EXT-5
#[test]
fn support_is_tracked_across_changes() {
    let on = extended(&Config::lan());
    let off = Config::lan();
    let mut network = start_cluster(4, &on, 2, id);
    network.with(&addr(3), |node, now| node.set_config(now, off.clone()));
    network.run_for(seconds(60));
    for (n, other) in [(0, 1), (1, 0), (1, 2), (2, 1)] {
        assert!(knows_support(&mut network, n, other), "{n} {other}");
        assert!(!knows_support(&mut network, n, 3), "{n}");
    }
    // One node is downgraded to a version without extensions.
    network.with(&addr(2), |node, now| node.set_config(now, off));
    network.run_for(seconds(60));
    assert!(knows_support(&mut network, 0, 1) && !knows_support(&mut network, 0, 2));
    // Another starts a new generation, whose support for extensions is unknown.
    network.with(&addr(1), |node, now| {
        node.set_identity(
            now,
            Id {
                generation: 1,
                ..id(1)
            },
        )
    });
    network.run_for(millis(500));
    let known = network.with(&addr(0), |node, _| node.draw_extended());
    assert!(
        known != Some(Some(id(1))),
        "old generation should be forgotten"
    );
}

/// Rule: EXT-6
#[test]
fn mark_is_sent_under_constant_updates() {
    let on = extended(&Config::lan());
    let mut network = start_cluster(6, &on, 3, id);
    network.run_for(seconds(5));
    let mut bare = 0;
    let pings = record(&mut network, [0, 0]);
    for round in 0..2_000_u32 {
        network.with(&addr((round % 6) as u16), |node, now| {
            let update = Member::alive(id(1_000 + (round % 50) as u16));
            // Invented members would be suspected, and a ping of a suspect never has the mark.
            let state = State::Down;
            let incarnation = round / 50;
            node.merge(
                now,
                [Member {
                    incarnation,
                    state,
                    ..update
                }],
            );
        });
        network.run_for(millis(50));
    }
    let pings = pings.take();
    bare += pings
        .iter()
        .filter(|datagram| datagram.ends_with(&[0, 0]))
        .count();
    assert!(bare * 16 > pings.len(), "{bare} of {}", pings.len());
    assert!(bare * 4 < pings.len(), "the others should carry updates");
}

/// Rule: EXT-7, EXT-8
#[test]
fn join_reveals_support_immediately() {
    // A joiner pings a new seed after its `Challenge`, and a known one only after its `Feed`.
    for (knows_seed, round_trips) in [(false, 2), (true, 3)] {
        let on = extended(&Config::lan());
        let mut network = start_cluster(5, &on, 4, id);
        network.run_for(seconds(60));
        // No reordering: the seed ignores the mark of a `Ping` that overtakes the `Announce`.
        network.set_link(foca_sim_network::Link {
            latency: millis(1)..=millis(1),
            ..Default::default()
        });

        let mut joiner = node(id(9), on, 9);
        joiner.restore(at(60), knows_seed.then(|| Member::alive(id(0))));
        network.insert(addr(9), joiner);
        network.with(&addr(9), |node, now| node.announce(now, &addr(0)));
        network.run_for(millis(2 * round_trips));
        assert!(knows_support(&mut network, 9, 0), "{knows_seed}");
        assert!(knows_support(&mut network, 0, 9), "{knows_seed}");
    }
}

/// A full member challenges each ping, so a ping for each of its lists would never end.
/// Rule: EXT-7
#[test]
fn list_of_a_full_member_causes_one_ping() {
    let full = Config::lan().with(|settings| settings.members_max = 3);
    let mut network = start_cluster(4, &full.expect("valid config"), 4, id);
    network.run_for(seconds(30));
    network.insert(addr(9), node(id(9), extended(&Config::lan()), 9));
    network.with(&addr(9), |node, now| node.announce(now, &addr(0)));
    network.run_for(seconds(10));

    let received = |network: &Cluster| {
        let stats = network.node_stats(&addr(9)).expect("node exists");
        stats.datagrams_delivered
    };
    let before = received(&network);
    network.run_for(seconds(30));
    // Each probe gets an ack and a challenge, and the reply to that gets a list.
    let per_probe = (received(&network) - before) / 30;
    assert!((3..=5).contains(&per_probe), "{per_probe} datagrams");
}

/// Rule: EXT-7
#[test]
fn greet_reveals_support() {
    let on = extended(&Config::lan());
    let off = Config::lan();
    for (other, supported) in [(&on, true), (&off, false)] {
        let mut network = Cluster::new(salted(5));
        for (n, node) in (0..).zip(pair(&on, other)) {
            network.insert(addr(n), node);
        }
        let with_node = |network: &mut Cluster, act: fn(&mut Node, Instant) -> Option<bool>| {
            network.with(&addr(0), act).expect("node exists")
        };
        let known = with_node(&mut network, |node, now| {
            node.greet(now, &id(1));
            node.is_extended(&id(1))
        });
        assert_eq!(known, None);
        network.run_for(millis(5));
        let known = with_node(&mut network, |node, _| node.is_extended(&id(1)));
        assert_eq!(known, Some(supported));
        assert_eq!(
            with_node(&mut network, |node, _| node.is_extended(&id(2))),
            None
        );
    }
}

/// Returns what member 0 knows of member 1 after one greeting. `prepare` gives that something to send.
fn support_after_greeting(config: &Config, prepare: fn(&mut Node)) -> Option<bool> {
    let [mut one, _] = pair(&extended(&Config::lan()), config);
    let mut other = support::node_with(id(1), config.clone(), support::Policy::everything(), 2);
    other.restore(Instant::ZERO, [Member::alive(id(0))]);
    let exchange = |from: &mut Node, to: &mut Node| {
        for (destination, datagram) in support::transmits(from, Instant::ZERO) {
            if destination == to.identity().addr {
                assert_eq!(to.handle_datagram(Instant::ZERO, &datagram), Ok(()));
            }
        }
    };
    prepare(&mut other);
    one.greet(Instant::ZERO, &id(1));
    exchange(&mut one, &mut other);
    exchange(&mut other, &mut one);
    one.is_extended(&id(1))
}

/// Rule: EXT-5
#[test]
fn ack_of_a_greeting_reveals_support_while_updates_are_pending() {
    let (on, off) = (extended(&Config::lan()), Config::lan());
    let updates: [fn(&mut Node); 4] = [
        |node| node.merge(at(0), [member(2, 0, State::Alive)]),
        |node| node.merge(at(0), [member(2, 0, State::Suspect)]),
        |node| node.merge(at(0), [member(0, 1, State::Alive)]),
        |node| assert!(node.broadcast(at(0), b"item").is_ok()),
    ];
    for (index, update) in updates.into_iter().enumerate() {
        assert_eq!(support_after_greeting(&on, update), Some(true), "{index}");
        assert_eq!(support_after_greeting(&off, update), Some(false), "{index}");
    }
    // A suspicion of the receiver takes the place of the mark.
    let suspect = |node: &mut Node| node.merge(at(0), [member(0, 0, State::Suspect)]);
    assert_eq!(support_after_greeting(&on, suspect), None);
}

/// Rule: EXT-5
#[test]
fn draw_finds_only_supporting_member() {
    let mut node = node(id(0), extended(&Config::lan()), 1);
    node.merge(at(0), (1..1_000).map(|n| Member::alive(id(n))));
    assert_eq!(node.draw_extended(), None);
    node.note_extended(&id(7));
    for _ in 0..20 {
        assert_eq!(node.draw_extended(), Some(id(7)));
    }
    node.merge(at(0), [member(7, 0, State::Down)]);
    assert_eq!(node.draw_extended(), None);
    node.merge(at(0), [member(7, 1, State::Alive)]);
    assert_eq!(node.draw_extended(), Some(id(7)));
}
