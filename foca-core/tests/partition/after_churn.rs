//! Recovery from a partition while many crashed members are still remembered.

use crate::support;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use foca_core::{Config, Member, Message, MigrationStep, State};
use foca_sim_network::cluster::views_complete;
use support::fixture::{Fixture, receivers};
use support::{Cluster, addr, form_cluster, member, seconds};

/// Makes all four members learn that the members `numbers` have departed.
fn depart(network: &mut Cluster<SocketAddr>, numbers: Range<u16>, state: State) {
    depart_at(network, 0..4, numbers, state);
}

fn depart_at(
    network: &mut Cluster<SocketAddr>,
    observers: Range<u16>,
    numbers: Range<u16>,
    state: State,
) {
    for n in observers {
        let records = numbers.clone().map(|gone| Member {
            id: addr(gone),
            incarnation: 0,
            state,
        });
        network.with(&addr(n), |node, now| node.merge(now, records));
    }
}

/// Splits four members into halves for a while, and returns the sorted times that healing takes.
fn healing_times(
    seeds: u64,
    before: fn(&mut Cluster<SocketAddr>),
    during: fn(&mut Cluster<SocketAddr>),
) -> Vec<Duration> {
    let heal = |seed| {
        let mut network = form_cluster(4, &Config::lan(), seed, addr);
        before(&mut network);
        network.run_for(seconds(10));
        network.partition(|from, to| (*from < addr(2)) != (*to < addr(2)));
        network.run_for(seconds(60 + seed));
        during(&mut network);
        network.heal();
        let start = network.now();
        let is_healed = network.run_until_condition(start + seconds(3_600), views_complete);
        assert!(is_healed, "seed {seed}");
        network.now().duration_since(start)
    };
    let mut times: Vec<Duration> = (0..seeds).map(heal).collect();
    times.sort();
    times
}

/// Rule: TASK-6
#[test]
fn earlier_crashes_do_not_delay_healing() {
    let times = healing_times(60, |network| depart(network, 10..110, State::Down), |_| {});
    // Reconnection picks some targets at random, so a rare run needs more attempts.
    assert!(
        times[57] <= seconds(30) && times[59] <= seconds(60),
        "{times:?}"
    );
}

/// Rule: TASK-6
#[test]
fn graceful_leaves_do_not_delay_healing() {
    let times = healing_times(
        10,
        |_| {},
        |network| depart(network, 10..1_010, State::Left),
    );
    assert!(times[9] <= seconds(15), "{times:?}");
}

/// Rule: TASK-6
#[test]
#[ignore = "long simulation, which the step `long-tests` runs"]
fn partition_heals_after_hours_of_later_crashes() {
    let hours = |network: &mut Cluster<SocketAddr>| {
        for n in 10..110 {
            depart(network, n..n + 1, State::Down);
            network.run_for(seconds(75));
        }
    };
    let times = healing_times(9, |_| {}, hours);
    assert!(times[4] <= seconds(600), "{times:?}");
}

/// Rule: TASK-6
#[test]
fn one_later_crash_delays_healing_little() {
    let times = healing_times(
        30,
        |network| depart(network, 10..110, State::Down),
        |network| depart(network, 110..111, State::Down),
    );
    assert!(times[15] <= seconds(45), "{times:?}");
}

/// Crashes 60 workers of each half, ten at a time.
fn crash_workers(network: &mut Cluster<SocketAddr>) {
    for first in (10..70).step_by(10) {
        depart_at(network, 0..2, first..first + 10, State::Down);
        depart_at(network, 2..4, first + 100..first + 110, State::Down);
        network.run_for(seconds(2));
    }
}

/// Rule: TASK-7
#[test]
fn partition_heals_within_a_minute_in_either_order() {
    for times in [
        healing_times(20, crash_workers, |_| {}),
        healing_times(20, |_| {}, crash_workers),
    ] {
        assert!(times[10] <= seconds(30), "{times:?}");
        assert!(times[19] <= seconds(60), "{times:?}");
    }
}

/// Rule: TASK-7
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn old_failures_do_not_dilute_the_added_attempts() {
    let old = |network: &mut Cluster<SocketAddr>| {
        depart(network, 100..300, State::Down);
        network.run_for(seconds(3_600));
    };
    let times = healing_times(5, old, |network| depart(network, 10..40, State::Down));
    assert!(times[4] <= seconds(60), "{times:?}");
}

/// Creates a node with `peers` active peers, and `count` departed ones in `state`.
fn with_departed(config: &Config, peers: u16, count: u16, state: State) -> Fixture {
    let mut fixture = Fixture::new(config, peers);
    let departed = (10..10 + count).map(|n| member(n, 0, state));
    fixture.node.restore(fixture.now, departed);
    fixture
}

/// Returns the targets of the reconnect attempts within `time`.
fn attempts(fixture: &mut Fixture, time: Duration) -> Vec<u16> {
    let sent = fixture.advance_acking(time);
    receivers(&sent, |message| matches!(message, Message::Announce { .. }))
}

/// Rule: TASK-7
#[test]
fn attempts_grow_with_the_failures_up_to_one_more_per_second() {
    for (count, state, per_minute) in [
        (0, State::Down, 0),
        (5, State::Down, 6),
        (12, State::Down, 18),
        (60, State::Down, 66),
        (240, State::Down, 66),
        (240, State::Left, 0),
    ] {
        let mut fixture = with_departed(&Config::lan(), 1, count, state);
        let sent = attempts(&mut fixture, seconds(60));
        assert_eq!(sent.len(), per_minute, "{count} {state:?}");
    }
}

/// Rule: TASK-7
#[test]
fn every_failed_member_is_tried_in_turn() {
    for peers in [0, 1] {
        for count in [6, 31, 60, 120] {
            let mut fixture = with_departed(&Config::lan(), peers, count, State::Down);
            let tried = attempts(&mut fixture, seconds(count.max(60).into()));
            let distinct = BTreeSet::from_iter(tried).len();
            assert_eq!(distinct, usize::from(count), "with {peers} peers");
        }
    }
}

/// Rule: TASK-7
#[test]
fn isolated_node_adds_attempts_only_with_the_periodic_task() {
    let off = Config::lan().with(|settings| settings.periodic_announce_to_down = None);
    let off = off.expect("valid config");
    let sent = |config, count| {
        let mut fixture = with_departed(config, 0, count, State::Down);
        attempts(&mut fixture, seconds(3_000)).len()
    };
    // Three attempts every 4 to 8 s.
    let usual = 1_400..1_600;
    assert!(usual.contains(&sent(&off, 240)));
    let lan = Config::lan();
    assert!(usual.contains(&sent(&lan, 5)));
    assert!((usual.start + 2_500..usual.end + 3_000).contains(&sent(&lan, 240)));
}

/// Rule: TASK-7
#[test]
fn only_failures_of_the_last_hour_add_attempts() {
    let mut fixture = with_departed(&Config::lan(), 1, 200, State::Down);
    attempts(&mut fixture, seconds(3_530));
    assert_eq!(attempts(&mut fixture, seconds(60)).len(), 66);
    attempts(&mut fixture, seconds(10));
    assert_eq!(attempts(&mut fixture, seconds(60)).len(), 6);

    let recent = 220..232;
    let failed = recent.clone().map(|n| member(n, 0, State::Down));
    fixture.node.restore(fixture.now, failed);
    let (to_recent, to_old): (Vec<u16>, Vec<u16>) = attempts(&mut fixture, seconds(60))
        .into_iter()
        .partition(|n| recent.contains(n));
    assert_eq!(to_recent.len() + to_old.len(), 18);
    assert_eq!(BTreeSet::from_iter(to_recent).len(), recent.len());
}

/// Rule: TASK-7
#[test]
fn added_attempts_end_whatever_the_retention() {
    for forget_after in [None, Some(600), Some(3_600), Some(7_200)] {
        let config =
            Config::lan().with(|settings| settings.forget_after = forget_after.map(seconds));
        // An isolated node keeps even expired tombstones.
        let mut fixture = with_departed(&config.expect("valid config"), 0, 240, State::Down);
        attempts(&mut fixture, seconds(3_600));
        let sent = attempts(&mut fixture, seconds(600)).len();
        // Three attempts every 4 to 8 s.
        assert!((225..=450).contains(&sent), "{forget_after:?}: {sent}");
    }
}

/// Rule: TASK-7
#[test]
fn published_rules_add_no_attempts() {
    let config = Config::lan().migration_step(MigrationStep::SendNative);
    let mut fixture = with_departed(&config, 1, 200, State::Down);
    let mut sent = attempts(&mut fixture, seconds(60));
    // Without anti-entropy, the node also asks its peer for members.
    sent.retain(|to| *to != 1);
    assert_eq!(sent.len(), 6);
}
