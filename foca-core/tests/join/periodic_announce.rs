//! Periodic announces to active and down members, and the rejoin attempts of an isolated node.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{Config, Event, Member, Message, Periodic, State, Status, Timer};
use support::fixture::{Fixture, receivers};
use support::{Id, id, id_gen, member, millis, on_both_wires, seconds, without_down_grace};

const fn is_announce(message: &Message<Id>) -> bool {
    matches!(message, Message::Announce { .. })
}

const fn task(seconds: u64, members: usize) -> Periodic {
    Periodic {
        every: std::time::Duration::from_secs(seconds),
        members,
    }
}

fn announcing() -> [Config; 2] {
    let config = Config::simple().with(|settings| {
        settings.periodic_announce = Some(task(30, 2));
        settings.periodic_announce_to_down = Some(task(50, 3));
    });
    on_both_wires(&config.expect("valid config"))
}

/// Creates a node with three active members, two down members and one that has left.
fn fixture(config: &Config) -> Fixture {
    let mut fixture = Fixture::new(config, 3);
    let departed = [
        member(4, 0, State::Down),
        member(5, 0, State::Down),
        member(6, 0, State::Left),
    ];
    fixture.node.restore(fixture.now, departed);
    fixture
}

/// Rule: TASK-2
#[test]
fn active_members_are_announced_to() {
    for config in announcing() {
        let mut fixture = fixture(&config);
        let mut targets = BTreeSet::new();
        for _ in 0..20 {
            let sent = fixture.advance_acking(seconds(30));
            let active: Vec<_> = receivers(&sent, is_announce)
                .into_iter()
                .filter(|n| *n <= 3)
                .collect();
            let distinct: BTreeSet<_> = active.iter().copied().collect();
            assert_eq!((active.len(), distinct.len()), (2, 2));
            targets.extend(distinct);
        }
        assert_eq!(targets, (1..=3).collect());
    }
}

/// Returns the time until the next `Announce`, at a resolution of 100 ms.
fn until_announce(fixture: &mut Fixture) -> std::time::Duration {
    let start = fixture.now;
    loop {
        let sent = fixture.advance_acking(millis(100));
        if !receivers(&sent, is_announce).is_empty() {
            return fixture.now.duration_since(start);
        }
    }
}

/// Rule: TASK-2
#[test]
fn new_members_in_feed_shorten_interval() {
    for config in announcing() {
        let mut fixture = Fixture::new(&config, 3);
        let feed = Message::Feed { echo: 0 };
        let updates: Vec<_> = (10..39).map(|n| member(n, 0, State::Alive)).collect();
        assert_eq!(fixture.deliver_with(1, feed.clone(), &updates), Ok(()));
        // The first interval is a fifth of the probe period, extended by the share of new members
        // (29 of 32).
        let min = config.probe_period / 5;
        let mut interval = min + min * 29 / 32;
        while interval < seconds(30) {
            let waited = until_announce(&mut fixture);
            let max = interval * 3 / 2 + millis(100);
            assert!(
                waited >= interval / 2 && waited <= max,
                "{waited:?} {interval:?}"
            );
            // A feed that lists half of all members, none of them new, extends the interval by 50%.
            let known: Vec<_> = fixture.node.members().take(16).copied().collect();
            assert_eq!(fixture.node.members().len(), 32);
            assert_eq!(fixture.deliver_with(1, feed.clone(), &known), Ok(()));
            interval = interval * 3 / 2;
        }
        until_announce(&mut fixture);
        assert!(until_announce(&mut fixture) >= seconds(30) - millis(100));
        // 29 new members cut the base interval to a thirtieth.
        let updates: Vec<_> = (50..79).map(|n| member(n, 0, State::Alive)).collect();
        assert_eq!(fixture.deliver_with(1, feed, &updates), Ok(()));
        let waited = until_announce(&mut fixture);
        assert!(
            (millis(500)..=millis(1_600)).contains(&waited),
            "{waited:?}"
        );
    }
}

/// Periodic announces go to down members, but not to members known to have left.
/// Rule: TASK-3
#[test]
fn down_members_are_announced_to() {
    let [native, foca2] = announcing();
    // `Wire::Foca2` does not distinguish `Left` from `Down`.
    for (config, expected) in [(native, vec![4, 5]), (foca2, vec![4, 5, 6])] {
        let mut fixture = fixture(&config);
        for _ in 0..10 {
            let sent = fixture.advance_acking(seconds(50));
            let down: Vec<_> = receivers(&sent, is_announce)
                .into_iter()
                .filter(|n| *n > 3)
                .collect();
            assert_eq!(down.len(), expected.len());
            let distinct: BTreeSet<_> = down.into_iter().collect();
            assert_eq!(distinct, expected.iter().copied().collect());
        }
    }
}

/// Rule: TASK-4
#[test]
fn task_survives_having_no_recipients() {
    for config in announcing() {
        let mut fixture = Fixture::new(&config, 2);
        let sent = fixture.advance_acking(seconds(200));
        assert!(receivers(&sent, is_announce).iter().all(|n| *n <= 2));
        fixture
            .node
            .restore(fixture.now, [member(4, 0, State::Down)]);
        let sent = fixture.advance_acking(seconds(50));
        assert!(receivers(&sent, is_announce).contains(&4));
    }
}

/// Rule: TASK-4
#[test]
fn tasks_can_be_switched_at_run_time() {
    for config in announcing() {
        let mut fixture = fixture(&config);
        let off = config.with(|settings| {
            settings.periodic_announce = None;
            settings.periodic_announce_to_down = None;
        });
        let changed = fixture
            .node
            .set_config(fixture.now, off.expect("valid config"));
        assert_eq!(changed, Ok(()));
        let sent = fixture.advance_acking(seconds(300));
        assert!(receivers(&sent, is_announce).is_empty());

        assert_eq!(fixture.node.set_config(fixture.now, config), Ok(()));
        let sent = fixture.advance_acking(seconds(50));
        let targets = receivers(&sent, is_announce);
        assert!(targets.iter().any(|n| *n <= 3) && targets.contains(&4));
    }
}

/// Rule: TASK-4
#[test]
fn isolated_node_runs_no_periodic_tasks() {
    for config in announcing() {
        let mut fixture = fixture(&without_down_grace(&config));
        let all: Vec<_> = (1..=3).map(|n| member(n, 0, State::Down)).collect();
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &all), Ok(()));
        assert_eq!(fixture.node.status(), Status::Alone);
        for _ in 0..10 {
            assert!(matches!(
                fixture.node.next_timer(),
                Some((_, Timer::Lonely | Timer::Member))
            ));
            fixture.step();
        }
    }
}

/// An isolated node announces forever, with exponential backoff up to `lonely_retry_max`.
/// Rule: TASK-5
#[test]
fn isolated_node_retries_with_backoff() {
    for config in on_both_wires(&Config::lan()) {
        let mut fixture = Fixture::new(&without_down_grace(&config), 5);
        let all: Vec<_> = (1..=5).map(|n| member(n, 0, State::Down)).collect();
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &all), Ok(()));
        let mut intervals = Vec::new();
        let mut targets_seen = BTreeSet::new();
        for _ in 0..200 {
            let before = fixture.now;
            let sent = fixture.step();
            intervals.push(fixture.now.duration_since(before));
            let to = receivers(&sent, is_announce);
            assert_eq!(to.len(), config.indirect_probes);
            targets_seen.extend(to);
        }
        assert_eq!(targets_seen, (1..=5).collect());
        assert!(intervals[0] <= config.lonely_retry_min);
        let shortest = config.lonely_retry_max / 2;
        let longest = config.lonely_retry_max;
        for interval in &intervals[10..] {
            assert!((shortest..=longest).contains(interval), "{interval:?}");
        }
    }
}

/// An isolated node without down members announces to members that left, since they may be back or
/// the leave may be forged.
/// Rule: TASK-5
#[test]
fn isolated_node_announces_to_left_members() {
    let config = without_down_grace(&Config::lan())
        .with(|settings| settings.forget_after = Some(seconds(60)))
        .expect("valid config");
    for (second, targets_seen) in [(State::Left, vec![1, 2]), (State::Down, vec![2])] {
        let mut fixture = Fixture::new(&config, 2);
        let departed = [member(1, 0, State::Left), member(2, 0, second)];
        assert_eq!(fixture.deliver_with(1, Message::Gossip, &departed), Ok(()));
        assert_eq!(fixture.node.status(), Status::Alone);
        // The records outlive `forget_after` while the node is isolated.
        fixture.advance(seconds(300));
        let mut to = receivers(&fixture.advance(seconds(300)), is_announce);
        to.sort_unstable();
        to.dedup();
        assert_eq!(to, targets_seen);
    }
}

/// The rejoin backoff restarts at `lonely_retry_min` each time the node becomes isolated.
/// Rule: TASK-5
#[test]
fn backoff_resets_after_rejoin() {
    for config in on_both_wires(&Config::lan()) {
        let mut fixture = Fixture::new(&config, 1);
        for round in 0..3 {
            let silent = Member {
                id: id_gen(1, round),
                incarnation: 0,
                state: State::Down,
            };
            fixture.node.merge(fixture.now, [silent]);
            let start = fixture.now;
            fixture.step();
            assert!(fixture.now.duration_since(start) <= config.lonely_retry_min);
            fixture.advance(seconds(300));
            fixture
                .node
                .merge(fixture.now, [Member::alive(id_gen(1, round + 1))]);
            assert_eq!(fixture.node.status(), Status::Joined);
            fixture.advance_acking(seconds(3));
        }
    }
}

/// Rule: TASK-5
#[test]
fn backoff_has_jitter() {
    for config in on_both_wires(&Config::lan()) {
        let mut fixture = Fixture::new(&config, 1);
        fixture.node.merge(fixture.now, [member(1, 0, State::Down)]);
        fixture.advance(seconds(100));
        let intervals: BTreeSet<_> = (0..20)
            .map(|_| {
                let before = fixture.now;
                fixture.step();
                fixture.now.duration_since(before)
            })
            .collect();
        assert!(intervals.len() > 15, "{intervals:?}");
    }
}

/// Rule: TASK-5
#[test]
fn feed_ends_isolation() {
    for config in on_both_wires(&Config::lan()) {
        let mut fixture = Fixture::new(&config, 1);
        fixture.node.merge(fixture.now, [member(1, 0, State::Down)]);
        assert_eq!(fixture.events(), [Event::MemberDown(id(1)), Event::Alone]);
        let sent = fixture.step();
        let Message::Announce { nonce, .. } = sent[0].header.message else {
            panic!("{sent:?}");
        };
        let mut feed = support::wire::packet(id_gen(1, 1), id(0), Message::Feed { echo: nonce });
        if fixture.wire() == foca_core::Wire::Foca2 {
            feed.header.message = Message::Feed { echo: 0 };
        }
        assert_eq!(fixture.deliver_packet(&feed), Ok(()));
        assert_eq!(fixture.node.status(), Status::Joined);
        let timer = fixture.node.next_timer().map(|(_, timer)| timer);
        assert_ne!(timer, Some(Timer::Lonely));
        fixture.advance_acking(millis(2_000));
        assert!(fixture.node.stats().probes_started > 0);
    }
}
