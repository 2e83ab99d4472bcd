//! Eviction of old tombstones from a full member table.

use crate::support;

use foca_core::{Config, Event, Message, State};
use support::anti_entropy::{EVERYWHERE, Entry, FULL, compare, gone};
use support::fixture::Stage;
use support::wire::{exchange, packet};
use support::{Node, addr, at, both_wires, id, knowing, member, seconds, told};

use State::{Alive, Down, Left, Suspect};

/// The age at which a tombstone becomes evictable: ten times `suspicion`.
const KEPT_SECONDS: u64 = 40;

/// Creates a node whose table is full with one live member and tombstones from 1 s, 2 s and 3 s.
fn full_of_the_dead(config: &Config) -> Node {
    let config = config.with(|it| {
        it.suspicion = seconds(4).into();
        it.members_max = 4;
    });
    let mut node = knowing(config.expect("valid"), [member(1, 0, Alive)]);
    for (second, state) in [(1, Left), (2, Down), (3, Left)] {
        node.merge(at(second), [member(second as u16 + 1, 0, state)]);
    }
    node
}

fn known(node: &Node) -> Vec<u16> {
    let known = (0..100).filter(|n| node.member(&addr(*n)).is_some());
    known.collect()
}

/// Rule: JOIN-7
#[test]
fn new_member_displaces_longest_gone() {
    for config in both_wires() {
        let mut node = full_of_the_dead(&config);
        for (second, newcomer, expected) in [
            (1, member(5, 0, Alive), [1, 3, 4, 5]),
            (2, member(6, 0, Suspect), [1, 4, 5, 6]),
            (3, member(7, 0, Down), [1, 5, 6, 7]),
        ] {
            let now = at(KEPT_SECONDS + second);
            node.merge(now, [newcomer, member(50, 0, Alive)]);
            assert_eq!(known(&node), expected, "and nobody else goes for the next");
        }
        let stats = node.stats();
        assert_eq!((stats.members_displaced, stats.members_refused), (3, 3));
        let up = told(&mut node);
        assert!(up.contains(&Event::MemberUp(id(5))) && up.contains(&Event::MemberUp(id(6))));
    }
}

/// Recent tombstones are not evicted, or a peer could invent members to let stale updates revive a
/// dead member.
/// Rule: JOIN-7
#[test]
fn recently_gone_member_stays() {
    for config in both_wires() {
        let mut node = full_of_the_dead(&config);
        for second in 4..=KEPT_SECONDS {
            for state in [Alive, Suspect, Down, Left] {
                let invented = (10..40).map(|n| member(n, 9, state));
                let news = packet(id(1), id(0), Message::Gossip).members(invented);
                exchange(&mut node, at(second), &news);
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
fn dead_displaces_only_sooner_forgotten() {
    let mut stage = Stage {
        node: full_of_the_dead(&Config::lan()),
        now: at(KEPT_SECONDS + 10),
    };
    let day = 24 * 60 * 60;
    for (remembered, expected) in [
        (day - KEPT_SECONDS - 10, [1, 2, 3, 4]),
        (day - KEPT_SECONDS - 8, [1, 3, 4, 9]),
    ] {
        let death = gone(id(9), 0, Down, remembered as u32);
        let told = [Entry::Members(EVERYWHERE, vec![death])];
        assert_eq!(
            stage.tell_packet(&compare(id(1), id(0), (0, 7), &told)),
            Ok(())
        );
        assert_eq!(known(&stage.node), expected);
    }
}

/// A table with evictable tombstones does not report `FULL`, because it still has room for live
/// members.
/// Rule: REC-14
#[test]
fn table_full_of_long_gone_is_not_full() {
    let mut stage = Stage {
        node: full_of_the_dead(&Config::lan()),
        now: at(4),
    };
    for (now, flags) in [(at(4), FULL), (at(KEPT_SECONDS + 1), 0)] {
        stage.now = now;
        let question = compare(id(1), id(0), (0, 7), &[Entry::All(1)]);
        assert_eq!(stage.tell_packet(&question), Ok(()));
        let said = stage.said();
        let answer = said
            .iter()
            .find(|it| matches!(it.header.message, Message::Differences { .. }));
        assert_eq!(answer.expect("an answer").body().flags, flags);
    }
}

/// Rule: JOIN-7
#[test]
fn endless_memory_displaces_nobody() {
    for config in both_wires() {
        let mut node = full_of_the_dead(&config.with(|it| it.forget_after = None).expect("valid"));
        node.merge(at(1_000_000), [member(5, 0, Alive)]);
        assert_eq!(known(&node), [1, 2, 3, 4]);
    }
}

/// With `talks_to_the_down`, a down member whose own update evicts it gets no response.
/// Rule: JOIN-7
#[test]
fn displaced_sender_gets_no_answer() {
    let config = Config::simple().with(|it| it.detector.talks_to_the_down = true);
    let mut node = full_of_the_dead(&config.expect("valid"));
    let ping = packet(id(2), id(0), Message::Ping { number: 1 });
    let said = exchange(
        &mut node,
        at(KEPT_SECONDS + 1),
        &ping.members([member(5, 0, Alive)]),
    );
    assert_eq!(known(&node), [1, 3, 4, 5]);
    assert_eq!(said, []);
}
