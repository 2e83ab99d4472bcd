//! Recovering the incarnation after a restart under the same identity without saved state.

use crate::support;

use foca_core::{Config, Event, Instant, Member, Message, Rules, State};
use foca_sim_network::cluster::views_complete;
use support::fixture::Fixture;
use support::wire::{packet, receive};
use support::{
    Id, Node, addr, announce, events, form_cluster, id, id_gen, member, node, node_with_members,
    on_both_wires, seconds,
};

use State::{Alive, Suspect};

const NOW: Instant = Instant::ZERO;

/// Returns a config with `Rules::Native`. Under `Rules::Foca2`, a renewable identity can leave at
/// any incarnation.
fn native() -> Config {
    Config::lan()
}

fn joined(config: &Config) -> Node {
    node_with_members(config.clone(), (1..=5).map(|n| member(n, 0, Alive)))
}

fn own_record(incarnation: u32) -> support::wire::Packet<Id> {
    packet(id(1), id(0), Message::Gossip).members([member(0, incarnation, Alive)])
}

/// A node that restarted at incarnation 0 can still leave gracefully, without being reported as
/// failed.
/// Rule: REF-12
#[test]
fn leave_after_restart_is_accepted() {
    // Anti-entropy would be another way for the node to learn its old incarnation.
    let config = native()
        .with(|settings| settings.reconciliation = None)
        .expect("valid config");
    for seed in 0..4 {
        let mut network = form_cluster(8, &config, seed, id);
        let suspect = |node: &mut Node, now| node.merge(now, [member(5, 4, Suspect)]);
        network.with(&addr(5), suspect);
        network.run_for(seconds(60));
        assert_eq!(network.machine(&addr(5)).map(Node::incarnation), Some(5));
        // The restart is too quick to cause a suspicion.
        network.remove(&addr(5));
        network.insert(addr(5), node(id(5), config.clone(), 99));
        announce(&mut network, 5, 0);
        network.run_for(seconds(5));
        assert!(views_complete(&network));
        assert_eq!(network.machine(&addr(5)).map(Node::incarnation), Some(6));
        for n in 0..8 {
            events(&mut network, n);
        }
        network.with(&addr(5), |node, now| node.leave(now));
        network.run_for(seconds(30));
        for n in (0..8).filter(|n| *n != 5) {
            assert_eq!(events(&mut network, n), [Event::MemberLeft(id(5))], "{n}");
        }
    }
}

/// Rule: REF-11
#[test]
fn plain_address_resumes_incarnation() {
    for config in on_both_wires(&native()) {
        let mut network = form_cluster(5, &config, 3, addr);
        let suspicion = Member {
            id: addr(4),
            incarnation: 7,
            state: Suspect,
        };
        network.with(&addr(4), |node, now| node.merge(now, [suspicion]));
        network.run_for(seconds(10));
        network.remove(&addr(4));
        network.insert(addr(4), node(addr(4), config.clone(), 99));
        announce(&mut network, 4, 0);
        network.run_for(seconds(10));
        let returned = network.machine(&addr(4)).expect("node exists");
        assert_eq!(returned.incarnation(), 9);
        assert_eq!(returned.stats().incarnations_resumed, 1);
    }
}

/// A peer that sends an outdated incarnation gets a reminder: a `Gossip` that carries only its own
/// record.
/// Rule: REF-12
#[test]
fn lower_incarnation_is_reminded() {
    let mut fixture = Fixture::new(&native(), 5);
    fixture
        .node
        .merge(NOW, [member(1, 7, Alive), member(2, 3, Alive)]);
    let reminders_for = |fixture: &mut Fixture, message, incarnation| {
        // A merge gossips to random peers, which is no reminder.
        fixture.drain_sent();
        let sent = packet(id(1), id(0), message).incarnation(incarnation);
        assert_eq!(fixture.deliver_packet(&sent), Ok(()));
        let sent = fixture.drain_sent();
        let to_peer = sent.into_iter().filter(|packet| packet.header.dst == id(1));
        to_peer
            .filter(|packet| packet.header.message == Message::Gossip)
            .collect::<Vec<_>>()
    };
    let unverified = reminders_for(&mut fixture, Message::Ping { number: 0 }, 6);
    assert_eq!(unverified, [], "unverified peer should get no reminder");
    let mut fixture = fixture.with_verified_peers();
    fixture.node.merge(fixture.now, [member(9, 0, Alive)]);
    let before = fixture.node.stats().members_reminded;
    let reminders = reminders_for(&mut fixture, Message::Ping { number: 1 }, 6);
    assert_eq!(reminders.len(), 1);
    assert_eq!(reminders[0].members, [member(1, 7, Alive)]);
    assert_eq!(fixture.node.stats().members_reminded, before + 1);
    assert_eq!(
        reminders_for(&mut fixture, Message::Ping { number: 2 }, 7),
        []
    );
    let proof = 0;
    let announce = Message::Announce { nonce: 1, proof };
    assert_eq!(reminders_for(&mut fixture, announce, 0), []);
    assert_eq!(fixture.node.stats().members_reminded, before + 1);
}

/// `Rules::Foca2` sends no incarnation reminders, because it accepts renewable identities at any
/// incarnation.
/// Rule: REF-12
#[test]
fn foca2_rules_send_no_reminders() {
    for (config, reminders) in on_both_wires(&native()).into_iter().zip([1, 0]) {
        let mut fixture = Fixture::new(&config, 5).with_verified_peers();
        fixture.node.merge(fixture.now, [member(1, 7, Alive)]);
        fixture.exchange(1, Message::Ping { number: 1 });
        assert_eq!(fixture.node.stats().members_reminded, reminders);
    }
}

/// Incarnation reminders are rate limited per peer and probe period.
/// Rule: REF-12
#[test]
fn reminders_are_bounded() {
    let mut fixture = Fixture::new(&native(), 5).with_verified_peers();
    fixture
        .node
        .merge(fixture.now, [member(1, u32::MAX, Alive)]);
    fixture.advance_acking(seconds(20));
    let before = fixture.node.stats();
    let gossip = packet(id(1), id(0), Message::Gossip);
    let mut reminders = vec![];
    for _ in 0..1_000 {
        assert_eq!(fixture.deliver_packet(&gossip), Ok(()));
        reminders.extend(fixture.drain_sent());
    }
    // A quarter of the reply budget is reserved for small replies.
    let max = usize::from(fixture.node.config().replies_max) * 3 / 4 / 8;
    assert_eq!(reminders.len(), max);
    let bytes = |packet: &support::wire::Packet<Id>| packet.bytes(fixture.wire()).len();
    assert!(
        reminders
            .iter()
            .all(|format| bytes(format) <= 3 * bytes(&gossip))
    );
    let after = fixture.node.stats();
    assert_eq!(after.members_reminded - before.members_reminded, max as u64);
    let limited = after.replies_limited - before.replies_limited;
    assert_eq!(limited, 1_000 - max as u64);
}

/// An `Alive` record of the local node at a higher incarnation raises the incarnation past it,
/// saturating instead of renewing.
/// Rule: REF-11
#[test]
fn higher_own_incarnation_is_resumed() {
    for (config, last) in on_both_wires(&native()).into_iter().zip([u32::MAX, 65_535]) {
        let mut node = joined(&config);
        let steps = [(9, 10), (10, 10), (11, 12), (last - 1, last), (last, last)];
        for (claimed, raised) in steps {
            assert_eq!(receive(&mut node, NOW, &own_record(claimed)), Ok(()));
            assert_eq!(node.incarnation(), raised);
        }
        assert_eq!(node.stats().incarnations_resumed, 3);
        assert_eq!(node.stats().refutations, 0);
        let mut node = joined(&config);
        assert_eq!(receive(&mut node, NOW, &own_record(last)), Ok(()));
        assert_eq!((node.identity(), node.incarnation()), (&id(0), last));
        let earlier = packet(id(1), id(0), Message::Gossip).members([Member::alive(id_gen(0, 0))]);
        assert_eq!(receive(&mut node, NOW, &earlier), Ok(()));
        assert_eq!(node.incarnation(), last);
    }
}

/// The incarnation never decreases, even if leaving and rejoining pushed it past the 16-bit
/// maximum.
/// Rule: REF-11
#[test]
fn own_incarnation_never_decreases() {
    let config = native()
        .with(|settings| settings.rules = Rules::Foca2)
        .expect("valid config");
    let mut node = joined(&config);
    assert_eq!(receive(&mut node, NOW, &own_record(65_535)), Ok(()));
    node.leave(NOW);
    assert_eq!(node.set_identity(NOW, id(0)), Ok(()));
    assert_eq!(node.incarnation(), 65_536);
    assert_eq!(receive(&mut node, NOW, &own_record(70_000)), Ok(()));
    assert_eq!(node.incarnation(), 65_536);
}

/// Rule: REF-12
#[test]
fn defunct_node_sends_no_reminders() {
    let mut node = node(addr(0), native(), 7);
    let known = Member {
        incarnation: 7,
        ..Member::alive(addr(1))
    };
    node.merge(NOW, [known]);
    let (now, target, number) = support::wire::next_ping(&mut node);
    let from = |message| packet(target, addr(0), message);
    let proof = from(Message::Ack { number }).incarnation(7);
    assert_eq!(receive(&mut node, now, &proof), Ok(()));
    let held = Member {
        incarnation: u32::MAX,
        state: State::Down,
        ..Member::alive(addr(0))
    };
    let suspicion = from(Message::TurnUndead { echo: 0 }).members([held]);
    assert_eq!(receive(&mut node, now, &suspicion), Ok(()));
    assert_eq!(node.status(), foca_core::Status::Defunct);
    assert_eq!(support::transmits(&mut node, now), []);
}
