//! Metadata across leaves, restarts and identity renewals.

use foca_codec::PostcardCodec;
use foca_core::{Codec as _, Event, State};

use crate::support::{
    Host, addr, all_see, clear_records, cluster, datagram, join, member, millis, seconds, set,
    value,
};

/// Rule: META-1
#[test]
fn change_just_before_a_graceful_leave_is_hidden() {
    let mut network = cluster(20, 1);
    for n in 1..10 {
        set(&mut network, n, &value(n, 1));
        network.run_for(millis(u64::from(n) * 30));
        network.with(&addr(n), |host, now| host.foca.leave(now));
        network.run_for(seconds(2));
        network.remove(&addr(n));
        network.run_for(seconds(20));
        assert!(all_see(&network, n, None), "{n}");
    }
}

/// Rule: META-1
#[test]
fn restarted_member_shows_its_new_metadata_only() {
    let mut network = cluster(20, 2);
    for generation in 2..12 {
        set(&mut network, 3, &value(3, 7));
        network.run_for(millis(50 * generation));
        network.remove(&addr(3));
        let mut host = Host::new(3, generation, network.now());
        let bytes = format!("life {generation}").into_bytes();
        host.set(network.now(), &bytes);
        join(&mut network, host, 0);
        network.run_for(seconds(20));
        assert!(all_see(&network, 3, Some(&bytes)), "{generation}");
    }
}

/// Rule: META-6
#[test]
fn returning_member_regains_its_metadata_without_a_pull() {
    let mut network = cluster(10, 3);
    network.partition(|from, to| (*from == addr(4)) != (*to == addr(4)));
    network.run_for(seconds(30));
    assert_eq!(network.machine(&addr(0)).expect("a member").get(4), None);
    clear_records(&mut network);
    network.heal();
    let mut seen = 0;
    let returned = network.run_until_condition(network.now() + seconds(60), |network| {
        let host = network.machine(&addr(0)).expect("a member");
        seen = host
            .meta
            .as_ref()
            .expect("has metadata")
            .stats()
            .values_learnt;
        let up = |event: &Event<_>| matches!(event, Event::MemberUp(_));
        host.member_events.iter().any(up)
    });
    assert!(returned);
    let host = network.machine(&addr(0)).expect("a member");
    assert_eq!(host.get(4), Some(&value(4, 0)[..]));
    let learnt = host
        .meta
        .as_ref()
        .expect("has metadata")
        .stats()
        .values_learnt;
    assert_eq!(learnt, seen);
}

/// Rule: META-7
#[test]
fn renewed_member_keeps_its_metadata() {
    let mut network = cluster(10, 4);
    let own = network.with(&addr(5), |host, now| {
        let next = member(5, 2);
        host.foca.set_identity(now, next).expect("later");
        next
    });
    network.run_for(seconds(3));
    assert!(all_see(&network, 5, Some(&value(5, 0))));
    let host = network.machine(&addr(1)).expect("a member");
    let known = host
        .foca
        .member(&addr(5))
        .map(|member| (member.id, member.state));
    assert_eq!(known, own.map(|own| (own, State::Alive)));
}

/// The first version after the restart is lower than the last one before it.
///
/// Rule: META-8
#[test]
fn restart_in_the_same_generation_supersedes_old_metadata() {
    let mut network = cluster(20, 5);
    for change in 1..=5 {
        set(&mut network, 3, &value(3, change));
        network.run_for(seconds(1));
    }
    network.remove(&addr(3));
    // Reuse the generation, as an identity that is a plain address would.
    let mut host = Host::new(3, 1, network.now());
    host.set(network.now(), b"restarted");
    join(&mut network, host, 0);
    network.run_for(seconds(3));
    assert!(all_see(&network, 3, Some(b"restarted")));
}

/// Rule: META-8
#[test]
fn forged_maximum_version_ends_with_the_generation() {
    let mut network = cluster(10, 6);
    // Among equal versions, the greatest digest wins.
    for (version, byte) in [u32::MAX - 1, u32::MAX].into_iter().cycle().zip(0..20) {
        let forged = datagram(&mut network, 1, 0, |writer| {
            writer.bytes(&[0, 0, 5])?;
            writer.with(|out| PostcardCodec.encode_identity(&member(3, 1), out))?;
            writer.varint(version)?;
            writer.bytes(&[1, 0, 1, byte])
        });
        network.inject(&addr(0), &forged);
    }
    network.run_for(seconds(10));
    let host = network.machine(&addr(5)).expect("a member");
    assert_eq!(host.get(3).map(<[u8]>::len), Some(1));
    network.with(&addr(3), |host, now| {
        host.foca.set_identity(now, member(3, 2)).expect("later");
    });
    for change in 1..=5 {
        set(&mut network, 3, &value(3, change));
        network.run_for(seconds(5));
        assert!(all_see(&network, 3, Some(&value(3, change))), "{change}");
    }
}
