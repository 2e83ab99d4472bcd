//! Metadata that spans several datagrams, and MTU black holes.

use foca_codec::PostcardCodec;
use foca_core::{Codec as _, Config};
use foca_core_support::salted;
use foca_meta::{MetaError, MetaSettings, VALUE_BYTES_MAX};
use foca_sim_network::{Link, Network};

use crate::support::{
    Host, Hosts, addr, all_see, cluster, datagram, insert_converged, join, member, millis, seconds,
    set, value, with_value,
};

fn long(len: usize, seed: u8) -> Vec<u8> {
    (0..len).map(|at| (at / 7) as u8 ^ seed).collect()
}

/// Rule: META-10
#[test]
fn largest_value_arrives_at_20_percent_loss() {
    let link = Link {
        loss_per_million: 200_000,
        ..Link::default()
    };
    let mut network = Network::new(salted(1)).with_link(link);
    insert_converged(&mut network, (0..10).map(with_value).collect());
    network.run_for(seconds(30));
    for (n, len) in [(3, VALUE_BYTES_MAX), (4, 3_000)] {
        let value = long(len, n as u8);
        set(&mut network, n, &value);
        let arrived = network.run_until_condition(network.now() + seconds(60), |network| {
            all_see(network, n, Some(&value))
        });
        assert!(arrived, "{len} bytes after {}", network.now());
    }
    network.run_for(seconds(5));
    assert_eq!(black_holes(&network), 0, "random loss is no black hole");
}

/// Rule: META-10
#[test]
fn long_round_trips_of_the_fast_preset_do_not_stop_a_pull() {
    for (round_trip, repeats_max) in [(40, 0), (200, u64::MAX)] {
        let latency = millis(round_trip / 2);
        let link = Link {
            latency: latency..=latency,
            ..Link::default()
        };
        let mut network = Network::new(salted(1)).with_link(link);
        let settings = Some(MetaSettings::default());
        let host = |n| Host::with(n, 1, &Config::fast(), settings.clone(), network.now());
        let hosts = (0..2).map(host).collect();
        insert_converged(&mut network, hosts);
        network.run_for(seconds(5));
        let repeats = |network: &Hosts| {
            let meta = network.machine(&addr(1)).expect("a member").meta.as_ref();
            meta.expect("enabled").stats().pulls_repeated
        };
        let before = repeats(&network);
        set(&mut network, 0, &long(20_000, 0));
        network.run_for(seconds(2));
        assert!(all_see(&network, 0, Some(&long(20_000, 0))), "{round_trip}");
        assert!(repeats(&network) - before <= repeats_max, "{round_trip}");
    }
}

/// Rule: META-10
#[test]
fn duplicated_response_does_not_end_the_pull_of_a_later_version() {
    for seed in 0..100 {
        let mut network = cluster(2, seed);
        // Reordered fragments can cost a timeout, which would hide whether the pull has ended.
        network.set_link(Link {
            latency: millis(1)..=millis(1),
            ..Link::default()
        });
        network.run_for(seconds(5));
        let repeated = datagram(&mut network, 0, 1, |writer| {
            let first = value(0, 0);
            writer.bytes(&[0, 0, 5])?;
            writer.with(|out| PostcardCodec.encode_identity(&member(0, 1), out))?;
            // The version, the length, the offset and the length of the fragment.
            writer.bytes(&[1, first.len() as u8, 0, first.len() as u8])?;
            writer.bytes(&first)
        });
        set(&mut network, 0, &long(20_000, 0));
        // Less than the time until the change is announced again.
        for _ in 0..50 {
            network.inject(&addr(1), &repeated);
            network.run_for(millis(1));
        }
        let meta = network.machine(&addr(1)).expect("a member").meta.as_ref();
        assert_eq!(meta.expect("enabled").stats().datagrams_malformed, 0);
        assert!(all_see(&network, 0, Some(&long(20_000, 0))), "seed {seed}");
    }
}

fn black_holes(network: &Hosts) -> u64 {
    let metas = network
        .machines()
        .filter_map(|(_, host)| host.meta.as_ref());
    metas.map(|meta| meta.stats().mtu_black_holes).sum()
}

/// Short values are affected too, because responses are packed into full datagrams.
/// Rule: META-12
#[test]
fn values_arrive_through_an_mtu_black_hole() {
    for (seed, len) in [(1, 150), (2, 1_150), (3, 2_000), (4, 20_000)] {
        let mut network = Network::new(salted(seed));
        for n in 0..12 {
            let mut host = Host::new(n, 1, network.now());
            // Packets of 1,200 bytes, less the IPv6 and UDP headers.
            host.path_bytes_max = 1_152;
            host.set(network.now(), &long(len, n as u8));
            join(&mut network, host, 0);
            network.run_for(seconds(1));
        }
        network.run_for(seconds(3));
        for n in 0..12 {
            assert!(
                all_see(&network, n, Some(&long(len, n as u8))),
                "{len} bytes of {n}"
            );
        }
        assert!(black_holes(&network) > 0, "{len} bytes");
    }
}

/// The listing of the new member's missing items is lost, so it has no request to retry.
///
/// Rule: META-12
#[test]
fn long_listing_arrives_through_an_mtu_black_hole() {
    let mut network = cluster(80, 1);
    let mut host = Host::new(80, 1, network.now());
    host.path_bytes_max = 1_152;
    host.set(network.now(), &value(80, 0));
    join(&mut network, host, 0);
    network.run_for(seconds(60));
    let newcomer = network.machines().last().expect("a member").1;
    assert_eq!(newcomer.visible_metadata().len(), 81);
}

/// Rule: META-10
#[test]
fn value_that_changes_while_it_arrives_is_never_mixed() {
    for seed in 1..=4 {
        let mut network = cluster(10, seed);
        let mut versions = vec![value(3, 0)];
        for round in 0..40 {
            let version = long(40_000 + usize::from(round), round);
            set(&mut network, 3, &version);
            versions.push(version);
            network.run_for(std::time::Duration::from_millis(300));
            for (_, host) in network.machines() {
                let visible_metadata = host.get(3).expect("always has a value");
                let is_whole = versions.iter().any(|version| version == visible_metadata);
                assert!(is_whole, "{} bytes", visible_metadata.len());
            }
        }
        network.run_for(seconds(10));
        assert!(all_see(&network, 3, Some(&long(40_039, 39))));
    }
}

#[test]
fn oversized_values_are_rejected() {
    let mut host = Host::new(1, 1, foca_core::Instant::ZERO);
    let now = foca_core::Instant::ZERO;
    host.set(now, b"kept");
    let meta = host.meta.as_mut().expect("has metadata");
    let rejected = meta.set(now, &[0; VALUE_BYTES_MAX + 1], &host.foca);
    assert_eq!(rejected, Err(MetaError::TooLong));
    assert_eq!(host.get(1), Some(&b"kept"[..]));
}
