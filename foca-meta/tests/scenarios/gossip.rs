//! Dissemination of metadata changes.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use foca_core::Instant;
use foca_core_support::salted;
use foca_sim_network::{Link, Network};

use crate::support::{
    Host, Hosts, addr, all_see, clear_records, cluster, insert_converged, join, millis, seconds,
    set, stats, value, with_value,
};

/// Rule: META-3
#[test]
fn change_reaches_all_members_within_a_second() {
    let mut network = cluster(60, 1);
    let sent = network.stats().bytes_sent;
    for round in 1..=20 {
        set(&mut network, round, &value(round, 1));
        network.run_for(seconds(1));
        let hosts = network.machines().map(|(_, host)| host);
        let informed = hosts.filter(|host| host.get(round) == Some(&value(round, 1)));
        assert!(informed.count() >= 59, "{round}");
    }
    let per_member = (network.stats().bytes_sent - sent) / 20 / 60;
    assert!(per_member < 1_000, "{per_member} bytes per second");
    let mut changes = network.machines().map(|(_, host)| host.changed.len());
    assert!(
        changes.all(|changes| changes == 20),
        "each is reported once"
    );
}

/// Runs `action` for several members of a quiet cluster of 50. Returns the sorted times until all
/// members had the value that it returned.
fn spread_times(loss_per_million: u32, action: fn(&mut Hosts, u16) -> Vec<u8>) -> Vec<Duration> {
    let mut times = Vec::new();
    for seed in 1..=3 {
        let mut network = cluster(50, seed);
        network.set_link(Link {
            loss_per_million,
            ..Link::default()
        });
        for n in 1..=6 {
            let start = network.now();
            let bytes = action(&mut network, n);
            while !all_see(&network, n, Some(&bytes)) && network.now() < start + seconds(10) {
                network.run_for(millis(10));
            }
            times.push(network.now().duration_since(start));
            network.run_for(seconds(2));
        }
    }
    times.sort();
    times
}

/// Rule: META-3
#[test]
fn change_in_a_quiet_cluster_does_not_wait_for_gossip_rounds() {
    let change = |network: &mut Hosts, n| {
        set(network, n, &value(n, 1));
        value(n, 1)
    };
    let times = spread_times(0, change);
    assert!(times.iter().all(|time| *time <= millis(50)), "{times:?}");
    let times = spread_times(20_000, change);
    assert!(times[times.len() / 2] <= millis(300), "{times:?}");
    assert!(times.iter().all(|time| *time <= millis(600)), "{times:?}");
}

/// Rule: META-3
#[test]
fn value_of_a_restarted_member_does_not_wait_for_membership_gossip() {
    let restart = |network: &mut Hosts, n| {
        network.remove(&addr(n));
        let mut host = Host::new(n, 2, network.now());
        host.set(network.now(), &value(n, 1));
        join(network, host, 0);
        value(n, 1)
    };
    let times = spread_times(0, restart);
    // Rarely, a member requests the value from a peer that lacks it yet, and waits for the timeout.
    assert!(times[times.len() - 3] <= millis(100), "{times:?}");
    assert!(times.iter().all(|time| *time <= millis(300)), "{times:?}");
    let times = spread_times(20_000, restart);
    assert!(times[times.len() / 2] <= millis(300), "{times:?}");
}

/// Rule: META-3
#[test]
fn frequent_changes_share_gossip_rounds() {
    let mut network = cluster(20, 5);
    let announcements = Rc::new(Cell::new(0));
    let counter = Rc::clone(&announcements);
    // A *news* entry of version 2 ends the datagram.
    network.tap(move |_, _, _, datagram| {
        let is_news = matches!(
            datagram,
            [.., 2, _, _, _, _, _, _, _, _, 2, _, _, _, _, _, _, _, _]
        );
        counter.set(counter.get() + u32::from(is_news));
    });
    for n in 0..20 {
        set(&mut network, n, &value(n, 1));
        network.run_for(millis(100));
    }
    // Ten gossip intervals have passed, and a burst is three rounds.
    let per_member = announcements.get() / 20;
    assert!((20..=(10 + 3) * 3).contains(&per_member), "{per_member}");
}

/// Rule: META-3
#[test]
fn changes_arrive_over_a_lossy_network() {
    let link = Link {
        loss_per_million: 200_000,
        ..Link::default()
    };
    let mut network = Network::new(salted(2)).with_link(link);
    insert_converged(&mut network, (0..30).map(with_value).collect());
    network.run_for(seconds(60));
    for n in 0..30 {
        assert!(all_see(&network, n, Some(&value(n, 0))), "{n}");
    }
    set(&mut network, 7, b"changed");
    let arrived = network.run_until_condition(network.now() + seconds(30), |network| {
        all_see(network, 7, Some(b"changed"))
    });
    assert!(arrived);
}

/// A value never reverts within one generation.
///
/// Rule: META-2
#[test]
fn versions_only_grow() {
    let mut network = cluster(20, 3);
    for change in 1..=50 {
        set(&mut network, 5, &value(5, change));
        network.run_for(millis(20));
    }
    network.run_for(seconds(5));
    assert!(all_see(&network, 5, Some(&value(5, 50))));
    clear_records(&mut network);
    network.run_for(seconds(60));
    assert!(network.machines().all(|(_, host)| host.changed.is_empty()));
}

/// Rule: META-9
#[test]
fn local_value_is_visible_immediately_and_spreads_after_joining() {
    let mut host = Host::new(9, 1, Instant::ZERO);
    host.set(Instant::ZERO, b"first");
    assert_eq!(host.get(9), Some(&b"first"[..]));
    host.set(Instant::ZERO, b"second");
    assert_eq!(host.get(9), Some(&b"second"[..]));
    let mut network = cluster(3, 4);
    join(&mut network, host, 0);
    network.run_for(seconds(1));
    assert!(all_see(&network, 9, Some(b"second")));
    assert_eq!(
        network
            .machine(&addr(0))
            .expect("a member")
            .visible_metadata()
            .len(),
        4
    );
}

/// Rule: META-4
#[test]
fn end_of_a_burst_repairs_what_gossip_has_missed() {
    for seed in 1..=5 {
        let mut network = cluster(30, seed);
        network.partition(|_, to| *to == addr(0));
        set(&mut network, 1, b"missed");
        network.run_for(seconds(1));
        network.heal();
        (2..30).for_each(|n| set(&mut network, n, &value(n, 1)));
        network.run_for(millis(1_500));
        assert!(all_see(&network, 1, Some(b"missed")), "seed {seed}");
    }
}

/// Rule: META-4
#[test]
fn single_changes_start_no_anti_entropy_round() {
    let rounds = |changes: u16| {
        let mut network = cluster(20, 6);
        for n in 0..20 {
            if n < changes {
                set(&mut network, n, &value(n, 1));
            }
            network.run_for(seconds(1));
        }
        (0..20).map(|n| stats(&network, n).comparisons).sum::<u64>()
    };
    // Jitter moves at most one round of each member into or out of the period.
    assert!(rounds(20) <= rounds(0) + 20);
}
