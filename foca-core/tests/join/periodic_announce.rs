//! Periodic announces to active and down members, and the rejoin attempts of an isolated node.

use crate::support;

use std::collections::BTreeSet;

use foca_core::{Config, Event, Member, Message, Periodic, State, Status, Timer};
use support::fixture::{Stage, receivers};
use support::{Id, credulous, id, life, member, millis, on_both_wires, seconds};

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
    let config = Config::simple().with(|it| {
        it.periodic_announce = Some(task(30, 2));
        it.periodic_announce_to_down = Some(task(50, 3));
    });
    on_both_wires(&config.expect("valid"))
}

/// Creates a node with three active members, two down members and one that has left.
fn stage(config: &Config) -> Stage {
    let mut stage = Stage::new(config, 3);
    let gone = [
        member(4, 0, State::Down),
        member(5, 0, State::Down),
        member(6, 0, State::Left),
    ];
    stage.node.restore(stage.now, gone);
    stage
}

/// Rule: TASK-2
#[test]
fn active_members_are_announced_to() {
    for config in announcing() {
        let mut stage = stage(&config);
        let mut asked = BTreeSet::new();
        for _ in 0..20 {
            let said = stage.pass_in_peace(seconds(30));
            let active: Vec<_> = receivers(&said, is_announce)
                .into_iter()
                .filter(|n| *n <= 3)
                .collect();
            let distinct: BTreeSet<_> = active.iter().copied().collect();
            assert_eq!((active.len(), distinct.len()), (2, 2));
            asked.extend(distinct);
        }
        assert_eq!(asked, (1..=3).collect());
    }
}

/// Returns the time until the next `Announce`, at a resolution of 100 ms.
fn until_announce(stage: &mut Stage) -> std::time::Duration {
    let start = stage.now;
    loop {
        let said = stage.pass_in_peace(millis(100));
        if !receivers(&said, is_announce).is_empty() {
            return stage.now.duration_since(start);
        }
    }
}

/// Rule: TASK-2
#[test]
fn new_members_in_feed_shorten_pause() {
    for config in announcing() {
        let mut stage = Stage::new(&config, 3);
        let feed = Message::Feed { echo: 0 };
        let news: Vec<_> = (10..39).map(|n| member(n, 0, State::Alive)).collect();
        assert_eq!(stage.tell_with(1, feed.clone(), &news), Ok(()));
        // The first interval is a fifth of the probe period, extended by the share of new members
        // (29 of 32).
        let least = config.probe_period / 5;
        let mut pause = least + least * 29 / 32;
        while pause < seconds(30) {
            let waited = until_announce(&mut stage);
            let most = pause * 3 / 2 + millis(100);
            assert!(
                waited >= pause / 2 && waited <= most,
                "{waited:?} {pause:?}"
            );
            // A feed that lists half of all members, none of them new, extends the interval by 50%.
            let known: Vec<_> = stage.node.members().take(16).copied().collect();
            assert_eq!(stage.node.members().len(), 32);
            assert_eq!(stage.tell_with(1, feed.clone(), &known), Ok(()));
            pause = pause * 3 / 2;
        }
        until_announce(&mut stage);
        assert!(until_announce(&mut stage) >= seconds(30) - millis(100));
        // 29 new members cut the base interval to a thirtieth.
        let news: Vec<_> = (50..79).map(|n| member(n, 0, State::Alive)).collect();
        assert_eq!(stage.tell_with(1, feed, &news), Ok(()));
        let waited = until_announce(&mut stage);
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
        let mut stage = stage(&config);
        for _ in 0..10 {
            let said = stage.pass_in_peace(seconds(50));
            let down: Vec<_> = receivers(&said, is_announce)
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
fn task_without_receivers_goes_on() {
    for config in announcing() {
        let mut stage = Stage::new(&config, 2);
        let said = stage.pass_in_peace(seconds(200));
        assert!(receivers(&said, is_announce).iter().all(|n| *n <= 2));
        stage.node.restore(stage.now, [member(4, 0, State::Down)]);
        let said = stage.pass_in_peace(seconds(50));
        assert!(receivers(&said, is_announce).contains(&4));
    }
}

/// Rule: TASK-4
#[test]
fn tasks_can_be_switched_at_run_time() {
    for config in announcing() {
        let mut stage = stage(&config);
        let off = config.with(|it| {
            it.periodic_announce = None;
            it.periodic_announce_to_down = None;
        });
        let changed = stage.node.set_config(stage.now, off.expect("valid"));
        assert_eq!(changed, Ok(()));
        let said = stage.pass_in_peace(seconds(300));
        assert!(receivers(&said, is_announce).is_empty());

        assert_eq!(stage.node.set_config(stage.now, config), Ok(()));
        let said = stage.pass_in_peace(seconds(50));
        let asked = receivers(&said, is_announce);
        assert!(asked.iter().any(|n| *n <= 3) && asked.contains(&4));
    }
}

/// Rule: TASK-4
#[test]
fn isolated_node_runs_no_periodic_tasks() {
    for config in announcing() {
        let mut stage = stage(&credulous(&config));
        let everybody: Vec<_> = (1..=3).map(|n| member(n, 0, State::Down)).collect();
        assert_eq!(stage.tell_with(1, Message::Gossip, &everybody), Ok(()));
        assert_eq!(stage.node.status(), Status::Alone);
        for _ in 0..10 {
            assert!(matches!(
                stage.node.next_timer(),
                Some((_, Timer::Lonely | Timer::Member))
            ));
            stage.next();
        }
    }
}

/// An isolated node announces forever, with exponential backoff up to `lonely_retry_max`.
/// Rule: TASK-5
#[test]
fn isolated_node_never_stops_looking() {
    for config in on_both_wires(&Config::lan()) {
        let mut stage = Stage::new(&credulous(&config), 5);
        let everybody: Vec<_> = (1..=5).map(|n| member(n, 0, State::Down)).collect();
        assert_eq!(stage.tell_with(1, Message::Gossip, &everybody), Ok(()));
        let (mut pauses, mut sought) = (Vec::new(), BTreeSet::new());
        for _ in 0..200 {
            let before = stage.now;
            let said = stage.next();
            pauses.push(stage.now.duration_since(before));
            let to = receivers(&said, is_announce);
            assert_eq!(to.len(), config.indirect_probes);
            sought.extend(to);
        }
        assert_eq!(sought, (1..=5).collect());
        assert!(pauses[0] <= config.lonely_retry_min);
        let (shortest, longest) = (config.lonely_retry_max / 2, config.lonely_retry_max);
        for pause in &pauses[10..] {
            assert!((shortest..=longest).contains(pause), "{pause:?}");
        }
    }
}

/// An isolated node without down members announces to members that left, since they may be back or
/// the leave may be forged.
/// Rule: TASK-5
#[test]
fn isolated_node_looks_for_left_members() {
    let config = credulous(&Config::lan()).with(|it| it.forget_after = Some(seconds(60)));
    let config = config.expect("valid");
    for (second, sought) in [(State::Left, vec![1, 2]), (State::Down, vec![2])] {
        let mut stage = Stage::new(&config, 2);
        let gone = [member(1, 0, State::Left), member(2, 0, second)];
        assert_eq!(stage.tell_with(1, Message::Gossip, &gone), Ok(()));
        assert_eq!(stage.node.status(), Status::Alone);
        // The records outlive `forget_after` while the node is isolated.
        stage.pass(seconds(300));
        let mut to = receivers(&stage.pass(seconds(300)), is_announce);
        to.sort_unstable();
        to.dedup();
        assert_eq!(to, sought);
    }
}

/// The rejoin backoff restarts at `lonely_retry_min` each time the node becomes isolated.
/// Rule: TASK-5
#[test]
fn retry_pauses_start_short_each_time() {
    for config in on_both_wires(&Config::lan()) {
        let mut stage = Stage::new(&config, 1);
        for round in 0..3 {
            let silent = Member {
                id: life(1, round),
                incarnation: 0,
                state: State::Down,
            };
            stage.node.merge(stage.now, [silent]);
            let began = stage.now;
            stage.next();
            assert!(stage.now.duration_since(began) <= config.lonely_retry_min);
            stage.pass(seconds(300));
            stage
                .node
                .merge(stage.now, [Member::alive(life(1, round + 1))]);
            assert_eq!(stage.node.status(), Status::Joined);
            stage.pass_in_peace(seconds(3));
        }
    }
}

/// Rule: TASK-5
#[test]
fn retry_pauses_are_random() {
    for config in on_both_wires(&Config::lan()) {
        let mut stage = Stage::new(&config, 1);
        stage.node.merge(stage.now, [member(1, 0, State::Down)]);
        stage.pass(seconds(100));
        let pauses: BTreeSet<_> = (0..20)
            .map(|_| {
                let before = stage.now;
                stage.next();
                stage.now.duration_since(before)
            })
            .collect();
        assert!(pauses.len() > 15, "{pauses:?}");
    }
}

/// Rule: TASK-5
#[test]
fn answer_ends_isolation() {
    for config in on_both_wires(&Config::lan()) {
        let mut stage = Stage::new(&config, 1);
        stage.node.merge(stage.now, [member(1, 0, State::Down)]);
        assert_eq!(stage.events(), [Event::MemberDown(id(1)), Event::Alone]);
        let said = stage.next();
        let Message::Announce { nonce, .. } = said[0].header.message else {
            panic!("{said:?}");
        };
        let mut feed = support::wire::packet(life(1, 1), id(0), Message::Feed { echo: nonce });
        if stage.wire() == foca_core::Wire::Foca2 {
            feed.header.message = Message::Feed { echo: 0 };
        }
        assert_eq!(stage.tell_packet(&feed), Ok(()));
        assert_eq!(stage.node.status(), Status::Joined);
        let timer = stage.node.next_timer().map(|(_, timer)| timer);
        assert_ne!(timer, Some(Timer::Lonely));
        stage.pass_in_peace(millis(2_000));
        assert!(stage.node.stats().probes_started > 0);
    }
}
