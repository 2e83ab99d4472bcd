//! Events reported to the application.

use crate::support;

use std::collections::{BTreeMap, BTreeSet};

use foca_core::{Config, Event, Member, Message, State, Status};
use support::fixture::Stage;
use support::wire::packet;
use support::{
    Id, both_wires, credulous, events, formed, id, life, member, millis, on_both_wires, seconds,
};

use State::{Alive, Down, Left, Suspect};

/// Returns the events caused by `update` on a node that already holds the record `known`.
fn told_of(config: &Config, known: Option<Member<Id>>, news: Member<Id>) -> Vec<Event<Id>> {
    let mut stage = Stage::new(config, 2);
    stage.node.merge(stage.now, known);
    stage.events();
    assert_eq!(stage.tell_with(1, Message::Gossip, &[news]), Ok(()));
    stage.events()
}

fn of(known: Id, incarnation: u32, state: State) -> Member<Id> {
    Member {
        id: known,
        incarnation,
        state,
    }
}

/// Rule: EVT-1
#[test]
fn first_update_about_member() {
    for config in both_wires() {
        let first = |state| told_of(&config, None, member(4, 0, state));
        assert_eq!(first(Alive), [Event::MemberUp(id(4))]);
        let suspect = [Event::MemberUp(id(4)), Event::MemberSuspect(id(4))];
        assert_eq!(first(Suspect), suspect, "it counts as active");
        assert_eq!(first(Down), []);
        assert_eq!(first(Left), []);
    }
}

/// Rule: EVT-1
#[test]
fn changes_of_known_member() {
    for config in both_wires() {
        let config = credulous(&config);
        let change = |before, after| {
            let news = member(4, 1, after);
            told_of(&config, Some(member(4, 0, before)), news)
        };
        assert_eq!(change(Alive, Alive), []);
        assert_eq!(change(Alive, Suspect), [Event::MemberSuspect(id(4))]);
        assert_eq!(change(Suspect, Suspect), []);
        assert_eq!(change(Suspect, Alive), [Event::MemberRefuted(id(4))]);
        assert_eq!(change(Alive, Down), [Event::MemberDown(id(4))]);
        assert_eq!(change(Suspect, Down), [Event::MemberDown(id(4))]);
        assert_eq!(change(Down, Down), []);
    }
}

/// Only `Rules::Native` reports `MemberLeft` and lets a down member return under the same identity.
/// Rule: EVT-1
#[test]
fn leave_and_return_depend_on_rules() {
    let [native, foca2] = both_wires();
    let change = |config: &Config, before, after| {
        let news = member(4, 1, after);
        told_of(config, Some(member(4, 0, before)), news)
    };
    assert_eq!(change(&native, Alive, Left), [Event::MemberLeft(id(4))]);
    assert_eq!(change(&native, Down, Left), []);
    assert_eq!(change(&native, Down, Alive), [Event::MemberUp(id(4))]);
    let back = [Event::MemberUp(id(4)), Event::MemberSuspect(id(4))];
    assert_eq!(change(&native, Left, Suspect), back);
    assert_eq!(change(&foca2, Alive, Left), [Event::MemberDown(id(4))]);
    assert_eq!(change(&foca2, Down, Alive), []);
}

/// A later generation emits `Renamed`, followed by `MemberUp` or `MemberDown` only if the member
/// became active or inactive.
/// Rule: EVT-2
#[test]
fn later_generation_is_renamed() {
    for config in both_wires() {
        let (early, late) = (life(4, 1), life(4, 2));
        let renamed = Event::Renamed {
            from: early,
            to: late,
        };
        let change = |before, after| {
            let news = of(late, 0, after);
            told_of(&config, Some(of(early, 9, before)), news)
        };
        let just_renamed = std::slice::from_ref(&renamed);
        assert_eq!(change(Alive, Alive), just_renamed);
        assert_eq!(change(Suspect, Alive), just_renamed);
        assert_eq!(change(Down, Down), just_renamed);
        let up = [renamed.clone(), Event::MemberUp(late)];
        assert_eq!(change(Down, Alive), up);
        let down = [renamed.clone(), Event::MemberDown(late)];
        assert_eq!(change(Alive, Down), down, "of the later life");
    }
}

/// Rule: EVT-3
#[test]
fn old_generation_is_no_event() {
    for config in both_wires() {
        for state in [Alive, Suspect, Down, Left] {
            let known = of(life(4, 2), 0, Alive);
            let old = of(life(4, 1), 99, state);
            assert_eq!(told_of(&config, Some(known), old), []);
        }
    }
}

/// `members` lists only active members, whereas `all_members` includes tombstones.
/// Rule: EVT-6
#[test]
fn members_lists_active_members_only() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 3);
        let news = [
            member(3, 0, Suspect),
            member(4, 0, Down),
            member(5, 0, Down),
        ];
        assert_eq!(stage.tell_with(1, Message::Gossip, &news), Ok(()));
        let active = stage.node.members();
        assert_eq!(active.len(), 3);
        let active: BTreeSet<_> = active.map(|member| member.id).collect();
        assert_eq!(active, [id(1), id(2), id(3)].into());
        let all: BTreeSet<_> = stage.node.all_members().map(|it| it.id).collect();
        assert_eq!(all, (1..=5).map(id).collect());
        assert_eq!(stage.node.all_members().count(), 5);
    }
}

/// Rule: EVT-4
#[test]
fn joined_and_alone_are_reported_once() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 0);
        stage.node.merge(stage.now, [Member::alive(id(1))]);
        stage.node.merge(stage.now, [Member::alive(id(2))]);
        let up = [
            Event::MemberUp(id(1)),
            Event::Joined,
            Event::MemberUp(id(2)),
        ];
        assert_eq!(stage.events(), up);
        stage.node.merge(stage.now, [member(1, 0, Down)]);
        stage.node.merge(stage.now, [member(2, 0, Down)]);
        let down = [
            Event::MemberDown(id(1)),
            Event::MemberDown(id(2)),
            Event::Alone,
        ];
        assert_eq!(stage.events(), down);
        assert_eq!(stage.node.status(), Status::Alone);
    }
}

/// Rule: ID-16
#[test]
fn own_identity_is_no_member_event() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 2);
        for news in [
            member(0, 0, Suspect),
            of(life(0, 3), 0, Alive),
            of(life(0, 1), 0, Down),
        ] {
            let gossip = packet(id(1), *stage.node.identity(), Message::Gossip);
            assert_eq!(stage.tell_packet(&gossip.members([news])), Ok(()));
        }
        let told = stage.events();
        let expected = [Event::Renewed(life(0, 4))];
        assert_eq!(told, expected, "only the outranking of a later life");
        assert_eq!(stage.node.all_members().count(), 2);
    }
}

/// Rule: EVT-5
#[test]
fn lost_events_are_reported_in_place() {
    for config in both_wires() {
        let config = config.with(|it| it.events_max = 2).expect("valid");
        let mut stage = Stage::new(&config, 1);
        let news: Vec<_> = (2..9).map(|n| Member::alive(id(n))).collect();
        assert_eq!(stage.tell_with(1, Message::Gossip, &news), Ok(()));
        let expected = [
            Event::MemberUp(id(2)),
            Event::MemberUp(id(3)),
            Event::Lost(5),
        ];
        assert_eq!(stage.events(), expected);
        assert_eq!(stage.node.stats().events_lost, 5);
        assert_eq!(stage.node.members().len(), 8, "members() has them all");
    }
}

/// Applies `event` to a set of active members, asserting that the transition is valid.
fn follow(view: &mut BTreeSet<Id>, event: Event<Id>) {
    if let Event::MemberUp(id) = event {
        assert!(view.insert(id));
    } else if let Event::MemberDown(id) | Event::MemberLeft(id) = event {
        assert!(view.remove(&id));
    } else if let Event::MemberSuspect(id) | Event::MemberRefuted(id) = event {
        assert!(view.contains(&id));
    } else if let Event::Renamed { from, to } = event {
        // If the earlier generation was down, a separate `MemberUp` reports the later generation.
        if view.remove(&from) {
            assert!(view.insert(to));
        }
    }
}

/// A member list maintained from events alone matches `members()`.
/// Rule: EVT-6
#[test]
fn events_add_up_to_members() {
    // Confirmations would prevent nearly all suspicions, leaving few events to check.
    let unchecked = Config::lan().with(|it| it.detector.check = None);
    for config in on_both_wires(&unchecked.expect("valid")) {
        let mut network = formed(8, &config, 5, id);
        let mut views: BTreeMap<u16, BTreeSet<Id>> = (0..8)
            .map(|n| (n, (0..8).filter(|other| *other != n).map(id).collect()))
            .collect();
        network.set_link(foca_sim_network::Link {
            loss_per_million: 350_000,
            latency: millis(1)..=millis(50),
            ..foca_sim_network::Link::default()
        });
        network.run_for(seconds(600));
        let mut changes = 0;
        for (n, view) in &mut views {
            for event in events(&mut network, *n) {
                changes += 1;
                follow(view, event);
            }
            let machine = network.machine(&support::addr(*n)).expect("a node");
            let listed: BTreeSet<_> = machine.members().map(|member| member.id).collect();
            assert_eq!(*view, listed, "{n} under {:?}", config.rules);
        }
        assert!(changes > 200, "{changes} say little");
    }
}

/// Rule: BOUND-1
#[test]
fn probes_and_traffic_are_counted() {
    for config in both_wires() {
        let mut stage = Stage::new(&config, 3);
        stage.next_probe();
        stage.next();
        stage.next();
        let stats = stage.node.stats();
        assert_eq!((stats.probes_started, stats.probes_failed), (2, 1));
        assert_eq!(
            stats.datagrams_sent, 4,
            "two Pings and two requests for help"
        );
        assert_eq!(stage.tell(1, Message::Gossip), Ok(()));
        let stats = stage.node.stats();
        assert_eq!(stats.datagrams_accepted, 1);
        assert!(stats.bytes_accepted > 0 && stats.bytes_sent > stats.bytes_accepted);
    }
}
