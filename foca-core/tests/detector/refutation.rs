//! Refuting a suspicion by raising the local incarnation.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{Config, Event, Instant, Member, Message, Rules, State, Status};
use support::wire::{Packet, exchange, packet, receive, sent};
use support::{
    Id, Node, addr, at, both_wires, drain_events, id, id_gen, member, millis, node,
    node_with_members,
};

use State::{Alive, Down, Suspect};

const NOW: Instant = Instant::ZERO;

fn joined(config: Config) -> Node {
    node_with_members(config, (1..=5).map(|n| member(n, 0, Alive)))
}

/// Builds a `Gossip` packet from member 1.
fn gossip(updates: impl IntoIterator<Item = Member<Id>>) -> Packet<Id> {
    packet(id(1), id(0), Message::Gossip).members(updates)
}

/// A refutation sets the local incarnation to that of the suspicion plus one.
/// Rule: REF-1
#[test]
fn refutation_is_next_incarnation() {
    for config in both_wires() {
        let mut node = joined(config);
        for (suspected_at, refuted_at) in [(0, 1), (1, 2), (9, 10), (10, 11)] {
            let updates = gossip([member(0, suspected_at, Suspect)]);
            assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
            assert_eq!(node.incarnation(), refuted_at);
        }
        assert_eq!(node.identity(), &id(0));
        assert_eq!(node.stats().refutations, 4);
        assert_eq!(drain_events(&mut node), []);
    }
}

/// A refutation is gossiped immediately, both in the header and as an update.
/// Rule: REF-2
#[test]
fn refutation_is_gossiped_immediately() {
    for config in both_wires() {
        let mut node = joined(config);
        let sent = exchange(&mut node, NOW, &gossip([member(0, 4, Suspect)]));
        let to: BTreeSet<_> = sent.iter().map(|(to, _)| *to).collect();
        assert_eq!((to.len(), sent.len()), (3, 3));
        for (_, sent) in sent {
            assert_eq!(sent.header.message, Message::Gossip);
            assert_eq!(sent.header.incarnation, 5);
            assert_eq!(sent.members, [member(0, 5, Alive)]);
        }
    }
}

/// Rule: REF-1
#[test]
fn refutation_ends_suspicion() {
    for config in both_wires() {
        let mut observer = node_with_members(config.clone(), [member(9, 4, Suspect)]);
        let mut suspect = node(id(9), config, 2);
        suspect.restore(NOW, [member(0, 0, Alive)]);
        let updates = packet(id(0), id(9), Message::Gossip).members([member(9, 4, Suspect)]);
        for (to, sent) in exchange(&mut suspect, NOW, &updates) {
            assert_eq!(to, addr(0));
            assert_eq!(receive(&mut observer, NOW, &sent), Ok(()));
        }
        assert_eq!(observer.member(&addr(9)), Some(&member(9, 5, Alive)));
        assert_eq!(drain_events(&mut observer), [Event::MemberRefuted(id(9))]);
    }
}

/// Traffic from a suspect at the same incarnation does not clear the suspicion. The suspect is
/// notified and eventually declared down.
/// Rule: REF-3
#[test]
fn other_messages_refute_nothing() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(9, 4, Suspect)]);
        let from_suspect = |message| packet(id(9), id(0), message).incarnation(4);
        assert_eq!(exchange(&mut node, NOW, &from_suspect(Message::Gossip)), []);
        assert_eq!(node.member(&addr(9)), Some(&member(9, 4, Suspect)));
        let sent = exchange(&mut node, NOW, &from_suspect(Message::Ping { number: 1 }));
        assert_eq!(node.member(&addr(9)), Some(&member(9, 4, Suspect)));
        let notified = sent.iter().any(|(to, packet)| {
            *to == addr(9) && packet.members.first() == Some(&member(9, 4, Suspect))
        });
        assert!(notified, "suspicion should be the first update: {sent:?}");
        let end = NOW + node.config().suspicion.least;
        while let Some(now) = node.poll_timeout().filter(|now| *now <= end) {
            node.handle_timeout(now);
        }
        assert_eq!(node.member(&addr(9)), Some(&member(9, 4, Down)));
    }
}

/// A suspicion at an outdated incarnation triggers neither a refutation nor a datagram.
/// Rule: REF-4
#[test]
fn suspicion_at_lower_incarnation_is_ignored() {
    for config in both_wires() {
        let mut node = joined(config);
        node.merge(NOW, [member(0, 200, Suspect)]);
        settle(&mut node);
        let stale = (0..100).map(|incarnation| member(0, incarnation, Suspect));
        assert_eq!(exchange(&mut node, NOW, &gossip(stale)), []);
        assert_eq!(node.incarnation(), 201);
    }
}

/// `Down`, `Left` and `Alive` updates about the local node are ignored at an outdated incarnation.
/// Rule: REF-4
#[test]
fn outdated_own_records_are_ignored() {
    let mut node = joined(Config::simple());
    node.merge(NOW, [member(0, 200, Suspect)]);
    settle(&mut node);
    let updates = (0..30).flat_map(|incarnation| {
        [
            member(0, incarnation, Down),
            member(0, incarnation, State::Left),
            member(0, 171 + incarnation, Alive),
        ]
    });
    assert_eq!(exchange(&mut node, NOW, &gossip(updates)), []);
    assert_eq!(node.incarnation(), 201);
}

/// Drains the node's queue of pending updates.
fn settle(node: &mut Node) {
    while !sent(node, NOW).is_empty() || has_updates(node) {}
}

fn has_updates(node: &mut Node) -> bool {
    let ping = packet(id(1), id(0), Message::Ping { number: 1 });
    let responses = exchange(node, NOW, &ping);
    responses
        .iter()
        .any(|(_, packet)| !packet.members.is_empty())
}

/// Rule: REF-5
#[test]
fn one_datagram_causes_one_refutation() {
    for config in both_wires() {
        let mut node = joined(config);
        let rising = (0..100).map(|incarnation| member(0, incarnation, Suspect));
        let sent = exchange(&mut node, NOW, &gossip(rising));
        assert_eq!(node.incarnation(), 100);
        assert!(
            sent.len() <= 12,
            "sent {} datagrams in response to one",
            sent.len()
        );
        assert!(
            sent.iter()
                .all(|(_, packet)| packet.header.incarnation == 100)
        );
    }
}

/// At most four refutations are gossiped per probe period, however many suspicions arrive.
/// Rule: REF-5
#[test]
fn refutation_rounds_are_bounded() {
    for config in both_wires() {
        let period = config.probe_period;
        let mut node = joined(config);
        let mut sent_in_all = 0;
        for step in 0..1_000_u32 {
            let now = NOW + period * step / 1_000;
            let updates = gossip([member(0, step, Suspect)]);
            sent_in_all += exchange(&mut node, now, &updates).len();
        }
        assert_eq!(sent_in_all, 12, "expected four rounds of three datagrams");
        assert_eq!(
            node.incarnation(),
            1_000,
            "every suspicion should be refuted"
        );
        assert_eq!(node.stats().defences_postponed, 1_000 - 4);
        let now = NOW + period + millis(1);
        let next = exchange(&mut node, now, &gossip([member(0, 1_000, Suspect)]));
        assert_eq!(next.len(), 3, "limit should reset after a probe period");
    }
}

/// Rule: REF-9
#[test]
fn foca2_incarnations_have_16_bits() {
    let mut node = joined(Config::simple().foca2());
    let suspicion = |incarnation| gossip([member(0, incarnation, Suspect)]);
    assert_eq!(receive(&mut node, NOW, &suspicion(65_534)), Ok(()));
    assert_eq!((node.identity(), node.incarnation()), (&id(0), 65_535));
    assert_eq!(receive(&mut node, NOW, &suspicion(65_535)), Ok(()));
    assert_eq!((node.identity(), node.incarnation()), (&id_gen(0, 1), 0));
    assert_eq!(drain_events(&mut node), [Event::Renewed(id_gen(0, 1))]);
}

/// `Rules::Foca2` limits incarnations to 16 bits even on `Wire::Native`, because peers on
/// `Wire::Foca2` cannot represent more.
/// Rule: REF-9
#[test]
fn migrating_incarnations_have_16_bits() {
    let config = Config::simple().with(|settings| settings.rules = Rules::Foca2);
    let mut node = joined(config.expect("valid config"));
    let updates = gossip([member(0, 65_535, Suspect)]);
    assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
    assert_eq!((node.identity(), node.incarnation()), (&id_gen(0, 1), 0));
}

/// Rule: REF-9
#[test]
fn native_incarnations_have_32_bits() {
    let mut node = joined(Config::simple());
    let suspicion = |incarnation| gossip([member(0, incarnation, Suspect)]);
    assert_eq!(receive(&mut node, NOW, &suspicion(65_535)), Ok(()));
    assert_eq!(node.incarnation(), 65_536);
    assert_eq!(receive(&mut node, NOW, &suspicion(u32::MAX - 1)), Ok(()));
    assert_eq!((node.identity(), node.incarnation()), (&id(0), u32::MAX));
    assert_eq!(receive(&mut node, NOW, &suspicion(u32::MAX)), Ok(()));
    assert_eq!((node.identity(), node.incarnation()), (&id_gen(0, 1), 0));
}

/// A node that cannot renew its identity becomes defunct when it runs out of incarnations.
/// Rule: REF-9
#[test]
fn plain_address_runs_out_of_incarnations() {
    for (config, last) in both_wires().into_iter().zip([u32::MAX, 65_535]) {
        let mut node = node(addr(0), config, 1);
        node.restore(NOW, [Member::alive(addr(1))]);
        drain_events(&mut node);
        let suspicion = Member {
            id: addr(0),
            incarnation: last,
            state: Suspect,
        };
        let updates = packet(addr(1), addr(0), Message::Gossip).members([suspicion]);
        assert_eq!(receive(&mut node, NOW, &updates), Ok(()));
        assert_eq!(node.status(), Status::Defunct);
        assert_eq!(drain_events(&mut node), [Event::Defunct]);
    }
}

/// Restored records are never gossiped, whereas merged records are.
/// Rule: PRE-16, OWN-6
#[test]
fn restored_state_is_not_gossiped() {
    for config in both_wires() {
        let mut restored = node(id_gen(0, 1), config, 1);
        let saved = [
            Member::alive(id_gen(0, 1)),
            member(0, 3, Down),
            member(1, 0, Alive),
            member(2, 0, Suspect),
            member(3, 0, Down),
        ];
        restored.restore(NOW, saved);
        assert_eq!(sent(&mut restored, NOW), []);
        let ping = packet(id(1), id_gen(0, 1), Message::Ping { number: 1 });
        let responses = exchange(&mut restored, at(1), &ping);
        assert_eq!(responses[0].1.members, []);
        restored.merge(at(1), [member(4, 0, Alive)]);
        let responses = exchange(&mut restored, at(1), &ping);
        assert_eq!(
            responses[0].1.members,
            [member(4, 0, Alive)],
            "merged record should be gossiped"
        );
    }
}
