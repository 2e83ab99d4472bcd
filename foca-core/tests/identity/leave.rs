//! Graceful leave.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{
    AnnounceError, BroadcastError, Config, Event, Instant, Message, Reject, State, Status,
};
use support::wire::{exchange, packet, receive, sent};
use support::{addr, at, both_wires, drain_events, id, member, node_with_members, on_both_wires};

use State::{Alive, Down, Left, Suspect};

const NOW: Instant = Instant::ZERO;

/// A leave is gossiped `transmissions` times, starting immediately. On `Wire::Native`, each peer
/// also gets two leave notices.
/// Rule: ID-14, ID-17, ID-18
#[test]
fn leave_is_sent_transmissions_times() {
    for (config, leave_state) in on_both_wires(&Config::lan()).into_iter().zip([Left, Down]) {
        let mut node = node_with_members(config, (1..=8).map(|n| member(n, 0, Alive)));
        node.leave(NOW);
        assert_eq!(node.status(), Status::Left);
        let mut first = sent(&mut node, NOW);
        let notices = first.split_off(node.config().indirect_probes);
        let notified: BTreeSet<_> = notices.iter().map(|(to, _)| *to).collect();
        assert_eq!(notified.len(), if leave_state == Left { 8 } else { 0 });
        let to: BTreeSet<_> = first.iter().map(|(to, _)| *to).collect();
        assert_eq!(to.len(), node.config().indirect_probes);
        assert_eq!(first.len(), to.len());
        let mut leaves = 0;
        let mut check = |datagrams: Vec<(_, support::wire::Packet<_>)>| {
            for (_, sent) in datagrams {
                assert_eq!(sent.header.message, Message::Gossip);
                assert_eq!(sent.members, [member(0, 0, leave_state)]);
                leaves += 1;
            }
        };
        check(first);
        check(notices);
        while let Some(now) = node.poll_timeout() {
            assert_eq!(node.poll_event(), None);
            node.handle_timeout(now);
            check(sent(&mut node, now));
        }
        let rounds = usize::from(node.pace().transmissions);
        assert_eq!(leaves, rounds + 2 * notified.len());
        assert_eq!(drain_events(&mut node), [Event::Left]);
    }
}

/// Every datagram after `leave` carries the leave, because the process may exit after any of them.
/// Rule: ID-14
#[test]
fn every_datagram_carries_the_leave() {
    for (config, leave_state) in on_both_wires(&Config::lan()).into_iter().zip([Left, Down]) {
        let all = |incarnation, state| (1..=400).map(move |n| member(n, incarnation, state));
        let mut node = node_with_members(config, all(0, Alive));
        node.merge(NOW, all(1, Alive));
        // Queue `Down` updates that compete with the leave for space.
        node.merge(NOW, all(1, Down).skip(200));
        node.leave(NOW);
        let leave_record = member(0, 0, leave_state);
        let mut leaves = 0;
        let wanted = usize::from(node.pace().transmissions);
        let mut now = NOW;
        let mut notices = 0;
        loop {
            for (_, datagram) in sent(&mut node, now) {
                let packets = datagram
                    .members
                    .iter()
                    .filter(|member| **member == leave_record)
                    .count();
                assert_eq!(packets, 1, "after {leaves} leave notices");
                if datagram.members.len() == 1 {
                    notices += 1;
                    continue;
                }
                assert!(
                    datagram.members.len() > 20,
                    "other updates should be included"
                );
                leaves += packets;
            }
            if drain_events(&mut node).last() == Some(&Event::Left) {
                break;
            }
            now = node.poll_timeout().expect("leave is still in progress");
            node.handle_timeout(now);
        }
        assert!(leaves >= wanted);
        assert_eq!(notices, if leave_state == Left { 2 * 200 } else { 0 });
    }
}

/// Rule: ID-14
#[test]
fn leave_is_repeated_without_gossip() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        node.leave(NOW);
        let mut leaves = sent(&mut node, NOW).len();
        while let Some(now) = node.poll_timeout() {
            node.handle_timeout(now);
            leaves += sent(&mut node, now).len();
        }
        assert_eq!(leaves, usize::from(node.pace().transmissions));
        assert_eq!(drain_events(&mut node), [Event::Left]);
    }
}

/// Rule: ID-15
#[test]
fn node_without_members_leaves_immediately() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = node_with_members(config, [member(1, 0, Down)]);
        node.leave(NOW);
        assert_eq!(drain_events(&mut node), [Event::Left]);
        assert_eq!((node.poll_timeout(), sent(&mut node, NOW)), (None, vec![]));
        node.leave(NOW);
        assert_eq!(drain_events(&mut node), [], "leave should be idempotent");
    }
}

/// Rule: ID-12
#[test]
fn node_that_left_does_nothing() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        node.leave(NOW);
        sent(&mut node, NOW);
        let ping = packet(id(1), id(0), Message::Ping { number: 1 });
        assert_eq!(receive(&mut node, NOW, &ping), Err(Reject::Stopped));
        let announced = node.announce(NOW, &addr(1));
        assert_eq!(announced, Err(AnnounceError::Stopped));
        let spread = node.broadcast(NOW, b"item");
        assert_eq!(spread, Err(BroadcastError::Stopped));
        assert_eq!(sent(&mut node, NOW), []);
    }
}

/// Rule: ID-14
#[test]
fn leave_drops_queued_datagrams() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        let ping = packet(id(1), id(0), Message::Ping { number: 1 });
        assert_eq!(receive(&mut node, NOW, &ping), Ok(()));
        node.leave(NOW);
        let kinds = sent(&mut node, NOW);
        assert!(
            kinds
                .iter()
                .all(|(_, packet)| packet.header.message == Message::Gossip)
        );
    }
}

/// A `Suspect` or `Down` update about a member that left makes the node gossip the leave again,
/// since the member cannot.
/// Rule: NEWS-5
#[test]
fn missed_leave_is_gossiped_again() {
    let holding = || node_with_members(Config::simple(), [member(1, 0, Alive), member(2, 3, Left)]);
    let ping = packet(id(1), id(0), Message::Ping { number: 1 });
    let updates_after = |update| {
        let mut node = holding();
        exchange(&mut node, NOW, &ping.clone().members([update]))[0]
            .1
            .members
            .clone()
    };
    for (incarnation, state) in [(3, Down), (1, Down), (3, Suspect), (1, Suspect)] {
        let updates = updates_after(member(2, incarnation, state));
        assert_eq!(updates, [member(2, 3, Left)], "{state:?} {incarnation}");
    }
    assert_eq!(
        updates_after(member(2, 3, Alive)),
        [],
        "Alive should not trigger a repeat"
    );
    let mut node = holding();
    assert_eq!(drain_events(&mut node), []);
    let earlier = packet(id(1), id(0), Message::Gossip).members([member(2, 4, Down)]);
    assert_eq!(receive(&mut node, NOW, &earlier), Ok(()));
    assert_eq!(
        node.member(&addr(2)),
        Some(&member(2, 4, Down)),
        "higher incarnation should win"
    );
}

/// A node that has left keeps its member table and can rejoin through it.
/// Rule: ID-8
#[test]
fn node_that_left_can_join_again() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = node_with_members(config, [member(1, 0, Alive)]);
        node.leave(NOW);
        while let Some(now) = node.poll_timeout() {
            node.handle_timeout(now);
            sent(&mut node, now);
        }
        assert_eq!(drain_events(&mut node), [Event::Left]);
        assert_eq!(node.set_identity(at(60), id(0)), Ok(()));
        assert_eq!(node.status(), Status::Joined);
        assert_eq!(drain_events(&mut node), [Event::Joined]);
        let gossip = sent(&mut node, at(60));
        assert_eq!(gossip[0].1.members, [member(0, 1, Alive)]);
    }
}
