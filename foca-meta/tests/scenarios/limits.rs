//! Enforcement of limits, and their counters.

use std::hash::Hasher as _;

use foca_codec::PostcardCodec;
use foca_core::{Codec, Instant};
use foca_core_support::{Id, salted};
use foca_meta::{MetaSettings, MetaStats};
use foca_sim_network::Network;
use siphasher::sip::SipHasher24;

use crate::support::{
    Host, addr, all_see, cluster, datagram, insert_converged, join, member, millis, seconds, set,
};

fn stats(host: &Host) -> MetaStats {
    host.meta.as_ref().expect("has metadata").stats()
}

/// Rule: META-11
#[test]
fn values_beyond_the_limit_are_rejected() {
    let mut network = cluster(10, 1);
    let mut settings = MetaSettings::default();
    settings.values_bytes_max = 5_000;
    let now = network.now();
    let host = Host::with(99, 1, &foca_core::Config::lan(), Some(settings), now);
    join(&mut network, host, 0);
    for n in 0..10 {
        set(&mut network, n, &[n as u8; 1_000]);
    }
    network.run_for(seconds(60));
    let host = network.machine(&addr(99)).expect("a member");
    let bytes: usize = host.visible_metadata().values().map(Vec::len).sum();
    assert!((2_000..=5_000).contains(&bytes), "{bytes}");
    assert!(stats(host).values_refused > 0);
    // Members that leave make room for others.
    for n in 1..9 {
        network.with(&addr(n), |host, now| host.foca.leave(now));
    }
    network.run_for(seconds(60));
    let host = network.machine(&addr(99)).expect("a member");
    assert_eq!(host.visible_metadata().len(), 2);
}

/// Rule: META-11
#[test]
fn events_do_not_take_the_room_of_values() {
    let mut network = cluster(3, 1);
    let mut settings = MetaSettings::default();
    settings.values_bytes_max = 5_000;
    let now = network.now();
    let host = Host::with(99, 1, &foca_core::Config::lan(), Some(settings), now);
    join(&mut network, host, 0);
    network.with(&addr(0), |host, now| {
        let meta = host.meta.as_mut().expect("has metadata");
        for _ in 0..10 {
            assert_eq!(meta.send_event(now, &[0; 1_000], &host.foca), Ok(()));
        }
    });
    network.run_for(seconds(10));
    set(&mut network, 1, &[1; 1_000]);
    network.run_for(seconds(10));
    let host = network.machine(&addr(99)).expect("a member");
    assert_eq!(host.received.len(), 10);
    assert_eq!(host.get(1), Some(&[1; 1_000][..]));
}

/// Rule: META-11
#[test]
fn responses_are_rate_limited() {
    let mut network = cluster(30, 2);
    for n in 0..30 {
        set(&mut network, n, &vec![n as u8; 20_000]);
    }
    network.run_for(seconds(60));
    let sent = |network: &crate::support::Hosts| {
        let hosts = network.machines().map(|(_, host)| stats(host));
        hosts
            .map(|stats| (stats.bytes_sent, stats.answers_limited))
            .max()
    };
    let before = sent(&network).expect("members");
    let now = network.now();
    for n in 100..110 {
        join(&mut network, Host::new(n, 1, now), 0);
    }
    network.run_for(seconds(1));
    let after = sent(&network).expect("members");
    // The initial burst, one second of refill, and one datagram.
    let limit = 2 * 262_144 + 2_000;
    assert!(after.0 - before.0 <= limit, "{} bytes", after.0 - before.0);
    network.run_for(seconds(60));
    let visible_metadata = network
        .machine(&addr(105))
        .expect("a member")
        .visible_metadata();
    assert_eq!(visible_metadata.len(), 30);
}

/// Rule: META-11
#[test]
fn junk_is_counted_and_changes_nothing() {
    let mut network = cluster(2, 3);
    let before = network
        .machine(&addr(0))
        .expect("a member")
        .visible_metadata();
    for length in 1..200_u8 {
        let junk: Vec<u8> = (0..length).map(|at| at.wrapping_mul(length)).collect();
        let junk = datagram(&mut network, 1, 0, |writer| writer.bytes(&junk));
        network.inject(&addr(0), &junk);
    }
    network.run_for(seconds(1));
    let host = network.machine(&addr(0)).expect("a member");
    assert_eq!(host.visible_metadata(), before);
    assert!(stats(host).datagrams_malformed > 150);
    assert_eq!(stats(&Host::new(1, 1, Instant::ZERO)), MetaStats::default());
}

/// Rule: META-11
#[test]
fn flood_of_events_delays_metadata_little() {
    let mut network = cluster(10, 4);
    let sender = member(1, 1);
    for first in (20_000..60_000).step_by(50) {
        let events = datagram(&mut network, 1, 0, |writer| {
            writer.bytes(&[0, 0])?;
            (first..first + 50).try_for_each(|time| {
                writer.u8(6)?;
                writer.with(|out| PostcardCodec.encode_identity(&sender, out))?;
                writer.varint(time)?;
                writer.bytes(&[0, 0])
            })
        });
        network.inject(&addr(0), &events);
    }
    network.run_for(millis(10));
    let host = network.machine(&addr(0)).expect("a member");
    assert_eq!(stats(host).events_learnt, 40_000);
    for round in 0..3 {
        let start = network.now();
        set(&mut network, 0, &[round]);
        let is_known = network.run_until_condition(start + seconds(4), |network| {
            all_see(network, 0, Some(&[round]))
        });
        assert!(is_known, "{round}");
    }
}

/// Returns the key of the metadata of member `n` (META-2).
pub(crate) fn metadata_key(n: u16, host: &Host) -> u64 {
    let mut out = [0; 99];
    let len = Codec::<Id>::encode_addr(&PostcardCodec, &addr(n), &mut out).expect("fits");
    let mut hasher = SipHasher24::new_with_keys(host.foca.config().reconciliation_key, 2);
    hasher.write(&out[..len]);
    hasher.finish() & !(1 << 32)
}

/// Rule: EXT-3
#[test]
fn response_withheld_from_unverified_peer_delays_nothing_else() {
    for items in 1..60 {
        let mut network = Network::new(salted(items));
        let mut hosts: Vec<Host> = (0..3).map(|n| Host::new(n, 1, Instant::ZERO)).collect();
        hosts[0].set(Instant::ZERO, &[7; 800]);
        let wanted = metadata_key(0, &hosts[0]);
        insert_converged(&mut network, hosts);
        // The datagram announces items that the receiver lacks, and requests a large one.
        let announcement = datagram(&mut network, 1, 0, |writer| {
            writer.bytes(&[0, 0])?;
            for item in 0..items {
                writer.u8(2)?;
                writer.u64((item << 40) | 7)?;
                writer.bytes(&[1; 5])?;
            }
            writer.u8(4)?;
            writer.u64(wanted)?;
            writer.u8(0)
        });
        network.inject(&addr(0), &announcement);
        network.run_for(seconds(1));
        let cut = stats(network.machine(&addr(0)).expect("a member")).answers_limited;
        assert!(
            cut <= 1,
            "{items}: only the response may be dropped, not {cut} messages"
        );
        set(&mut network, 0, b"new");
        let is_known = network.run_until_condition(network.now() + seconds(10), |network| {
            all_see(network, 0, Some(b"new"))
        });
        assert!(is_known, "{items}");
    }
}
