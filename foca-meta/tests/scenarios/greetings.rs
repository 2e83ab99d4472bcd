//! Members with metadata among devices, which have only the core.

use std::ops::Range;
use std::time::Duration;

use foca_core::{Config, Instant, Member};
use foca_meta::MetaSettings;
use foca_sim_network::Network;

use crate::support::{
    Host, Hosts, addr, insert_converged, join, member, millis, seconds, value, with_value,
};

/// Returns a network of devices that know each other.
fn devices(numbers: Range<u16>, seed: u64) -> Hosts {
    let mut network = Network::new(seed);
    let device = |n| Host::with(n, 1, &Config::lan(), None, Instant::ZERO);
    insert_converged(&mut network, numbers.map(device).collect());
    network
}

fn host(network: &Hosts, n: u16) -> &Host {
    network.machine(&addr(n)).expect("a member")
}

fn sent(network: &Hosts, n: u16) -> u64 {
    host(network, n).foca.stats().datagrams_sent
}

/// Rule: META-15
#[test]
fn publishers_and_readers_find_each_other_among_devices() {
    for seed in 0..4 {
        let mut network = devices(10..110, seed);
        join(&mut network, with_value(0), 10);
        network.run_for(seconds(10));
        let reader = Host::new(1, 1, network.now());
        join(&mut network, reader, 11);
        join(&mut network, with_value(2), 12);
        network.run_for(seconds(3));
        for (n, owner) in [(0, 2), (1, 0), (1, 2), (2, 0)] {
            let expected = value(owner, 0);
            assert_eq!(host(&network, n).get(owner), Some(&*expected), "{seed} {n}");
        }
    }
}

/// Rule: META-15
#[test]
fn greetings_end_once_all_members_are_known() {
    let mut network = devices(1..51, 1);
    let reader = Host::new(0, 1, Instant::ZERO);
    join(&mut network, reader, 1);
    network.run_for(seconds(5));
    for n in 1..51 {
        let is_extended = host(&network, 0).foca.is_extended(&member(n, 1));
        assert_eq!(is_extended, Some(false), "{n}");
    }
    let before = sent(&network, 0);
    network.run_for(seconds(20));
    // A probe and an ack in each second, and some anti-entropy of the member list.
    let idle = sent(&network, 0) - before;
    assert!(idle < 60, "{idle}");
}

/// Rule: META-15
#[test]
fn silent_devices_do_not_hide_a_publisher() {
    for seed in 0..4 {
        let mut network = devices(10..70, seed);
        join(&mut network, with_value(0), 10);
        network.run_for(seconds(10));
        (40..70).for_each(|n| network.pause(&addr(n)));
        join(&mut network, with_value(1), 11);
        network.run_for(seconds(4));
        assert_eq!(host(&network, 1).get(0), Some(&*value(0, 0)), "{seed}");
    }
}

/// Returns how many more datagrams a node sends with metadata than without, by each of `times`. Its
/// peers are `responsive` devices and 100 silent members, none of which it probes in that time.
fn greetings_by(responsive: u16, times: [Duration; 2], limit: Option<u32>) -> [u64; 2] {
    let config = Config::simple().with(|settings| {
        settings.probe_period = seconds(3_600);
        settings.bytes_per_second_max = limit.and_then(|limit| limit.try_into().ok());
    });
    let config = config.expect("valid");
    let [greeter, plain] = [Some(MetaSettings::default()), None].map(|settings| {
        let mut network = Network::new(1);
        let new = |n, settings| Host::with(n, 1, &config, settings, Instant::ZERO);
        let devices = (1..=responsive).map(|n| new(n, None));
        insert_converged(&mut network, devices.chain([new(0, settings)]).collect());
        network.with(&addr(0), |host, now| {
            (1..=responsive).for_each(|n| host.foca.greet(now, &member(n, 1)));
            let silent = (100..200).map(|n| Member::alive(member(n, 1)));
            host.foca.restore(now, silent);
            host.drain(now);
        });
        times.map(|time| {
            network.run_for((Instant::ZERO + time).duration_since(network.now()));
            sent(&network, 0)
        })
    });
    [0, 1].map(|index| greeter[index] - plain[index])
}

/// Rule: META-15
#[test]
fn each_device_adds_three_members_that_get_three_pings_each_and_32_at_a_time() {
    for (devices, at_once, members) in [(0, 3, 3), (1, 6, 6), (5, 18, 18), (40, 32, 100)] {
        let times = [millis(750), seconds(60)];
        assert_eq!(greetings_by(devices, times, None), [at_once, 3 * members]);
    }
}

/// Rule: META-15
#[test]
fn greetings_wait_for_the_rate_limit() {
    let [early, all] = greetings_by(40, [seconds(2), seconds(60)], Some(1_500));
    assert!(early < 96 && all == 300, "{early} and {all}");
}

/// Rule: META-15
#[test]
fn readers_greet_few_of_each_other() {
    let mut network = Network::new(1);
    let readers = (0..200).map(|n| Host::new(n, 1, Instant::ZERO));
    insert_converged(&mut network, readers.collect());
    network.run_for(seconds(2));
    let host = host(&network, 0);
    let known = (1..200).filter(|n| host.foca.is_extended(&member(*n, 1)).is_some());
    assert!(known.count() < 20);
    assert!(!host.meta.as_ref().expect("has metadata").is_greeting());
}
