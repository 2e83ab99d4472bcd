//! Eviction of old tombstones from a full member table.

use crate::support;

use foca_core::{Config, Event, Message, State};
use support::anti_entropy::{Entry, FULL, FULL_RANGE, compare, tombstone};
use support::fixture::Fixture;
use support::wire::{exchange, packet};
use support::{Node, addr, at, both_wires, drain_events, id, member, node_with_members, seconds};

use State::{Alive, Down, Left, Suspect};

/// The age at which a tombstone becomes evictable: ten times `suspicion`, plus the pause tolerance.
const KEPT_SECONDS: u64 = 43;

/// Creates a node whose table is full with one live member and tombstones from 1 s, 2 s and 3 s.
fn full_of_tombstones(config: &Config) -> Node {
    let config = config.with(|settings| {
        settings.suspicion = seconds(4).into();
        settings.pause_tolerance = seconds(3);
        settings.members_max = 4;
    });
    let mut node = node_with_members(config.expect("valid config"), [member(1, 0, Alive)]);
    for (second, state) in [(1, Left), (2, Down), (3, Left)] {
        node.merge(at(second), [member(second as u16 + 1, 0, state)]);
    }
    node
}

fn known(node: &Node) -> Vec<u16> {
    (0..100)
        .filter(|n| node.member(&addr(*n)).is_some())
        .collect()
}

/// Rule: JOIN-7
#[test]
fn new_member_evicts_oldest_tombstone() {
    for config in both_wires() {
        let mut node = full_of_tombstones(&config);
        for (second, newcomer, expected) in [
            (1, member(5, 0, Alive), [1, 3, 4, 5]),
            (2, member(6, 0, Suspect), [1, 4, 5, 6]),
            (3, member(7, 0, Down), [1, 5, 6, 7]),
        ] {
            let now = at(KEPT_SECONDS + second);
            node.merge(now, [newcomer, member(50, 0, Alive)]);
            assert_eq!(
                known(&node),
                expected,
                "exactly one tombstone should be evicted"
            );
        }
        let stats = node.stats();
        assert_eq!((stats.members_displaced, stats.members_refused), (3, 3));
        let up = drain_events(&mut node);
        assert!(up.contains(&Event::MemberUp(id(5))) && up.contains(&Event::MemberUp(id(6))));
    }
}

/// Recent tombstones are not evicted, or a peer could invent members to let stale updates revive a
/// dead member.
/// Rule: JOIN-7
#[test]
fn recent_tombstone_is_not_evicted() {
    for config in both_wires() {
        let mut node = full_of_tombstones(&config);
        for second in 4..=KEPT_SECONDS {
            for state in [Alive, Suspect, Down, Left] {
                let invented = (10..40).map(|n| member(n, 9, state));
                let updates = packet(id(1), id(0), Message::Gossip).members(invented);
                exchange(&mut node, at(second), &updates);
            }
            exchange(
                &mut node,
                at(second),
                &packet(id(1), id(0), Message::Gossip).members((2..5).map(|n| member(n, 0, Alive))),
            );
            assert_eq!((known(&node), node.members().len()), (vec![1, 2, 3, 4], 1));
        }
    }
}

/// A tombstone evicts only a tombstone that expires sooner, or two full nodes would trade evicted
/// records forever.
/// Rule: JOIN-7
#[test]
fn tombstone_evicts_only_earlier_expiry() {
    let mut fixture = Fixture {
        node: full_of_tombstones(&Config::lan()),
        now: at(KEPT_SECONDS + 10),
    };
    let day = 24 * 60 * 60;
    for (remembered, expected) in [
        (day - KEPT_SECONDS - 10, [1, 2, 3, 4]),
        (day - KEPT_SECONDS - 8, [1, 3, 4, 9]),
    ] {
        let record = tombstone(id(9), 0, Down, remembered as u32);
        let entries = [Entry::Members(FULL_RANGE, vec![record])];
        assert_eq!(
            fixture.deliver_packet(&compare(id(1), id(0), (0, 7), &entries)),
            Ok(())
        );
        assert_eq!(known(&fixture.node), expected);
    }
}

/// A table with evictable tombstones does not report `FULL`, because it still has room for live
/// members.
/// Rule: REC-14
#[test]
fn evictable_table_is_not_full() {
    let mut fixture = Fixture {
        node: full_of_tombstones(&Config::lan()),
        now: at(4),
    };
    for (now, flags) in [(at(4), FULL), (at(KEPT_SECONDS + 1), 0)] {
        fixture.now = now;
        let request = compare(id(1), id(0), (0, 7), &[Entry::All(1)]);
        assert_eq!(fixture.deliver_packet(&request), Ok(()));
        let sent = fixture.drain_sent();
        let response = sent
            .iter()
            .find(|packet| matches!(packet.header.message, Message::Differences { .. }));
        assert_eq!(response.expect("response").body().flags, flags);
    }
}

/// Rule: JOIN-7
#[test]
fn permanent_tombstones_are_not_evicted() {
    for config in both_wires() {
        let mut node = full_of_tombstones(
            &config
                .with(|settings| settings.forget_after = None)
                .expect("valid config"),
        );
        node.merge(at(1_000_000), [member(5, 0, Alive)]);
        assert_eq!(known(&node), [1, 2, 3, 4]);
    }
}

/// With `talks_to_the_down`, a down member whose own update evicts it gets no response.
/// Rule: JOIN-7
#[test]
fn evicted_sender_gets_no_response() {
    let config = Config::simple().with(|settings| settings.detector.talks_to_the_down = true);
    let mut node = full_of_tombstones(&config.expect("valid config"));
    let ping = packet(id(2), id(0), Message::Ping { number: 1 });
    let sent = exchange(
        &mut node,
        at(KEPT_SECONDS + 1),
        &ping.members([member(5, 0, Alive)]),
    );
    assert_eq!(known(&node), [1, 3, 4, 5]);
    assert_eq!(sent, []);
}
