//! Graceful leave.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{
    AnnounceError, BroadcastError, Config, Event, Instant, Message, Reject, State, Status,
};
use support::wire::{exchange, packet, receive, sent};
use support::{addr, at, both_wires, id, knowing, member, on_both_wires, told};

use State::{Alive, Down, Left, Suspect};

const NOW: Instant = Instant::ZERO;

/// A leave is gossiped `transmissions` times, starting immediately. On `Wire::Native`, each peer
/// also gets two leave notices.
/// Rule: ID-14, ID-17, ID-18
#[test]
fn leave_is_sent_transmissions_times() {
    for (config, farewell) in on_both_wires(&Config::lan()).into_iter().zip([Left, Down]) {
        let mut node = knowing(config, (1..=8).map(|n| member(n, 0, Alive)));
        node.leave(NOW);
        assert_eq!(node.status(), Status::Left);
        let mut first = sent(&mut node, NOW);
        let notices = first.split_off(node.config().indirect_probes);
        let notified: BTreeSet<_> = notices.iter().map(|(to, _)| *to).collect();
        assert_eq!(notified.len(), if farewell == Left { 8 } else { 0 });
        let to: BTreeSet<_> = first.iter().map(|(to, _)| *to).collect();
        assert_eq!(to.len(), node.config().indirect_probes);
        assert_eq!(first.len(), to.len());
        let mut goodbyes = 0;
        let mut check = |datagrams: Vec<(_, support::wire::Packet<_>)>| {
            for (_, sent) in datagrams {
                assert_eq!(sent.header.message, Message::Gossip);
                assert_eq!(sent.members, [member(0, 0, farewell)]);
                goodbyes += 1;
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
        assert_eq!(goodbyes, rounds + 2 * notified.len());
        assert_eq!(told(&mut node), [Event::Left]);
    }
}

/// Every datagram after `leave` carries the leave, because the process may exit after any of them.
/// Rule: ID-14
#[test]
fn every_datagram_carries_the_leave() {
    for (config, farewell) in on_both_wires(&Config::lan()).into_iter().zip([Left, Down]) {
        let everybody = |incarnation, state| (1..=400).map(move |n| member(n, incarnation, state));
        let mut node = knowing(config, everybody(0, Alive));
        node.merge(NOW, everybody(1, Alive));
        // Queue `Down` updates that compete with the leave for space.
        node.merge(NOW, everybody(1, Down).skip(200));
        node.leave(NOW);
        let goodbye = member(0, 0, farewell);
        let (mut goodbyes, wanted) = (0, usize::from(node.pace().transmissions));
        let mut now = NOW;
        let mut notices = 0;
        loop {
            for (_, datagram) in sent(&mut node, now) {
                let said = datagram.members.iter().filter(|it| **it == goodbye);
                let said = said.count();
                assert_eq!(said, 1, "after {goodbyes}");
                if datagram.members.len() == 1 {
                    notices += 1;
                    continue;
                }
                assert!(datagram.members.len() > 20, "beside other news");
                goodbyes += said;
            }
            if told(&mut node).last() == Some(&Event::Left) {
                break;
            }
            now = node.poll_timeout().expect("more goodbyes");
            node.handle_timeout(now);
        }
        assert!(goodbyes >= wanted);
        assert_eq!(notices, if farewell == Left { 2 * 200 } else { 0 });
    }
}

/// Rule: ID-14
#[test]
fn leave_is_repeated_without_gossip() {
    for config in both_wires() {
        let mut node = knowing(config, [member(1, 0, Alive)]);
        node.leave(NOW);
        let mut goodbyes = sent(&mut node, NOW).len();
        while let Some(now) = node.poll_timeout() {
            node.handle_timeout(now);
            goodbyes += sent(&mut node, now).len();
        }
        assert_eq!(goodbyes, usize::from(node.pace().transmissions));
        assert_eq!(told(&mut node), [Event::Left]);
    }
}

/// Rule: ID-15
#[test]
fn node_without_members_leaves_at_once() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = knowing(config, [member(1, 0, Down)]);
        node.leave(NOW);
        assert_eq!(told(&mut node), [Event::Left]);
        assert_eq!((node.poll_timeout(), sent(&mut node, NOW)), (None, vec![]));
        node.leave(NOW);
        assert_eq!(told(&mut node), [], "leaving twice is leaving once");
    }
}

/// Rule: ID-12
#[test]
fn node_that_left_does_nothing() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = knowing(config, [member(1, 0, Alive)]);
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
        let mut node = knowing(config, [member(1, 0, Alive)]);
        let ping = packet(id(1), id(0), Message::Ping { number: 1 });
        assert_eq!(receive(&mut node, NOW, &ping), Ok(()));
        node.leave(NOW);
        let kinds = sent(&mut node, NOW);
        assert!(
            kinds
                .iter()
                .all(|(_, it)| it.header.message == Message::Gossip)
        );
    }
}

/// A `Suspect` or `Down` update about a member that left makes the node gossip the leave again,
/// since the member cannot.
/// Rule: NEWS-5
#[test]
fn missed_leave_is_gossiped_again() {
    let holding = || knowing(Config::simple(), [member(1, 0, Alive), member(2, 3, Left)]);
    let ping = packet(id(1), id(0), Message::Ping { number: 1 });
    let answer_to = |news| {
        let mut node = holding();
        exchange(&mut node, NOW, &ping.clone().members([news]))[0]
            .1
            .members
            .clone()
    };
    for (incarnation, state) in [(3, Down), (1, Down), (3, Suspect), (1, Suspect)] {
        let told = answer_to(member(2, incarnation, state));
        assert_eq!(told, [member(2, 3, Left)], "{state:?} {incarnation}");
    }
    assert_eq!(answer_to(member(2, 3, Alive)), [], "nobody missed it");
    let mut node = holding();
    assert_eq!(told(&mut node), []);
    let earlier = packet(id(1), id(0), Message::Gossip).members([member(2, 4, Down)]);
    assert_eq!(receive(&mut node, NOW, &earlier), Ok(()));
    assert_eq!(
        node.member(&addr(2)),
        Some(&member(2, 4, Down)),
        "later news stands"
    );
}

/// A node that has left keeps its member table and can rejoin through it.
/// Rule: ID-8
#[test]
fn node_that_left_can_join_again() {
    for config in on_both_wires(&Config::lan()) {
        let mut node = knowing(config, [member(1, 0, Alive)]);
        node.leave(NOW);
        while let Some(now) = node.poll_timeout() {
            node.handle_timeout(now);
            sent(&mut node, now);
        }
        assert_eq!(told(&mut node), [Event::Left]);
        assert_eq!(node.set_identity(at(60), id(0)), Ok(()));
        assert_eq!(node.status(), Status::Joined);
        assert_eq!(told(&mut node), [Event::Joined]);
        let gossip = sent(&mut node, at(60));
        assert_eq!(gossip[0].1.members, [member(0, 1, Alive)]);
    }
}
