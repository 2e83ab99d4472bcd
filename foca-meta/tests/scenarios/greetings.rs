//! Members with metadata among devices, which have only the core.

use std::ops::Range;
use std::time::Duration;

use foca_core::{Config, Instant, Member, State};
use foca_core_support::salted;
use foca_meta::MetaSettings;
use foca_sim_network::{Access, Link, Network};

use crate::support::{
    Host, Hosts, addr, all_see, cluster, insert_converged, join, member, millis, seconds, value,
    with_value,
};

/// Returns a network of devices that know each other.
fn devices(numbers: Range<u16>, seed: u64) -> Hosts {
    let mut network = Network::new(salted(seed));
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
        let mut network = Network::new(salted(1));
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
fn each_device_adds_three_members_and_32_are_greeted_at_a_time() {
    for (devices, at_once) in [(0, 3), (1, 6), (5, 18), (40, 32)] {
        let times = [millis(750), millis(1_750)];
        assert_eq!(greetings_by(devices, times, None), [at_once, 3 * at_once]);
    }
}

/// Rule: META-15
#[test]
fn silent_members_get_one_more_ping_per_anti_entropy_interval() {
    for (devices, members) in [(0, 3), (5, 18), (40, 100)] {
        let [before, after] = greetings_by(devices, [seconds(60), seconds(210)], None);
        // The interval is ten seconds, with jitter.
        let each = (after - before) / members;
        assert!((12..=18).contains(&each), "{devices}: {each}");
    }
}

/// Rule: META-15
#[test]
fn greetings_wait_for_the_rate_limit() {
    let [early, all] = greetings_by(40, [seconds(2), seconds(60)], Some(1_500));
    assert!(early < 96 && all >= 300, "{early} and {all}");
}

/// Rule: META-15
#[test]
fn readers_greet_few_of_each_other() {
    let mut network = Network::new(salted(1));
    let readers = (0..200).map(|n| Host::new(n, 1, Instant::ZERO));
    insert_converged(&mut network, readers.collect());
    network.run_for(seconds(2));
    let host = host(&network, 0);
    let known = (1..200).filter(|n| host.foca.is_extended(&member(*n, 1)).is_some());
    assert!(known.count() < 20);
    assert!(!host.meta.as_ref().expect("has metadata").is_greeting());
}

/// Rule: META-15
#[test]
fn greetings_resume_after_the_link_was_down() {
    for seed in 0..10 {
        let mut network = devices(10..70, seed);
        join(&mut network, with_value(0), 10);
        network.run_for(seconds(10));

        let newcomer = 100 + seed as u16;
        let reader = Host::new(newcomer, 1, network.now());
        join(&mut network, reader, 11);
        network.run_for(millis(300));
        network.partition(move |from, to| [from, to].contains(&&addr(newcomer)));
        network.run_for(seconds(2));
        network.heal();

        network.run_for(seconds(10));
        assert!(host(&network, newcomer).get(0).is_some(), "{seed}");
    }
}

/// Adds a member with a value of `len` bytes to `members` others, 45 ms away. Returns the bytes
/// that it sends in the ten seconds within which all must have that value.
fn cost_of_joining(members: u16, len: usize, uplink: Access) -> u64 {
    let mut network = cluster(members, 1);
    network.set_link(Link {
        latency: millis(40)..=millis(50),
        ..Link::default()
    });
    network.set_access(&addr(members), uplink);

    let bytes = vec![7; len];
    let mut newcomer = Host::new(members, 1, network.now());
    newcomer.set(network.now(), &bytes);
    join(&mut network, newcomer, 0);
    network.run_for(seconds(10));
    assert!(all_see(&network, members, Some(&bytes)), "{members}");
    host(&network, members).foca.stats().bytes_sent
}

/// Rule: META-15
#[test]
fn members_do_not_all_fetch_the_value_of_a_newcomer_from_it() {
    let slow = Access {
        bytes_per_second_out: 8_000.try_into().ok(),
        ..Access::default()
    };
    for members in [4, 8, 16, 100] {
        for (len, uplink) in [(2_000, slow.clone()), (10_000, Access::default())] {
            let sent = cost_of_joining(members, len, uplink);
            assert!(sent < 100_000, "{members} members, {len} bytes: {sent}");
        }
    }
}

/// Rule: META-15
#[test]
fn many_publishers_greet_a_new_device_only_if_they_do_not_outnumber_the_devices() {
    for (publishers, devices, greets) in
        [(8, 1, true), (9, 1, false), (20, 20, true), (21, 20, false)]
    {
        let mut network = cluster(publishers, 1);
        for n in (100..100 + devices).rev() {
            let device = Host::with(n, 1, &Config::lan(), None, network.now());
            join(&mut network, device, 0);
            network.run_for(seconds(2));
        }
        let knows = |n| {
            host(&network, n)
                .foca
                .is_extended(&member(100, 1))
                .is_some()
        };
        assert_eq!((0..publishers).all(knows), greets, "{publishers}");
    }
}

/// Anti-entropy would take many rounds, because each asks one peer, which knows only its own value.
/// Rule: META-15
#[test]
fn values_are_requested_from_their_owners_as_soon_as_those_respond() {
    let config = Config::simple().with(|settings| settings.probe_period = seconds(3_600));
    let config = config.expect("valid");
    for is_support_known in [false, true] {
        let new = |n| Host::with(n, 1, &config, Some(MetaSettings::default()), Instant::ZERO);
        let mut network = Network::new(salted(1));
        // The owners have finished their gossip with a peer each, and do not reach each other.
        for n in 1..=3 {
            let mut owner = new(n);
            owner.set(Instant::ZERO, &value(n, 0));
            insert_converged(&mut network, vec![owner, new(10 + n)]);
        }
        network.run_for(seconds(60));
        for n in 1..=3 {
            network.with(&addr(n), |host, now| {
                host.foca.restore(now, [Member::alive(member(0, 1))]);
                // Without the event, the owner does not greet the reader.
                while host.foca.poll_event().is_some() {}
            });
        }

        let now = network.now();
        let mut reader = Host::with(0, 1, &config, Some(MetaSettings::default()), now);
        for owner in (1..=3).map(|n| member(n, 1)) {
            reader.foca.restore(now, [Member::alive(owner)]);
            if is_support_known {
                reader.foca.note_extended(&owner);
            }
        }
        reader.drain(now);
        network.insert(addr(0), reader);
        network.run_for(millis(750));
        let values = host(&network, 0).visible_metadata();
        assert_eq!(values.len(), 3, "{is_support_known}");
    }
}

/// They would delay readiness, and take the turns of active members.
/// Rule: META-15
#[test]
fn departed_members_are_not_greeted() {
    let mut reader = Host::new(0, 1, Instant::ZERO);
    for state in [State::Alive, State::Down] {
        let mut record = Member::alive(member(1, 1));
        record.state = state;
        reader.foca.merge(Instant::ZERO, [record]);
        reader.drain(Instant::ZERO);
    }
    let mut network = Network::new(salted(1));
    network.insert(addr(0), reader);
    network.run_for(millis(750));
    let meta = host(&network, 0).meta.as_ref().expect("has metadata");
    assert!(!meta.is_greeting());
}
