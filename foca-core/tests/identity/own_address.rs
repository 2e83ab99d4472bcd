//! Records about other generations of the local address.

use crate::support;

use foca_core::{
    AnnounceError, Config, Event, Identity, Instant, Member, Message, Periodic, Reject, State,
    Status,
};
use support::wire::{exchange, packet, receive, sent};
use support::{
    Node, addr, at, both_wires, drain_events, id, id_gen, member, node, node_with_members, seconds,
};

use State::{Alive, Down, Left, Suspect};

const NOW: Instant = Instant::ZERO;

/// Creates a node at generation 5 with one peer.
fn at_generation_5(config: Config) -> Node {
    let mut node = node(id_gen(0, 5), config, 1);
    node.restore(NOW, [member(1, 0, Alive)]);
    drain_events(&mut node);
    node
}

/// A record of an earlier generation of the local address is not stored, gossiped or refuted.
/// Rule: OWN-1
#[test]
fn earlier_generation_is_ignored() {
    for config in both_wires() {
        let mut node = at_generation_5(config);
        for state in [Alive, Suspect, Down, Left] {
            for earlier in [0, 4] {
                let update = Member {
                    id: id_gen(0, earlier),
                    incarnation: 9,
                    state,
                };
                let gossip = packet(id(1), id_gen(0, 5), Message::Gossip).members([update]);
                assert_eq!(exchange(&mut node, NOW, &gossip), []);
                node.merge(NOW, [update]);
            }
        }
        assert_eq!(sent(&mut node, NOW), []);
        assert_eq!(
            node.all_members().collect::<Vec<_>>(),
            [&member(1, 0, Alive)]
        );
        assert_eq!((node.identity(), node.incarnation()), (&id_gen(0, 5), 0));
        assert_eq!(drain_events(&mut node), []);
        let ping = packet(id(1), id_gen(0, 5), Message::Ping { number: 1 });
        assert_eq!(exchange(&mut node, NOW, &ping)[0].1.members, []);
    }
}

/// The node never announces to its own address, even after renewing or learning of an earlier
/// generation.
/// Rule: OWN-4
#[test]
fn node_never_announces_to_itself() {
    for config in both_wires() {
        let config = config.with(|settings| {
            settings.periodic_announce_to_down = Some(Periodic {
                every: seconds(1),
                members: 3,
            });
            settings.periodic_announce = settings.periodic_announce_to_down;
            settings.suspicion = seconds(3_600).into();
        });
        let mut node = at_generation_5(config.expect("valid config"));
        node.merge(NOW, [member(0, 3, Down), member(2, 0, Down)]);
        let record = Member {
            id: id_gen(0, 5),
            incarnation: 0,
            state: Down,
        };
        let gossip = packet(id(1), id_gen(0, 5), Message::Gossip).members([record]);
        assert_eq!(receive(&mut node, NOW, &gossip), Ok(()));
        assert_eq!(node.set_identity(NOW, id_gen(0, 9)), Ok(()));
        let mut announced = 0;
        while let Some(now) = node.poll_timeout().filter(|now| *now <= at(30)) {
            node.handle_timeout(now);
            for (to, _) in sent(&mut node, now) {
                assert_ne!(to, addr(0));
                announced += 1;
            }
        }
        assert!(announced > 30);
        let to_self = node.announce(at(30), &addr(0));
        assert_eq!(to_self, Err(AnnounceError::Myself));
    }
}

/// A record of a later generation of the local address, in any state, makes the node renew past it.
/// Rule: OWN-2
#[test]
fn later_generation_forces_renewal() {
    for config in both_wires() {
        for state in [Alive, Suspect, Down, Left] {
            let mut node = at_generation_5(config.clone());
            let theirs = id_gen(0, 12);
            let update = Member {
                id: theirs,
                incarnation: 3,
                state,
            };
            let gossip = packet(id(1), id_gen(0, 5), Message::Gossip).members([update]);
            let sent = exchange(&mut node, NOW, &gossip);
            assert!(node.identity().generation() > theirs.generation());
            assert_eq!((node.incarnation(), node.status()), (0, Status::Joined));
            assert_eq!(drain_events(&mut node), [Event::Renewed(*node.identity())]);
            assert_eq!(
                node.all_members().count(),
                1,
                "own address should not be stored"
            );
            assert_eq!(sent[0].1.members, [Member::alive(*node.identity())]);
        }
    }
}

/// The node reports a conflict and becomes defunct if its address is claimed at the highest
/// generation.
/// Rule: OWN-3
#[test]
fn last_generation_is_a_conflict() {
    for config in both_wires() {
        let mut node = at_generation_5(config);
        let theirs = id_gen(0, u16::MAX);
        let gossip = packet(id(1), id_gen(0, 5), Message::Gossip).members([Member::alive(theirs)]);
        assert_eq!(exchange(&mut node, NOW, &gossip), []);
        assert_eq!(node.identity(), &id_gen(0, 5));
        assert_eq!(node.status(), Status::Defunct);
        assert_eq!(
            drain_events(&mut node),
            [Event::Conflict(theirs), Event::Defunct]
        );
    }
}

/// Datagrams from the local address are rejected, so two processes that share it learn of each
/// other only through peers.
/// Rule: OWN-5
#[test]
fn own_datagram_is_rejected() {
    for config in both_wires() {
        let mut node = at_generation_5(config);
        for theirs in [0, 5, 9] {
            for dst in [id_gen(0, 5), id(3)] {
                let gossip = packet(id_gen(0, theirs), dst, Message::Gossip);
                let result = receive(&mut node, NOW, &gossip);
                assert_eq!(result, Err(Reject::FromMyself));
            }
        }
        assert_eq!(drain_events(&mut node), []);
    }
}

/// Restored records about the local node are ignored, except that a later generation forces a
/// renewal.
/// Rule: OWN-6
#[test]
fn restored_own_record_is_ignored() {
    for config in both_wires() {
        let mut node = at_generation_5(config);
        let saved = [Alive, Suspect, Down, Left].map(|state| Member {
            id: id_gen(0, 5),
            incarnation: 7,
            state,
        });
        node.restore(NOW, saved);
        node.restore(NOW, [member(0, 9, Down)]);
        assert_eq!((node.identity(), node.incarnation()), (&id_gen(0, 5), 0));
        node.restore(NOW, [Member::alive(id_gen(0, 6))]);
        assert!(node.identity().generation() > 6);
    }
}

/// Rule: OWN-1
#[test]
fn own_record_is_not_stored() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(0, 0, Alive), member(0, 0, Down)]);
        node.merge(NOW, [member(0, 0, Alive)]);
        assert_eq!(node.all_members().count(), 0);
        assert_eq!(node.status(), Status::Alone);
        assert_eq!(node.member(&addr(0)), None);
    }
}
