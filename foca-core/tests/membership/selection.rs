//! Peer selection: round-robin for probes and random for everything else.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{Config, Instant, Member, Message, Periodic, Settings, State, Status};
use support::wire::{Packet, packet, receive, sent};
use support::{
    Id, Node, addr, both_wires, drain_events, id, member, millis, node_with_members, seconds,
};

use State::{Alive, Down, Left, Suspect};

type Sent = (std::net::SocketAddr, Packet<Id>);

/// Acks the next `probes` probes and returns their targets.
fn probed(node: &mut Node, probes: usize) -> Vec<Id> {
    let mut probed = vec![];
    while probed.len() < probes {
        let now = node.poll_timeout().expect("probe timer is armed");
        node.handle_timeout(now);
        for (_, sent) in sent(node, now) {
            if let Message::Ping { number } = sent.header.message {
                let target = sent.header.dst;
                probed.push(target);
                let ack = packet(target, *node.identity(), Message::Ack { number });
                assert_eq!(receive(node, now, &ack), Ok(()));
            }
        }
    }
    probed
}

fn set(ids: &[Id]) -> BTreeSet<Id> {
    ids.iter().copied().collect()
}

/// Runs the node until `until` and returns the non-probe packets, grouped by timer.
fn sent_within(node: &mut Node, until: Instant) -> Vec<(Instant, Vec<Sent>)> {
    let mut rounds = vec![];
    while let Some(now) = node.poll_timeout().filter(|at| *at <= until) {
        node.handle_timeout(now);
        let mut sent = sent(node, now);
        sent.retain(|(_, packet)| {
            let probe = matches!(
                packet.header.message,
                Message::Ping { .. } | Message::PingReq { .. }
            );
            !probe
        });
        rounds.push((now, sent));
    }
    rounds.retain(|(_, sent)| !sent.is_empty());
    rounds
}

/// Members that join or fail during a probe round do not make other members miss their turn.
/// Rule: PRE-13
#[test]
fn churn_preserves_round_robin() {
    for config in both_wires() {
        let mut node = node_with_members(config, (1..=6).map(|n| member(n, 0, Alive)));
        let mut round = probed(&mut node, 3);
        let failed = (1..=6)
            .map(id)
            .find(|id| !round.contains(id))
            .expect("three members are not probed yet");
        node.merge(
            Instant::ZERO,
            [
                Member {
                    id: failed,
                    incarnation: 0,
                    state: Down,
                },
                member(7, 0, Alive),
            ],
        );
        round.extend(probed(&mut node, 3));
        let expected: BTreeSet<_> = (1..=7).map(id).filter(|id| *id != failed).collect();
        assert_eq!(
            set(&round),
            expected,
            "new member should take the vacated turn"
        );
        let next = probed(&mut node, 6);
        assert_eq!(next.len(), set(&next).len());
        assert!(next.contains(&id(7)));
    }
}

/// Rule: PRE-14
#[test]
fn only_member_is_probed_each_time() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 0, Down), member(2, 0, Alive)]);
        assert_eq!(probed(&mut node, 5), [id(2); 5]);
    }
}

/// Rule: PRE-14
#[test]
fn isolated_node_sends_no_probes() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 0, Down), member(2, 0, Left)]);
        assert_eq!(node.status(), Status::Alone);
        for _ in 0..20 {
            let now = node.poll_timeout().expect("rejoin timer is armed");
            node.handle_timeout(now);
            for (_, sent) in sent(&mut node, now) {
                assert!(matches!(sent.header.message, Message::Announce { .. }));
            }
        }
    }
}

fn periodic(every: std::time::Duration, members: usize) -> Option<Periodic> {
    Some(Periodic { every, members })
}

/// Creates a node with eight active and four inactive members, applying `change` to its settings.
fn populated(config: &Config, change: impl FnOnce(&mut Settings)) -> Node {
    let config = config.with(change).expect("valid config");
    let active = (1..=8).map(|n| member(n, 0, if n % 2 == 0 { Alive } else { Suspect }));
    let inactive = [
        member(11, 0, Down),
        member(12, 0, Left),
        member(13, 0, Down),
        member(14, 0, Down),
    ];
    let mut node = node_with_members(config, active.chain(inactive));
    assert!(drain_events(&mut node).is_empty());
    node
}

/// Rule: PRE-15
#[test]
fn random_selection_is_distinct() {
    for config in both_wires() {
        for wanted in [1, 3, 8, 9, 255] {
            let mut node = populated(&config, |settings| {
                settings.suspicion = seconds(3_600).into();
                settings.periodic_announce = periodic(millis(700), wanted);
            });
            let rounds = sent_within(&mut node, support::at(60));
            assert!(rounds.len() > 80, "{}", rounds.len());
            let mut chosen = BTreeSet::new();
            for (at, round) in rounds {
                let to: BTreeSet<_> = round.iter().map(|(to, _)| *to).collect();
                assert_eq!(to.len(), round.len(), "duplicate recipient at {at}");
                assert_eq!(to.len(), wanted.min(8));
                chosen.extend(to);
            }
            let active: BTreeSet<_> = (1..=8).map(addr).collect();
            assert_eq!(chosen, active, "every active member should be selected");
        }
    }
}

/// Rule: PRE-15
#[test]
fn random_down_members_are_down() {
    for config in both_wires() {
        let mut node = populated(&config, |settings| {
            settings.suspicion = seconds(3_600).into();
            settings.periodic_announce_to_down = periodic(millis(700), 2);
        });
        let mut chosen = BTreeSet::new();
        for (_, round) in sent_within(&mut node, support::at(60)) {
            let to: BTreeSet<_> = round.iter().map(|(to, _)| *to).collect();
            assert_eq!(to.len(), 2);
            chosen.extend(to);
        }
        let left_counts = node.config().wire == foca_core::Wire::Foca2;
        let down: BTreeSet<_> = (11..=14)
            .filter(|n| *n != 12 || left_counts)
            .map(addr)
            .collect();
        assert_eq!(chosen, down);
    }
}

/// A fanout of `usize::MAX` selects all eligible members.
/// Rule: PRE-15
#[test]
fn oversized_fanout_selects_all() {
    for config in both_wires() {
        let mut node = populated(&config, |settings| {
            settings.suspicion = seconds(3_600).into();
            settings.periodic_announce = periodic(seconds(1), usize::MAX);
            settings.periodic_announce_to_down = periodic(seconds(1), usize::MAX);
            settings.periodic_gossip = periodic(seconds(1), usize::MAX);
        });
        let rounds = sent_within(&mut node, support::at(5));
        let to: BTreeSet<_> = rounds
            .iter()
            .flat_map(|(_, round)| round.iter().map(|(to, _)| *to))
            .collect();
        assert!(to.len() >= 11, "{to:?}");
    }
}
