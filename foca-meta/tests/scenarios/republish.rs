//! Peers that report another value in a member's name.

use std::time::Duration;

use crate::limits::metadata_key;
use crate::support::{
    Host, Hosts, addr, all_see, cluster, datagram, join, millis, seconds, set, stats, value,
};

/// Makes member 1 report this version of member 0's value, with a wrong digest.
fn report(network: &mut Hosts, version: u32) {
    let key = metadata_key(0, network.machine(&addr(0)).expect("a member"));
    let have = datagram(network, 1, 0, |writer| {
        writer.bytes(&[0, 0, 3])?;
        writer.u64(key)?;
        writer.varint(version)?;
        writer.u32(7)
    });
    network.inject(&addr(0), &have);
}

/// Returns the version of member 0's value, if member 1 has seen each one. There is no third member.
fn version(network: &Hosts) -> u32 {
    stats(network, 1).values_learnt as u32
}

/// Reports the current version ten times a second. Returns when it rose, in tenths of a second.
fn keep_reporting(network: &mut Hosts, duration: Duration) -> Vec<u128> {
    let rises = (0..duration.as_millis() / 100).filter(|_| {
        let before = version(network);
        report(network, before);
        network.run_for(millis(100));
        version(network) > before
    });
    rises.collect()
}

/// Rule: META-8
#[test]
fn wrong_digests_are_superseded_at_once_then_with_a_doubling_delay_and_forever() {
    let mut network = cluster(2, 1);
    let rises = keep_reporting(&mut network, seconds(2_500));
    let delays: Vec<_> = rises.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert_eq!(rises[0], 0);
    let expected = [
        6, 12, 24, 48, 96, 192, 384, 768, 1_536, 3_072, 6_144, 6_144, 6_144,
    ];
    assert_eq!(delays.len(), expected.len());
    for (delay, expected) in delays.iter().zip(expected) {
        assert!(delay.abs_diff(expected) <= 1, "{delays:?}");
    }
}

/// Rule: META-8
#[test]
fn delayed_republication_needs_no_second_report() {
    let mut network = cluster(2, 2);
    for reported in [1, 2] {
        report(&mut network, reported);
        network.run_for(millis(100));
    }
    assert_eq!(version(&network), 2);
    network.run_for(seconds(1));
    assert_eq!(version(&network), 3);
    network.run_for(seconds(60));
    assert_eq!(version(&network), 3);
    assert_eq!(stats(&network, 0).republications_delayed, 1);
}

/// Rule: META-8
#[test]
fn wrong_digests_delay_neither_changes_nor_the_response_to_a_greater_version() {
    let mut network = cluster(2, 3);
    keep_reporting(&mut network, seconds(100));
    for change in 1..=3 {
        set(&mut network, 0, &value(0, change));
        network.run_for(millis(100));
        assert!(all_see(&network, 0, Some(&value(0, change))), "{change}");
        network.run_for(seconds(1));
        // The changed value may really have the version of an earlier process's.
        assert_eq!(keep_reporting(&mut network, seconds(5)), [0]);
    }
    let before = version(&network);
    report(&mut network, before + 1);
    network.run_for(millis(100));
    assert_eq!(version(&network), before + 1);
}

/// Each change of the new process has a version that the old one has used too.
/// Rule: META-8
#[test]
fn healthy_restarts_and_changes_never_wait_for_the_backoff() {
    for (seed, generation) in (0..12).zip([1, 2].into_iter().cycle()) {
        let mut network = cluster(8, seed);
        for change in 1..=seed as u32 / 2 {
            set(&mut network, 3, &value(3, change));
            network.run_for(millis(300));
        }
        network.remove(&addr(3));
        let host = Host::new(3, generation, network.now());
        join(&mut network, host, 0);
        for change in 10..14 {
            let (start, bytes) = (network.now(), value(3, change));
            set(&mut network, 3, &bytes);
            let is_seen = |network: &Hosts| all_see(network, 3, Some(&bytes));
            assert!(network.run_until_condition(start + seconds(10), is_seen));
        }
        for n in 0..8 {
            assert_eq!(stats(&network, n).republications_delayed, 0, "{seed} {n}");
        }
    }
}
