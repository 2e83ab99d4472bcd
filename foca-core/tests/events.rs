//! Events reported to the application.

use crate::support;

use std::collections::{BTreeMap, BTreeSet};

use foca_core::{Config, Event, Member, Message, State, Status};
use support::fixture::Fixture;
use support::wire::packet;
use support::{
    Id, both_wires, events, form_cluster, id, id_gen, member, millis, on_both_wires, seconds,
    without_down_grace,
};

use State::{Alive, Down, Left, Suspect};

/// Returns the events caused by `update` on a node that already holds the record `known`.
fn events_for(config: &Config, known: Option<Member<Id>>, update: Member<Id>) -> Vec<Event<Id>> {
    let mut fixture = Fixture::new(config, 2);
    fixture.node.merge(fixture.now, known);
    fixture.events();
    assert_eq!(fixture.deliver_with(1, Message::Gossip, &[update]), Ok(()));
    fixture.events()
}

fn record(known: Id, incarnation: u32, state: State) -> Member<Id> {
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
        let first = |state| events_for(&config, None, member(4, 0, state));
        assert_eq!(first(Alive), [Event::MemberUp(id(4))]);
        let suspect = [Event::MemberUp(id(4)), Event::MemberSuspect(id(4))];
        assert_eq!(first(Suspect), suspect, "suspect should count as active");
        assert_eq!(first(Down), []);
        assert_eq!(first(Left), []);
    }
}

/// Rule: EVT-1
#[test]
fn changes_of_known_member() {
    for config in both_wires() {
        let config = without_down_grace(&config);
        let change = |before, after| {
            let updates = member(4, 1, after);
            events_for(&config, Some(member(4, 0, before)), updates)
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
        let updates = member(4, 1, after);
        events_for(config, Some(member(4, 0, before)), updates)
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
        let early = id_gen(4, 1);
        let late = id_gen(4, 2);
        let renamed = Event::Renamed {
            from: early,
            to: late,
        };
        let change = |before, after| {
            let updates = record(late, 0, after);
            events_for(&config, Some(record(early, 9, before)), updates)
        };
        let just_renamed = std::slice::from_ref(&renamed);
        assert_eq!(change(Alive, Alive), just_renamed);
        assert_eq!(change(Suspect, Alive), just_renamed);
        assert_eq!(change(Down, Down), just_renamed);
        let up = [renamed.clone(), Event::MemberUp(late)];
        assert_eq!(change(Down, Alive), up);
        let down = [renamed.clone(), Event::MemberDown(late)];
        assert_eq!(
            change(Alive, Down),
            down,
            "event should name the later generation"
        );
    }
}

/// Rule: EVT-3
#[test]
fn old_generation_emits_no_event() {
    for config in both_wires() {
        for state in [Alive, Suspect, Down, Left] {
            let known = record(id_gen(4, 2), 0, Alive);
            let old = record(id_gen(4, 1), 99, state);
            assert_eq!(events_for(&config, Some(known), old), []);
        }
    }
}

/// `members` lists only active members, whereas `all_members` includes tombstones.
/// Rule: EVT-6
#[test]
fn members_lists_active_members_only() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 3);
        let updates = [
            member(3, 0, Suspect),
            member(4, 0, Down),
            member(5, 0, Down),
        ];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &updates), Ok(()));
        let active = fixture.node.members();
        assert_eq!(active.len(), 3);
        let active: BTreeSet<_> = active.map(|member| member.id).collect();
        assert_eq!(active, [id(1), id(2), id(3)].into());
        let all: BTreeSet<_> = fixture.node.all_members().map(|member| member.id).collect();
        assert_eq!(all, (1..=5).map(id).collect());
        assert_eq!(fixture.node.all_members().count(), 5);
    }
}

/// Rule: EVT-4
#[test]
fn joined_and_alone_are_reported_once() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 0);
        fixture.node.merge(fixture.now, [Member::alive(id(1))]);
        fixture.node.merge(fixture.now, [Member::alive(id(2))]);
        let up = [
            Event::MemberUp(id(1)),
            Event::Joined,
            Event::MemberUp(id(2)),
        ];
        assert_eq!(fixture.events(), up);
        fixture.node.merge(fixture.now, [member(1, 0, Down)]);
        fixture.node.merge(fixture.now, [member(2, 0, Down)]);
        let down = [
            Event::MemberDown(id(1)),
            Event::MemberDown(id(2)),
            Event::Alone,
        ];
        assert_eq!(fixture.events(), down);
        assert_eq!(fixture.node.status(), Status::Alone);
    }
}

/// Rule: ID-16
#[test]
fn own_identity_emits_no_member_event() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 2);
        for update in [
            member(0, 0, Suspect),
            record(id_gen(0, 3), 0, Alive),
            record(id_gen(0, 1), 0, Down),
        ] {
            let gossip = packet(id(1), *fixture.node.identity(), Message::Gossip);
            assert_eq!(fixture.deliver_packet(&gossip.members([update])), Ok(()));
        }
        let events = fixture.events();
        let expected = [Event::Renewed(id_gen(0, 4))];
        assert_eq!(
            events, expected,
            "only the later generation should cause an event"
        );
        assert_eq!(fixture.node.all_members().count(), 2);
    }
}

/// Rule: EVT-5
#[test]
fn lost_events_are_reported_in_place() {
    for config in both_wires() {
        let config = config
            .with(|settings| settings.events_max = 2)
            .expect("valid config");
        let mut fixture = Fixture::new(&config, 1);
        let updates: Vec<_> = (2..9).map(|n| Member::alive(id(n))).collect();
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &updates), Ok(()));
        let expected = [
            Event::MemberUp(id(2)),
            Event::MemberUp(id(3)),
            Event::Lost(5),
        ];
        assert_eq!(fixture.events(), expected);
        assert_eq!(fixture.node.stats().events_lost, 5);
        assert_eq!(
            fixture.node.members().len(),
            8,
            "member list should be complete"
        );
    }
}

/// Applies `event` to a set of active members, asserting that the transition is valid.
fn apply_event(view: &mut BTreeSet<Id>, event: Event<Id>) {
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
fn events_match_member_list() {
    // Confirmations would prevent nearly all suspicions, leaving few events to check.
    let unchecked = Config::lan().with(|settings| settings.detector.check = None);
    for config in on_both_wires(&unchecked.expect("valid config")) {
        let mut network = form_cluster(8, &config, 5, id);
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
                apply_event(view, event);
            }
            let machine = network.machine(&support::addr(*n)).expect("node exists");
            let listed: BTreeSet<_> = machine.members().map(|member| member.id).collect();
            assert_eq!(*view, listed, "{n} under {:?}", config.rules);
        }
        assert!(
            changes > 200,
            "too few events for a meaningful test: {changes}"
        );
    }
}

/// Rule: BOUND-1
#[test]
fn probes_and_traffic_are_counted() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 3);
        fixture.next_probe();
        fixture.step();
        fixture.step();
        let stats = fixture.node.stats();
        assert_eq!((stats.probes_started, stats.probes_failed), (2, 1));
        assert_eq!(
            stats.datagrams_sent, 4,
            "expected two Pings and two PingReqs"
        );
        assert_eq!(fixture.deliver(1, Message::Gossip), Ok(()));
        let stats = fixture.node.stats();
        assert_eq!(stats.datagrams_accepted, 1);
        assert!(stats.bytes_accepted > 0 && stats.bytes_sent > stats.bytes_accepted);
    }
}
