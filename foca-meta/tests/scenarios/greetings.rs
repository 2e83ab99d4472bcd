//! Members with metadata among devices, which have only the core.

use std::ops::Range;

use foca_core::{Config, Instant};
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
fn silent_members_get_eight_greetings_each_and_32_at_a_time() {
    // The members must stay active for the whole test.
    let config = Config::simple().with(|settings| settings.probe_period = seconds(3_600));
    let config = config.expect("valid");
    let [greeter, plain] = [Some(MetaSettings::default()), None].map(|settings| {
        let mut network = Network::new(1);
        let mut host = Host::with(0, 1, &config, settings, Instant::ZERO);
        let silent = (1..=100).map(|n| foca_core::Member::alive(member(n, 1)));
        host.foca.restore(Instant::ZERO, silent);
        host.drain(Instant::ZERO);
        network.insert(addr(0), host);
        [millis(750), seconds(60)].map(|time| {
            network.run_for(time);
            sent(&network, 0)
        })
    });
    assert_eq!([greeter[0] - plain[0], greeter[1] - plain[1]], [32, 800]);
}
