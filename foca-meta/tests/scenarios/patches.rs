//! Patches: a change costs what changed.

use foca_codec::PostcardCodec;
use foca_core::{Codec as _, Instant};
use foca_core_support::salted;
use foca_meta::MetaStats;
use foca_sim_network::{Link, Network};

use crate::support::{
    Host, Hosts, addr, all_see, datagram, insert_converged, join, member, millis, seconds, set,
};

/// Returns a value that does not compress, with `tick` near both ends. Its length varies.
fn value(len: u32, tick: u32) -> Vec<u8> {
    let noise = (0..len / 4).flat_map(|at| at.wrapping_mul(0x9E37_79B9).to_be_bytes());
    let mut value: Vec<u8> = noise.collect();
    for at in [value.len() - 40, 40] {
        value.splice(at..at, tick.to_string().into_bytes());
    }
    value
}

fn converged(members: u16, len: u32) -> Hosts {
    let mut network = Network::new(salted(1));
    let host = |n| {
        let mut host = Host::new(n, 1, Instant::ZERO);
        host.set(Instant::ZERO, &value(len, 0));
        host
    };
    insert_converged(&mut network, (0..members).map(host).collect());
    network.run_for(seconds(20));
    assert!((0..members).all(|n| all_see(&network, n, Some(&value(len, 0)))));
    network
}

fn total(network: &Hosts, counter: impl Fn(MetaStats) -> u64) -> u64 {
    let metas = network.machines().flat_map(|(_, host)| &host.meta);
    metas.map(|meta| counter(meta.stats())).sum()
}

/// Rule: META-13
#[test]
fn small_changes_of_large_values_are_cheap_and_not_delayed() {
    let mut network = converged(12, 6_000);
    let before = total(&network, |stats| stats.bytes_sent);
    for tick in 1..=15 {
        (0..12).for_each(|n| set(&mut network, n, &value(6_000, tick)));
        network.run_for(seconds(1));
        assert!((0..12).all(|n| all_see(&network, n, Some(&value(6_000, tick)))));
    }
    let per_change = (total(&network, |stats| stats.bytes_sent) - before) / (15 * 12);
    assert!(per_change / 12 < 300, "{per_change} bytes");
    assert_eq!(total(&network, |stats| stats.patches_applied), 15 * 12 * 11);
}

/// Rule: META-13
#[test]
fn relay_serves_a_peer_that_is_many_versions_behind() {
    let mut network = converged(3, 30_000);
    let before = total(&network, |stats| stats.bytes_sent);
    network.cut(&[addr(0), addr(1)], &[addr(2)]);
    // Their patch takes more than one datagram.
    for tick in 1..=100 {
        set(&mut network, 0, &value(30_000, tick));
        network.run_for(millis(10));
    }
    network.heal();
    network.cut(&[addr(0)], &[addr(2)]);
    network.run_for(seconds(2));
    assert!(all_see(&network, 0, Some(&value(30_000, 100))));
    let sent = total(&network, |stats| stats.bytes_sent) - before;
    assert!(sent < 15_000, "{sent} bytes");
}

/// Rule: META-13
#[test]
fn peer_whose_version_is_forgotten_gets_the_whole_value() {
    let mut network = converged(2, 3_000);
    network.cut(&[addr(0)], &[addr(1)]);
    network.cut(&[addr(1)], &[addr(0)]);
    set(&mut network, 0, &value(3_000, 1));
    network.run_for(seconds(70));
    network.heal();
    set(&mut network, 0, &value(3_000, 2));
    network.run_for(seconds(60));
    assert!(all_see(&network, 0, Some(&value(3_000, 2))));
    assert_eq!(total(&network, |stats| stats.patches_applied), 0);
}

/// Rule: META-13
#[test]
fn patch_with_a_wrong_result_is_replaced_by_the_whole_value() {
    let mut network = converged(2, 3_000);
    network.cut(&[addr(0)], &[addr(1)]);
    set(&mut network, 0, &value(3_000, 1));
    network.run_for(seconds(1));
    network.heal();
    // From version 1 to 2: a digest, and one delta that keeps the first nine bytes.
    let patch = [0xDE, 0xAD, 0xBE, 0xEF, 4, 0, 0, 9, 0];
    let mut owner = [0; 32];
    let len = PostcardCodec.encode_identity(&member(0, 1), &mut owner);
    let entry = [&[1, 5], &owner[..len.expect("fits")], &[2, 9, 0, 9], &patch].concat();
    let damaged = datagram(&mut network, 0, 1, |writer| {
        writer.bytes(&[0, 0, 130, entry.len() as u8])?;
        writer.bytes(&entry)
    });
    network.with(&addr(1), |host, _| host.changed.clear());
    network.inject(&addr(1), &damaged);
    network.run_for(millis(300));
    assert_eq!(total(&network, |stats| stats.patches_rejected), 1);
    assert!(all_see(&network, 0, Some(&value(3_000, 1))));
    let host = network.machine(&addr(1)).expect("a member");
    assert_eq!(host.changed.len(), 1);
}

/// Rule: META-14
#[test]
fn gossiped_patch_for_a_missed_version_is_ignored() {
    let mut network = converged(2, 400);
    network.cut(&[addr(0)], &[addr(1)]);
    set(&mut network, 0, &value(400, 1));
    network.run_for(seconds(1));
    network.heal();
    set(&mut network, 0, &value(400, 2));
    network.run_for(millis(20));
    assert!(all_see(&network, 0, Some(&value(400, 2))));
    assert_eq!(total(&network, |stats| stats.patches_rejected), 0);
    assert_eq!(total(&network, |stats| stats.patches_applied), 1);
}

/// Rule: META-10
#[test]
fn value_that_changes_faster_than_it_is_fetched_arrives() {
    let mut network = converged(2, 30_000);
    network.set_link(Link {
        latency: millis(20)..=millis(20),
        ..Link::default()
    });
    let newcomer = Host::new(2, 1, network.now());
    join(&mut network, newcomer, 0);
    for tick in 1..=100 {
        set(&mut network, 0, &value(30_000, tick));
        network.run_for(millis(30));
    }
    let seen = network.machine(&addr(2)).and_then(|host| host.get(0));
    assert!((80..=100).any(|tick| seen == Some(&value(30_000, tick))));
}

/// Rule: META-9
#[test]
fn whole_values_are_charged_while_a_member_may_lack_patches() {
    let mut network = converged(3, 30_000);
    // Member 9 never reveals its version, and its value arrives as from an older relay.
    let older = member(9, 1);
    let mut owner = [0; 32];
    let len = PostcardCodec.encode_identity(&older, &mut owner);
    let plain = datagram(&mut network, 1, 0, |writer| {
        writer.bytes(&[0, 0, 5])?;
        writer.bytes(&owner[..len.expect("fits")])?;
        writer.bytes(&[1, 0, 0, 0])
    });
    network.with(&addr(0), |host, now| {
        host.foca.merge(now, [foca_core::Member::alive(older)]);
        host.drain(now);
    });
    network.inject(&addr(0), &plain);
    network.run_for(millis(10));
    let mut is_published_at_once = |tick, pause| {
        network.run_for(pause);
        set(&mut network, 0, &value(30_000, tick));
        let meta = network
            .machine(&addr(0))
            .and_then(|host| host.meta.as_ref());
        meta.and_then(|meta| meta.published())
            .is_some_and(|bytes| **bytes == value(30_000, tick))
    };
    assert!(is_published_at_once(1, millis(0)));
    assert!(!is_published_at_once(2, millis(1_100)));
    // By then the silent member has been declared down.
    assert!(is_published_at_once(3, seconds(30)));
    assert!(is_published_at_once(4, millis(20)));
}
