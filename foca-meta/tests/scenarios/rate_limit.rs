//! Fairness of the rate limit on metadata changes.

use foca_core::Instant;
use foca_core_support::salted;
use foca_sim_network::{Link, Network};

use crate::support::{Hosts, addr, all_see, insert_converged, millis, seconds, set, with_value};

/// The default of `spread_bytes_per_second`.
const LIMIT: u64 = 32_768;

fn converged(members: u16) -> Hosts {
    // Like a real LAN, and unlike the default link, this one keeps a burst of fragments in order.
    let link = Link {
        latency: millis(1)..=millis(1),
        ..Link::default()
    };
    let mut network = Network::new(salted(1)).with_link(link);
    insert_converged(&mut network, (0..members).map(with_value).collect());
    network.run_for(seconds(5));
    network
}

/// Returns a value of `len` bytes that starts with `tick`, and shares nothing with other ticks'.
fn value(tick: u8, len: usize) -> Vec<u8> {
    vec![tick; len]
}

/// Returns the bytes that each member has sent per second since `start`.
fn rate(network: &Hosts, (start, before): (Instant, u64)) -> u64 {
    let members = network.machines().len() as u64;
    let elapsed = network.now().duration_since(start).as_secs();
    (network.stats().bytes_sent - before) / elapsed / members
}

/// Rule: META-9
#[test]
fn busy_member_does_not_delay_quiet_ones() {
    let mut network = converged(17);
    for tick in 1..=64 {
        set(&mut network, 0, &value(tick, 20_000));
        if tick == 61 {
            (1..17).for_each(|n| set(&mut network, n, b"drain=yes"));
        }
        network.run_for(millis(500));
    }
    let unseen = (1..17).filter(|n| !all_see(&network, *n, Some(b"drain=yes")));
    assert_eq!(unseen.count(), 0);
}

/// Rule: META-9
#[test]
#[ignore = "slow simulation, which the gate runs"]
fn members_above_the_limit_take_turns() {
    const MEMBERS: u16 = 100;
    let mut network = converged(MEMBERS);
    let start = (network.now(), network.stats().bytes_sent);
    for tick in 1..=12 {
        for n in 0..MEMBERS {
            set(&mut network, n, &value(tick, 200));
        }
        network.run_for(seconds(1));
        let hosts = network.machines();
        let seen = hosts.flat_map(|(_, host)| (0..MEMBERS).map(|n| Some(host.get(n)?[0])));
        let oldest = seen.min().flatten().expect("all values are known");
        // The first value that is missing was set `tick - oldest` seconds ago.
        assert!(tick - oldest < 3, "at {tick} s, a member shows {oldest}");
    }
    let rate = rate(&network, start);
    assert!((LIMIT * 3 / 4..LIMIT * 5 / 4).contains(&rate), "{rate}");
}

/// Rule: META-9
#[test]
fn small_and_large_changes_share_one_limit() {
    let mut network = converged(8);
    let start = (network.now(), network.stats().bytes_sent);
    for tick in 1..=250 {
        set(&mut network, 0, &value(tick, 4_000));
        for n in 1..8 {
            set(&mut network, n, &value(tick, 20_000));
        }
        network.run_for(millis(200));
        // A share allows 4,200 bytes in 1.03 s, and the change needs some time to spread.
        let seen = network.machine(&addr(7)).and_then(|host| host.get(0));
        assert!(tick - seen.expect("a value")[0] <= 10, "{tick}");
    }
    let rate = rate(&network, start);
    assert!(rate < LIMIT * 5 / 4, "{rate}");
}

/// Rule: META-9
#[test]
fn delay_is_bounded_by_the_share_and_counted() {
    let mut network = converged(8);
    // With its overhead, this value uses up the limit for one second, and a share for eight.
    let large = |tick| value(tick, LIMIT as usize - 200);
    (0..8).for_each(|n| set(&mut network, n, &large(1)));
    network.run_for(seconds(2));
    set(&mut network, 7, b"next");
    for tick in 2..8 {
        (0..7).for_each(|n| set(&mut network, n, &large(tick)));
        network.run_for(seconds(1));
    }
    network.with(&addr(7), |host, _| {
        let meta = host.meta.as_mut().expect("has metadata");
        assert_eq!(meta.published().map(|bytes| &**bytes), Some(&b"next"[..]));
        assert_eq!(meta.stats().changes_delayed, 1);
        assert!(meta.poll_long_delay() > Some(seconds(5)));
    });
}

/// Gossip misses a few of ten thousand deliveries, and no later change repairs the last ones.
/// Rule: META-4
#[test]
fn last_changes_of_a_busy_cluster_are_repaired_soon() {
    const MEMBERS: u16 = 100;
    let mut network = converged(MEMBERS);
    for tick in 1..=3 {
        for n in 0..MEMBERS {
            set(&mut network, n, &[tick]);
            network.run_for(millis(10));
        }
        network.run_for(seconds(2));
        let unseen = (0..MEMBERS).filter(|n| !all_see(&network, *n, Some(&[tick])));
        assert_eq!(unseen.count(), 0, "{tick}");
    }
}
