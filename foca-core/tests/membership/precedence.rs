//! Precedence between conflicting records for the same address.

use crate::support;

use foca_core::{Config, Event, Instant, Member, Message, Rules, State};
use support::wire::{exchange, packet};
use support::{Node, addr, both_wires, drain_events, id, id_gen, member, node, node_with_members};

use State::{Alive, Down, Left, Suspect};

const NOW: Instant = Instant::ZERO;

fn native() -> Config {
    Config::simple()
}

fn foca2() -> Config {
    Config::simple().foca2()
}

/// Merges `records` about member 1 in order and returns the resulting incarnation and state.
fn merged(config: &Config, records: &[(u32, State)]) -> (u32, State) {
    let mut node = node(id(0), config.clone(), 1);
    for (incarnation, state) in records {
        node.merge(NOW, [member(1, *incarnation, *state)]);
    }
    let stored = node.member(&addr(1)).expect("member is stored");
    (stored.incarnation, stored.state)
}

/// A test case: the stored record, the update, and whether the update wins.
type Case = ((u32, State), (u32, State), bool);

fn check(config: &Config, cases: &[Case]) {
    for (known, updates, replaces) in cases {
        let expected = if *replaces { updates } else { known };
        assert_eq!(
            merged(config, &[*known, *updates]),
            *expected,
            "{:?}: {updates:?} after {known:?}",
            config.rules
        );
    }
}

/// Rule: PRE-2
#[test]
fn alive_needs_higher_incarnation() {
    let cases = [
        ((1, Alive), (0, Alive), false),
        ((1, Alive), (1, Alive), false),
        ((1, Alive), (2, Alive), true),
    ];
    both_wires().iter().for_each(|config| check(config, &cases));
}

/// `Suspect` overrides `Alive` at the same or a higher incarnation.
/// Rule: PRE-3
#[test]
fn suspect_replaces_alive() {
    let cases = [
        ((1, Alive), (0, Suspect), false),
        ((1, Alive), (1, Suspect), true),
        ((1, Alive), (2, Suspect), true),
    ];
    both_wires().iter().for_each(|config| check(config, &cases));
}

/// `Alive` and `Suspect` override `Suspect` only at a higher incarnation.
/// Rule: PRE-4
#[test]
fn refutation_needs_higher_incarnation() {
    let cases = [
        ((1, Suspect), (0, Suspect), false),
        ((1, Suspect), (1, Suspect), false),
        ((1, Suspect), (2, Suspect), true),
        ((1, Suspect), (0, Alive), false),
        ((1, Suspect), (1, Alive), false),
        ((1, Suspect), (2, Alive), true),
    ];
    both_wires().iter().for_each(|config| check(config, &cases));
}

/// Rule: PRE-6
#[test]
fn foca2_down_wins_at_any_incarnation() {
    let cases = [
        ((5, Alive), (0, Down), true),
        ((5, Alive), (5, Down), true),
        ((5, Alive), (9, Down), true),
        ((5, Suspect), (0, Down), true),
        ((5, Suspect), (9, Down), true),
    ];
    check(&foca2(), &cases);
}

/// Rule: PRE-5
#[test]
fn native_down_needs_same_incarnation() {
    let cases = [
        ((5, Alive), (4, Down), false),
        ((5, Alive), (5, Down), true),
        ((5, Suspect), (4, Down), false),
        ((5, Suspect), (5, Down), true),
        ((5, Suspect), (9, Down), true),
    ];
    check(&native(), &cases);
}

/// Rule: PRE-7
#[test]
fn foca2_down_is_final() {
    let cases = [
        ((1, Down), (9, Alive), false),
        ((1, Down), (9, Suspect), false),
        ((1, Down), (0, Down), false),
        ((1, Down), (9, Down), false),
    ];
    check(&foca2(), &cases);
    // Precedence depends on the rule set, not on the wire format.
    let mixed = native().with(|settings| settings.rules = Rules::Foca2);
    check(&mixed.expect("native wire supports both rule sets"), &cases);
}

/// Rule: PRE-5
#[test]
fn native_higher_incarnation_revives() {
    let cases = [
        ((1, Down), (1, Alive), false),
        ((1, Down), (1, Suspect), false),
        ((1, Down), (2, Alive), true),
        ((1, Down), (2, Suspect), true),
        ((1, Left), (1, Alive), false),
        ((1, Left), (2, Alive), true),
    ];
    check(&native(), &cases);
}

/// An identity that cannot renew returns from `Down` at a higher incarnation, under both rule sets.
/// Rule: PRE-8
#[test]
fn plain_address_can_revive() {
    for config in both_wires() {
        let mut node = node(addr(0), config, 1);
        let mut merge = |incarnation, state| {
            let id = addr(1);
            node.merge(
                NOW,
                [Member {
                    id,
                    incarnation,
                    state,
                }],
            );
            let stored = node.member(&addr(1)).expect("node exists");
            (stored.incarnation, stored.state)
        };
        assert_eq!(merge(3, Down), (3, Down));
        assert_eq!(merge(3, Alive), (3, Down));
        assert_eq!(merge(4, Alive), (4, Alive));
        assert_eq!(merge(3, Down), (4, Alive), "stale Down should be ignored");
    }
}

/// Records of the same generation are totally ordered, so the arrival order does not matter.
/// Rule: PRE-5
#[test]
fn native_order_is_total() {
    let ascending: Vec<_> = (0..4)
        .flat_map(|incarnation| [Alive, Suspect, Down, Left].map(|state| (incarnation, state)))
        .collect();
    for (low, known) in ascending.iter().enumerate() {
        for (high, updates) in ascending.iter().enumerate() {
            let winner = ascending[low.max(high)];
            assert_eq!(merged(&native(), &[*known, *updates]), winner);
        }
    }
}

/// Rule: PRE-9
#[test]
fn foca2_stores_left_as_down() {
    assert_eq!(merged(&foca2(), &[(1, Left)]), (1, Down));
    assert_eq!(merged(&native(), &[(1, Left)]), (1, Left));
}

/// Rule: PRE-10
#[test]
fn new_suspect_counts_as_active() {
    for config in both_wires() {
        let mut node = node(id(0), config, 1);
        node.merge(NOW, [member(1, 0, Suspect)]);
        assert_eq!(node.members().len(), 1);
        let expected = [
            Event::MemberUp(id(1)),
            Event::MemberSuspect(id(1)),
            Event::Joined,
        ];
        assert_eq!(drain_events(&mut node), expected);
    }
}

/// Rule: PRE-11
#[test]
fn only_active_members_are_counted() {
    for config in both_wires() {
        let mut node = node(id(0), config, 1);
        let mut active = 0;
        for (n, state) in (1..).zip([Alive, Down, Suspect, Down, Left, Alive]) {
            node.merge(NOW, [member(n, 0, state)]);
            active += usize::from(state.is_active());
            assert_eq!(node.members().len(), active);
            assert_eq!(node.all_members().count(), usize::from(n));
        }
        assert!(node.members().all(|member| member.state.is_active()));
    }
}

/// A `Down` about an unknown member is stored and gossiped, but emits no event.
/// Rule: PRE-11
#[test]
fn unknown_down_member_is_stored() {
    for config in both_wires() {
        let mut node = node_with_members(config, [member(2, 0, Alive)]);
        node.merge(NOW, [member(1, 4, Down)]);
        assert_eq!(node.member(&addr(1)), Some(&member(1, 4, Down)));
        assert_eq!(node.stats().updates_applied, 2);
        assert_eq!(drain_events(&mut node), []);
        let responses = exchange(
            &mut node,
            NOW,
            &packet(id(2), id(0), Message::Ping { number: 1 }),
        );
        assert_eq!(responses[0].1.members, [member(1, 4, Down)]);
    }
}

/// A later generation overrides an earlier generation, whatever their states.
/// Rule: PRE-1
#[test]
fn later_generation_replaces_record() {
    for config in both_wires() {
        for before in [Alive, Suspect, Down] {
            for after in [Alive, Suspect, Down] {
                let mut node = node_with_members(config.clone(), [member(1, 9, before)]);
                let later = Member {
                    id: id_gen(1, 1),
                    incarnation: 2,
                    state: after,
                };
                node.merge(NOW, [later]);
                assert_eq!(node.all_members().collect::<Vec<_>>(), [&later]);
                let events = drain_events(&mut node);
                let renamed = Event::Renamed {
                    from: id(1),
                    to: id_gen(1, 1),
                };
                assert_eq!(events[0], renamed);
                let ups = events.contains(&Event::MemberUp(id_gen(1, 1)));
                let downs = events.contains(&Event::MemberDown(id_gen(1, 1)));
                assert_eq!(ups, !before.is_active() && after.is_active());
                assert_eq!(downs, before.is_active() && !after.is_active());
            }
        }
    }
}

/// Rule: PRE-1
#[test]
fn earlier_generation_changes_nothing() {
    for config in both_wires() {
        let known = Member {
            id: id_gen(1, 5),
            incarnation: 1,
            state: Alive,
        };
        let mut node = node_with_members(config, [known]);
        for state in [Alive, Suspect, Down, Left].repeat(2) {
            for earlier in [0, 4] {
                let id = id_gen(1, earlier);
                let incarnation = 99;
                node.merge(
                    NOW,
                    [Member {
                        id,
                        incarnation,
                        state,
                    }],
                );
            }
        }
        assert_eq!(node.all_members().collect::<Vec<_>>(), [&known]);
        assert_eq!(drain_events(&mut node), []);
        assert_eq!(node.stats().updates_ignored, 16);
    }
}

/// Rule: PRE-1
#[test]
fn later_generation_wins_in_any_order() {
    for config in both_wires() {
        for generations in [[3, 7], [7, 3]] {
            let mut node = node(id(0), config.clone(), 1);
            node.merge(
                NOW,
                generations.map(|generation| Member::alive(id_gen(1, generation))),
            );
            assert_eq!(node.member(&addr(1)), Some(&Member::alive(id_gen(1, 7))));
        }
    }
}

/// Restored records never revive a down member, because a snapshot predates anything learned since.
/// Rule: PRE-16
#[test]
fn restore_does_not_revive_members() {
    for config in both_wires() {
        let mut node = node(id(0), config, 1);
        node.merge(NOW, [member(1, 3, Down), member(2, 3, Alive)]);
        drain_events(&mut node);
        let revived = [4, 9].map(|incarnation| member(1, incarnation, Alive));
        let later = Member::alive(id_gen(1, 1));
        node.restore(NOW, revived.into_iter().chain([later]));
        assert_eq!(node.member(&addr(1)), Some(&member(1, 3, Down)));
        node.restore(NOW, [member(2, 4, Alive), member(3, 0, Alive)]);
        assert_eq!(node.member(&addr(2)), Some(&member(2, 4, Alive)));
        assert_eq!(drain_events(&mut node), [Event::MemberUp(id(3))]);
        node.merge(NOW, [later]);
        assert_eq!(
            node.member(&addr(1)),
            Some(&later),
            "merge should revive the member"
        );
    }
}

/// Rule: PRE-12
#[test]
fn only_tombstones_expire() {
    for config in both_wires() {
        let forget_after = Some(support::seconds(10));
        let config = config.with(|settings| settings.forget_after = forget_after);
        let mut node = node(id(0), config.expect("valid config"), 1);
        let [down, back, alive] = [member(1, 0, Down), member(2, 0, Down), member(3, 0, Alive)];
        node.merge(NOW, [down, back, alive]);
        let back = Member::alive(id_gen(2, 1));
        node.merge(support::at(5), [back]);
        run_quietly(&mut node, support::at(9));
        assert_eq!(node.all_members().count(), 3);
        run_quietly(&mut node, support::at(10));
        assert_eq!(node.member(&addr(1)), None);
        assert_eq!(node.member(&addr(2)), Some(&back));
        assert!(node.member(&addr(3)).is_some());
    }
}

/// A tombstone for a later generation restarts the expiry timer.
/// Rule: PRE-12
#[test]
fn later_generation_restarts_tombstone_expiry() {
    for config in both_wires() {
        let config = config.with(|settings| settings.forget_after = Some(support::seconds(10)));
        let mut node = node_with_members(config.expect("valid config"), [member(1, 0, Down)]);
        node.merge(NOW, [member(2, 0, Alive)]);
        let later = Member {
            id: id_gen(1, 1),
            ..member(1, 0, Down)
        };
        node.merge(support::at(9), [later]);
        run_quietly(&mut node, support::at(18));
        assert_eq!(node.member(&addr(1)), Some(&later));
        run_quietly(&mut node, support::at(19));
        assert_eq!(node.member(&addr(1)), None);
    }
}

/// An isolated node keeps expired tombstones, because they are its only way to rejoin.
/// Rule: PRE-12
#[test]
fn isolated_node_keeps_tombstones() {
    for config in both_wires() {
        let config = config.with(|settings| settings.forget_after = Some(support::seconds(10)));
        let mut node = node_with_members(config.expect("valid config"), [member(1, 0, Down)]);
        run_quietly(&mut node, support::at(60));
        assert_eq!(node.member(&addr(1)), Some(&member(1, 0, Down)));
        node.merge(support::at(60), [member(2, 0, Alive)]);
        // Overdue records last until the reconnection attempt that was already scheduled.
        let next_attempt = support::at(60) + node.config().lonely_retry_max;
        run_quietly(&mut node, next_attempt);
        assert_eq!(node.member(&addr(1)), None);
    }
}

/// Tombstones that expired during isolation are removed soon after the node rejoins.
/// Rule: PRE-12
#[test]
fn overdue_tombstones_expire_after_rejoin() {
    for config in both_wires() {
        let config = config
            .with(|settings| settings.forget_after = Some(support::seconds(100)))
            .expect("valid config");
        let soon = config.lonely_retry_max;
        let mut node = node_with_members(config, (1..40).map(|n| member(n, 0, Down)));
        let mut turns = 0;
        while let Some(now) = node.poll_timeout().filter(|now| *now <= support::at(950)) {
            node.handle_timeout(now);
            turns += 1;
        }
        assert_eq!(node.all_members().count(), 39);
        assert!(turns < 100, "too many wakeups: {turns}");
        node.merge(support::at(950), [member(50, 0, Alive)]);
        run_quietly(&mut node, support::at(950) + soon);
        assert_eq!(
            node.all_members().collect::<Vec<_>>(),
            [&member(50, 0, Alive)]
        );
    }
}

/// Fires timers without sending anything, so that no probe can fail.
fn run_quietly(node: &mut Node, until: Instant) {
    while let Some(at) = node.poll_timeout().filter(|at| *at <= until) {
        node.handle_timeout(at);
    }
}
