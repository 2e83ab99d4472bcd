//! Reactions to being declared down: renewing the identity, refuting, or becoming defunct.

use crate::support;

use foca_codec::PostcardCodec;
use foca_core::{
    Accept, Codec, Config, Event, Identity, Instant, Member, Message, Reject, State, Status, Wire,
};
use support::wire::{Packet, packet, receive, sent};
use support::{
    Id, Node, VarLenId, addr, at, both_wires, drain_events, id, id_gen, member, node,
    node_with_members,
};

use State::{Alive, Down, Left, Suspect};

const NOW: Instant = Instant::ZERO;

fn native() -> Config {
    Config::simple()
}

fn foca2() -> Config {
    Config::simple().foca2()
}

/// Creates a node with a renewable identity and one peer.
fn joined(config: Config) -> Node {
    node_with_members(config, [member(1, 0, Alive)])
}

fn gossip<I: Identity>(from: I, to: I, update: Member<I>) -> Packet<I>
where
    PostcardCodec: Codec<I>,
{
    packet(from, to, Message::Gossip).members([update])
}

/// Rule: ID-9
#[test]
fn down_renews_under_foca2_rules() {
    for down in [member(0, 0, Down), member(0, 7, Down), member(0, 0, Left)] {
        let mut node = joined(foca2());
        assert_eq!(receive(&mut node, NOW, &gossip(id(1), id(0), down)), Ok(()));
        assert_eq!(node.identity(), &id_gen(0, 1));
        assert_eq!((node.incarnation(), node.status()), (0, Status::Joined));
        assert_eq!(drain_events(&mut node), [Event::Renewed(id_gen(0, 1))]);
        let sent = sent(&mut node, NOW);
        assert_eq!(sent[0].1.header.src, id_gen(0, 1));
        assert_eq!(
            node.all_members().count(),
            1,
            "own address should not be stored"
        );
    }
}

/// Rule: ID-9, ID-10
#[test]
fn turn_undead_renews_once() {
    let mut node = joined(foca2());
    let turn_undead = packet(id(1), id(0), Message::TurnUndead { echo: 0 });
    assert_eq!(receive(&mut node, NOW, &turn_undead), Ok(()));
    assert_eq!(drain_events(&mut node), [Event::Renewed(id_gen(0, 1))]);
    for _ in 0..100 {
        let again = receive(&mut node, NOW, &turn_undead);
        assert_eq!(again, Err(Reject::NotForMe));
    }
    assert_eq!(node.identity(), &id_gen(0, 1));
    assert_eq!(drain_events(&mut node), []);
}

/// Rule: REF-6
#[test]
fn down_is_refuted_under_native_rules() {
    for down in [member(0, 4, Down), member(0, 4, Left)] {
        let mut node = joined(native());
        assert_eq!(receive(&mut node, NOW, &gossip(id(1), id(0), down)), Ok(()));
        assert_eq!((node.identity(), node.incarnation()), (&id(0), 5));
        assert_eq!(drain_events(&mut node), []);
        let sent = sent(&mut node, NOW);
        assert_eq!(sent[0].1.members[0], member(0, 5, Alive));
    }
}

/// A node that cannot renew its identity refutes a `Down` by incarnation, under both rule sets.
/// Rule: REF-6
#[test]
fn plain_address_refutes_down() {
    for config in both_wires() {
        let mut node = node(addr(0), config, 1);
        node.restore(NOW, [Member::alive(addr(1))]);
        let down = Member {
            id: addr(0),
            incarnation: 3,
            state: Down,
        };
        let updates = gossip(addr(1), addr(0), down);
        assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
        assert_eq!((node.incarnation(), node.status()), (4, Status::Joined));
    }
}

/// A `TurnUndead` that carries a record raises the incarnation only once, however often it is
/// repeated.
/// Rule: REF-7
#[test]
fn turn_undead_with_record_counts_once() {
    for config in both_wires() {
        let mut node = node(addr(0), config, 1);
        node.restore(NOW, [Member::alive(addr(1))]);
        let record = Member {
            id: addr(0),
            incarnation: 0,
            state: Down,
        };
        let turn_undead =
            packet(addr(1), addr(0), Message::TurnUndead { echo: 0 }).members([record]);
        for _ in 0..20 {
            assert_eq!(receive(&mut node, NOW, &turn_undead), Ok(()));
            assert_eq!(node.incarnation(), 1);
        }
    }
}

/// A `TurnUndead` without a record counts once per suspicion timeout, because the `foca` crate
/// repeats it at any incarnation while it holds the tombstone.
/// Rule: REF-8
#[test]
fn bare_turn_undead_is_rate_limited() {
    let mut node = node(addr(0), foca2(), 1);
    node.restore(NOW, [Member::alive(addr(1))]);
    let turn_undead = packet(addr(1), addr(0), Message::TurnUndead { echo: 0 });
    for millis in (0..12_000).step_by(10) {
        let now = Instant::from_micros(millis * 1_000);
        assert_eq!(receive(&mut node, now, &turn_undead), Ok(()));
        sent(&mut node, now);
    }
    assert_eq!(
        node.incarnation(),
        4,
        "expected one per 3 s suspicion timeout"
    );
    assert_eq!(node.status(), Status::Joined);
}

/// With short identities, three times a `Foca2` request leaves a `Native` response no room for the
/// record.
/// Rule: REF-8
#[test]
fn bare_native_turn_undead_renews_a_foca2_member() {
    let config = foca2().with(|settings| settings.accept = Accept::Both);
    let mut node = joined(config.expect("valid config"));
    let turn_undead = packet(id(1), id(0), Message::TurnUndead { echo: 0 });
    let verdict = node.handle_datagram(NOW, &turn_undead.bytes(Wire::Native));
    assert_eq!((verdict, node.identity()), (Ok(()), &id_gen(0, 1)));
}

/// The node becomes defunct if `renew` returns anything but a later generation of the same address.
/// Rule: ID-11
#[test]
fn invalid_renewal_makes_defunct() {
    for name in [VarLenId::MOVES, VarLenId::STAYS] {
        let [local, peer] = [0, 1].map(|n| VarLenId {
            addr: addr(n),
            generation: 0,
            name: name.into(),
        });
        let mut node = node(local.clone(), foca2(), 1);
        node.restore(NOW, [Member::alive(peer.clone())]);
        drain_events(&mut node);
        let down = Member {
            id: local.clone(),
            incarnation: 0,
            state: Down,
        };
        let updates = gossip(peer, local.clone(), down);
        assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
        assert_eq!(node.identity(), &local);
        assert_eq!(node.status(), Status::Defunct);
        assert_eq!(drain_events(&mut node), [Event::Defunct]);
    }
}

/// Creates a node that is defunct because it has run out of generations and incarnations.
fn defunct() -> Node {
    defunct_by([])
}

/// Creates a defunct node, appending `more` updates to the datagram that makes it defunct.
fn defunct_by<const N: usize>(more: [Member<Id>; N]) -> Node {
    let last = id_gen(0, u16::MAX);
    let mut node = node(last, foca2(), 1);
    node.restore(NOW, [member(1, 0, Alive)]);
    drain_events(&mut node);
    let suspicion = Member {
        id: last,
        incarnation: 65_535,
        state: Suspect,
    };
    let updates = packet(id(1), last, Message::Gossip).members([suspicion].into_iter().chain(more));
    assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
    assert_eq!(node.status(), Status::Defunct);
    node
}

/// Rule: ID-12
#[test]
fn defunct_node_does_nothing() {
    let mut node = defunct();
    assert_eq!(drain_events(&mut node), [Event::Defunct]);
    let local = *node.identity();
    for message in [
        Message::Ping { number: 1 },
        Message::Announce { nonce: 0, proof: 0 },
        Message::TurnUndead { echo: 0 },
        Message::Gossip,
    ] {
        let result = receive(&mut node, NOW, &packet(id(2), local, message));
        assert_eq!(result, Err(Reject::Stopped));
    }
    assert_eq!(sent(&mut node, NOW), []);
    assert_eq!(node.poll_timeout(), None);
    assert_eq!(node.member(&addr(2)), None);
    assert_eq!(
        drain_events(&mut node),
        [],
        "Defunct should be reported once"
    );
    assert_eq!(node.stats().datagrams_rejected.of(Reject::Stopped), 4);
}

/// Once an update has made the node defunct, the remaining updates in the datagram are ignored.
/// Rule: ID-12
#[test]
fn updates_after_defunct_are_ignored() {
    let mut node = defunct_by([member(1, 0, Suspect), member(2, 0, Alive)]);
    assert_eq!(drain_events(&mut node), [Event::Defunct]);
    assert!(node.all_members().eq([&member(1, 0, Alive)]));
}

/// A defunct node rejoins when the application gives it a new address.
/// Rule: ID-13
#[test]
fn defunct_node_can_return() {
    let mut node = defunct();
    drain_events(&mut node);
    assert_eq!(node.set_identity(at(1), id(5)), Ok(()));
    assert_eq!(node.status(), Status::Joined);
    assert_eq!(drain_events(&mut node)[0], Event::Joined);
    let sent = sent(&mut node, at(1));
    assert_eq!(sent[0].1.header.src, id(5));
}

/// Rule: ID-16
#[test]
fn own_updates_emit_no_member_events() {
    for config in both_wires() {
        let mut node: Node = joined(config);
        for state in [Alive, Suspect, Down, Left, Suspect, Down] {
            let local = *node.identity();
            let updates = Member {
                id: local,
                incarnation: node.incarnation(),
                state,
            };
            assert_eq!(
                receive(&mut node, NOW, &gossip(id(1), local, updates)),
                Ok(())
            );
        }
        let about_members =
            |event: &Event<Id>| !matches!(event, Event::Renewed(_) | Event::Defunct);
        assert_eq!(
            drain_events(&mut node)
                .iter()
                .filter(|event| about_members(event))
                .count(),
            0
        );
    }
}
