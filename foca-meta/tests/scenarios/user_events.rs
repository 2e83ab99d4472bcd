//! Delivery, ordering and limits of user events.

use std::collections::BTreeSet;

use foca_core::{Config, Instant};
use foca_core_support::salted;
use foca_meta::{EVENT_BYTES_MAX, EVENTS_MAX, EventError, MetaSettings};
use foca_sim_network::{Link, Network};

use crate::support::{
    Host, Hosts, addr, clear_records, cluster, datagram, insert_converged, join, millis, seconds,
    stats,
};

fn send(network: &mut Hosts, n: u16, bytes: &[u8]) -> Result<(), EventError> {
    let sent = network.with(&addr(n), |host, now| {
        let meta = host.meta.as_mut().expect("has metadata");
        let sent = meta.send_event(now, bytes, &host.foca);
        host.drain(now);
        sent
    });
    sent.expect("a member")
}

fn received(network: &Hosts, n: u16) -> Vec<Vec<u8>> {
    let host = network.machine(&addr(n)).expect("a member");
    host.received
        .iter()
        .map(|event| event.bytes.to_vec())
        .collect()
}

/// Rule: EVENT-1, EVENT-3
#[test]
fn every_current_member_receives_an_event_once() {
    let mut network = cluster(50, 1);
    for n in 0..20_u8 {
        assert_eq!(send(&mut network, n.into(), &[n]), Ok(()));
        network.run_for(millis(200));
    }
    network.run_for(seconds(20));
    for n in 0..50 {
        let mut received = received(&network, n);
        received.sort();
        assert!(
            received.iter().flatten().copied().eq(0..20),
            "{n}: {received:?}"
        );
    }
    let now = network.now();
    join(&mut network, Host::new(99, 1, now), 0);
    network.run_for(seconds(20));
    assert!(
        received(&network, 99).is_empty(),
        "the event predates the member"
    );
    assert_eq!(send(&mut network, 99, b"hi"), Ok(()));
    network.run_for(seconds(2));
    assert!((0..50).all(|n| received(&network, n).last() == Some(&b"hi".to_vec())));
}

/// Rule: EVENT-3
#[test]
fn partitioned_members_receive_events_after_healing() {
    let mut network = cluster(10, 2);
    network.partition(|from, to| (*from == addr(4)) != (*to == addr(4)));
    assert_eq!(send(&mut network, 1, b"missed"), Ok(()));
    network.run_for(seconds(3));
    assert!(received(&network, 4).is_empty());
    network.heal();
    network.run_for(seconds(40));
    assert_eq!(received(&network, 4), [b"missed".to_vec()]);
}

/// Rule: EVENT-2
#[test]
fn only_the_latest_events_are_remembered() {
    let mut network = cluster(12, 3);
    let mut sent = 0_u32;
    for _ in 0..80 {
        for n in 0..12 {
            sent += u32::from(send(&mut network, n, &sent.to_be_bytes()).is_ok());
        }
        network.run_for(millis(300));
    }
    assert!(sent > 900, "{sent}");
    network.run_for(seconds(60));
    for n in 0..12 {
        let received: BTreeSet<_> = received(&network, n).into_iter().collect();
        assert_eq!(received.len(), sent as usize, "{n}");
    }
    // Evicted events are not delivered again.
    clear_records(&mut network);
    network.run_for(seconds(60));
    assert!(network.machines().all(|(_, host)| host.received.is_empty()));
}

/// Rule: EVENT-3
#[test]
fn event_age_includes_suspension() {
    let mut network = Network::new(salted(8));
    for n in 0..3 {
        join(&mut network, Host::new(n, 1, Instant::ZERO), n);
    }
    network.run_for(seconds(10));
    assert_eq!(send(&mut network, 0, b"old"), Ok(()));
    // The sender is suspended for half an hour, during which member 1 starts. Member 2 was
    // suspended for an hour.
    for (n, minutes) in [(0, 30), (2, 60)] {
        network.with(&addr(n), |host, _| {
            let meta = host.meta.as_mut().expect("has metadata");
            meta.handle_suspension(seconds(minutes * 60));
        });
    }
    for n in 1..3 {
        let announced = network.with(&addr(n), |host, now| host.foca.announce(now, &addr(0)));
        assert_eq!(announced, Some(Ok(())));
    }
    network.run_for(seconds(30));
    assert!(received(&network, 1).is_empty());
    assert_eq!(received(&network, 2), [b"old".to_vec()]);
}

/// Rule: EVENT-1
#[test]
fn maximum_lamport_time_does_not_block_events() {
    let mut network = cluster(5, 9);
    // Format 0, a clock of `u32::MAX`, and no entries.
    let wrong = [0, 0xFF, 0xFF, 0xFF, 0xFF, 0x0F];
    for n in 0..4 {
        let wrong = datagram(&mut network, 4, n, |writer| writer.bytes(&wrong));
        for _ in 0..4_200 {
            network.inject(&addr(n), &wrong);
        }
    }
    let mut sent = 0_u32;
    for _ in 0..160 {
        for n in 0..5 {
            sent += u32::from(send(&mut network, n, &sent.to_be_bytes()).is_ok());
        }
        network.run_for(millis(300));
    }
    assert!(sent > 700, "{sent}");
    network.run_for(seconds(30));
    for n in 0..5 {
        assert_eq!(received(&network, n).len(), sent as usize, "{n}");
    }
}

/// Rule: EVENT-4
#[test]
fn event_order_survives_a_restart() {
    let mut network = cluster(5, 4);
    for round in 0..4_u8 {
        assert_eq!(send(&mut network, 2, &[round]), Ok(()));
        network.run_for(seconds(1));
        network.remove(&addr(2));
        // The generation is the same, so only the Lamport time distinguishes its events.
        let now = network.now();
        join(&mut network, Host::new(2, 1, now), 0);
        // Sent before it has met any peer.
        assert_eq!(send(&mut network, 2, &[round + 100]), Ok(()));
        network.run_for(seconds(10));
    }
    let events = received(&network, 0);
    assert!(
        events
            .iter()
            .flatten()
            .eq(&[0, 100, 1, 101, 2, 102, 3, 103]),
        "{events:?}"
    );
}

/// Rule: EVENT-5
#[test]
fn events_wait_gives_a_total_order() {
    let link = Link {
        loss_per_million: 50_000,
        ..Link::default()
    };
    let mut network = Network::new(salted(5)).with_link(link);
    let mut settings = MetaSettings::default();
    settings.events_wait = seconds(3);
    let host = |n| Host::with(n, 1, &Config::lan(), Some(settings.clone()), Instant::ZERO);
    insert_converged(&mut network, (0..30).map(host).collect());
    network.run_for(seconds(30));
    for n in 0..100_u8 {
        assert_eq!(send(&mut network, (n % 30).into(), &[n]), Ok(()));
        network.run_for(millis(37));
    }
    network.run_for(seconds(40));
    let first = received(&network, 0);
    assert_eq!(first.len(), 100);
    for n in 1..30 {
        assert_eq!(received(&network, n), first, "{n}");
    }
}

/// Rule: EVENT-4, EVENT-6
#[test]
fn node_without_peers_receives_its_own_events() {
    let mut network = Network::new(salted(7));
    join(&mut network, Host::new(0, 1, Instant::ZERO), 0);
    for number in 0..100 {
        assert_eq!(send(&mut network, 0, &[number]), Ok(()));
    }
    assert_eq!(received(&network, 0).len(), 100);
    assert_eq!(stats(&network, 0).events_learnt, 100);
    // Add a peer that does not support events.
    let other = Host::with(1, 1, &Config::lan(), None, network.now());
    join(&mut network, other, 0);
    network.run_for(seconds(5));
    assert_eq!(send(&mut network, 0, b"late"), Ok(()));
    network.run_for(seconds(60));
    assert_eq!(received(&network, 0).len(), 101);
}

/// Rule: EVENT-6
#[test]
fn unsendable_events_are_rejected() {
    let mut network = cluster(2, 6);
    let rejected = send(&mut network, 0, &[0; EVENT_BYTES_MAX + 1]);
    assert_eq!(rejected, Err(EventError::TooLong));
    assert_eq!(send(&mut network, 0, &[0; EVENT_BYTES_MAX]), Ok(()));
    let sent = (0..100).filter(|_| send(&mut network, 0, b"x").is_ok());
    assert_eq!(sent.count(), 63);
    assert_eq!(send(&mut network, 0, b"x"), Err(EventError::TooMany));
    assert!(stats(&network, 0).events_rejected > 0);
    network.run_for(seconds(5));
    assert_eq!(send(&mut network, 0, b"x"), Ok(()));
    assert_eq!(received(&network, 1).len(), 64);
    network.run_for(seconds(5));
    network.with(&addr(0), |host, now| host.foca.leave(now));
    assert_eq!(send(&mut network, 0, b"x"), Err(EventError::Stopped));

    let small = Config::lan().with(|config| config.datagram_bytes_max = 200);
    let settings = Some(MetaSettings::default());
    let mut host = Host::with(1, 1, &small.expect("valid"), settings, Instant::ZERO);
    let meta = host.meta.as_mut().expect("has metadata");
    let rejected = meta.send_event(Instant::ZERO, &[0; 150], &host.foca);
    assert_eq!(rejected, Err(EventError::TooLong));
}

/// Rule: EVENT-4
#[test]
fn event_sent_before_joining_is_not_too_old() {
    let mut network = cluster(3, 10);
    for round in 0..600_u32 {
        assert_eq!(send(&mut network, 0, &round.to_be_bytes()), Ok(()));
        network.run_for(millis(20));
    }
    network.run_for(seconds(2));
    clear_records(&mut network);
    let now = network.now();
    join(&mut network, Host::new(3, 1, now), 0);
    assert_eq!(send(&mut network, 3, b"early"), Ok(()));
    network.run_for(seconds(2));
    for n in 0..4 {
        let early = received(&network, n)
            .into_iter()
            .filter(|event| event == b"early");
        assert_eq!(early.count(), 1, "{n}");
    }
}

/// Rule: EVENT-4, EVENT-5
#[test]
fn node_without_peers_keeps_equal_events_apart_and_in_order() {
    let mut settings = MetaSettings::default();
    settings.events_wait = seconds(1);
    let mut network = Network::new(salted(11));
    let host = Host::with(0, 1, &Config::lan(), Some(settings), Instant::ZERO);
    join(&mut network, host, 0);
    let events = [b"b", b"b", b"a", b"c", b"a"];
    for event in events {
        assert_eq!(send(&mut network, 0, event), Ok(()));
    }
    network.run_for(seconds(2));
    assert_eq!(received(&network, 0), events);
}

/// Members without metadata have the same items, and so do not respond to a digest.
/// Rule: EVENT-4
#[test]
fn first_event_in_a_cluster_without_metadata_does_not_wait_for_a_clock() {
    for seed in 1..=5 {
        let mut network = Network::new(salted(seed));
        let host = |n| Host::new(n, seed, Instant::ZERO);
        insert_converged(&mut network, (0..30).map(host).collect());
        network.run_for(seconds(30));
        let now = network.now();
        join(&mut network, Host::new(30, seed, now), 0);
        network.run_for(seconds(2));
        assert_eq!(send(&mut network, 30, b"first"), Ok(()));
        network.run_for(millis(100));
        assert_eq!(received(&network, 0), [b"first"], "seed {seed}");
    }
}

/// Rule: EVENT-5
#[test]
fn only_events_out_of_order_count_as_late() {
    let mut network = cluster(3, 12);
    network.partition(|from, _| *from == addr(2));
    assert_eq!(send(&mut network, 2, b"delayed"), Ok(()));
    for count in 1..=3 {
        assert_eq!(send(&mut network, 1, b"timely"), Ok(()));
        // Wait for each event, because the next could overtake it.
        let has_arrived = |network: &Hosts| received(network, 0).len() == count;
        assert!(network.run_until_condition(network.now() + seconds(15), has_arrived));
    }
    assert_eq!(stats(&network, 0).events_late, 0);
    network.heal();
    network.run_for(seconds(30));
    assert_eq!(received(&network, 0)[3..], [b"delayed"]);
    assert_eq!(stats(&network, 0).events_late, 1);
}

#[test]
fn application_that_does_not_read_keeps_the_latest_events() {
    let Host { foca, meta, .. } = Host::new(0, 1, Instant::ZERO);
    let mut meta = meta.expect("has metadata");
    let payloads = (0..EVENTS_MAX + 10).map(usize::to_be_bytes);
    for payload in payloads.clone() {
        assert_eq!(meta.send_event(Instant::ZERO, &payload, &foca), Ok(()));
    }
    let unread = std::iter::from_fn(|| Some(meta.poll_user_event()?.bytes.to_vec()));
    assert!(unread.eq(payloads.skip(10)));
    assert_eq!(meta.stats().events_missed, 10);
}

/// Rule: EVENT-4
#[test]
fn events_that_are_dropped_before_a_join_are_counted() {
    let mut network = cluster(2, 14);
    let now = network.now();
    join(&mut network, Host::new(2, 1, now), 2);
    for number in 0..EVENTS_MAX + 10 {
        assert_eq!(send(&mut network, 2, &number.to_be_bytes()), Ok(()));
    }
    let announced = network.with(&addr(2), |host, now| host.foca.announce(now, &addr(0)));
    assert_eq!(announced, Some(Ok(())));
    network.run_for(seconds(30));
    assert_eq!(received(&network, 0).len(), EVENTS_MAX);
    assert_eq!(stats(&network, 2).events_dropped, 10);
}

/// Rule: EVENT-6
#[test]
fn full_history_does_not_lower_the_size_of_a_burst() {
    let mut network = cluster(10, 13);
    for burst in 0..10 {
        for n in 0..64 {
            assert_eq!(send(&mut network, 0, &[burst, n]), Ok(()), "{burst}");
        }
        network.run_for(seconds(10));
    }
    assert_eq!(received(&network, 1).len(), 640);
}

/// Rule: EVENT-3
#[test]
fn event_that_was_sent_during_a_stall_reaches_no_later_process() {
    for (stall, is_clock_frozen) in [
        (millis(600), false),
        (seconds(10), false),
        (seconds(10), true),
    ] {
        let mut network = cluster(2, 15);
        network.pause(&addr(1));
        assert_eq!(send(&mut network, 0, b"reboot"), Ok(()));
        network.run_for(stall / 2);
        network.remove(&addr(0));
        let restarted = Host::new(0, 2, network.now());
        join(&mut network, restarted, 1);
        network.run_for(stall / 2);

        if is_clock_frozen {
            network.with(&addr(1), |host, _| host.clock_lag = stall);
        }
        network.resume(&addr(1));
        network.run_for(seconds(60));
        assert_eq!(send(&mut network, 1, b"later"), Ok(()));
        network.run_for(seconds(5));
        assert_eq!(
            received(&network, 0),
            [b"later"],
            "{stall:?}, {is_clock_frozen}"
        );
    }
}

/// Rule: EVENT-3
#[test]
fn stalled_member_gets_the_event_once() {
    for stall in [millis(10), seconds(2), seconds(20)] {
        let mut network = cluster(3, 16);
        network.pause(&addr(1));
        assert_eq!(send(&mut network, 0, b"reboot"), Ok(()));
        network.run_for(stall);
        network.resume(&addr(1));
        network.run_for(seconds(60));
        for n in 0..3 {
            assert_eq!(received(&network, n), [b"reboot"], "{n}, {stall:?}");
        }
    }
}

#[test]
fn small_event_does_not_overtake_a_large_one() {
    let mut network = cluster(2, 1);
    network.set_link(Link {
        latency: millis(100)..=millis(100),
        ..Link::default()
    });
    for gap in [0, 10, 150] {
        clear_records(&mut network);
        assert_eq!(send(&mut network, 0, &[0; 200]), Ok(()));
        network.run_for(millis(gap));
        assert_eq!(send(&mut network, 0, &[1]), Ok(()));
        network.run_for(seconds(10));
        assert_eq!(received(&network, 1), [vec![0; 200], vec![1]], "{gap} ms");
    }
}
