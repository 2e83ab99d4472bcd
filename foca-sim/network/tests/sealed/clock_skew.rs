//! Members share a minute, however wrong their clocks are.

use std::cell::Cell;
use std::rc::Rc;

use foca_codec::{ClusterTag, Plaintext, SealedEnvelope};
use foca_core::{Config, Event, Instant};
use foca_core_support::Id;
use foca_sim_network::Network;

use crate::cluster::{
    BEGIN, Host, Hosts, addr, events, formed, join, member, record, sealed, sealed_under, seconds,
};

const YEAR: u32 = 365 * 24 * 60;

fn is_failure(event: &Event<Id>) -> bool {
    matches!(event, Event::MemberSuspect(_) | Event::MemberDown(_))
}

/// The latest minute that was sent.
fn latest_minute(network: &mut Hosts) -> Rc<Cell<u32>> {
    let latest = Rc::new(Cell::new(0));
    let seen = Rc::clone(&latest);
    network.tap(move |_, _, _, datagram| {
        let minute = datagram[7..11].try_into().expect("four bytes");
        seen.set(seen.get().max(u32::from_be_bytes(minute)));
    });
    latest
}

/// Rule: SEAL-3
#[test]
fn members_with_wrong_clocks_suspect_nobody_and_the_minute_does_not_run_away() {
    let mut network = Network::new(1);
    for n in 0..50 {
        // Up to an hour behind or ahead.
        let minute = BEGIN - 60 + u32::from(n) * 120 / 50;
        let host = Host::new(n, 1, sealed(n, 1, Instant::ZERO, minute), Instant::ZERO);
        join(&mut network, host, 0);
    }
    network.run_for(seconds(600));
    let hosts = network.machines();
    assert!({ hosts }.all(|(_, host)| host.foca.members().len() == 49));
    assert!(!events(&mut network).iter().any(|(_, it)| is_failure(it)));

    let latest = latest_minute(&mut network);
    network.run_for(seconds(60));
    let before = latest.get();
    network.run_for(seconds(3_600));
    assert!((60..=61).contains(&(latest.get() - before)));

    let now = network.now();
    let ahead = Host::new(99, 1, sealed(99, 1, now, BEGIN + YEAR), now);
    join(&mut network, ahead, 0);
    network.run_for(seconds(60));
    assert!(latest.get() >= BEGIN + YEAR);
    let hosts = network.machines();
    assert!({ hosts }.all(|(_, host)| host.foca.members().len() == 50));
    assert!(!events(&mut network).iter().any(|(_, it)| is_failure(it)));
}

/// Rule: SEAL-1
#[test]
fn newcomer_without_a_clock_needs_no_more_datagrams() {
    let until_joined = |minute: u32| {
        let mut network = formed(4, true, &Config::lan(), 2);
        let sent = record(&mut network);
        let now = network.now();
        join(
            &mut network,
            Host::new(9, 1, sealed(9, 1, now, minute), now),
            0,
        );
        let joined = |network: &Hosts| {
            let newcomer = network.machine(&addr(9)).expect("a member");
            newcomer.foca.members().len() == 4
        };
        assert!(network.run_until_condition(now + seconds(1), joined));
        sent.take().len()
    };
    assert_eq!(until_joined(0), until_joined(BEGIN));
}

#[test]
fn machine_that_slept_for_hours_returns() {
    let mut network = formed(5, true, &Config::lan(), 4);
    network.pause(&addr(1));
    network.run_for(seconds(3 * 3_600));
    let others: Vec<_> = events(&mut network);
    assert!(
        others
            .iter()
            .any(|(_, it)| matches!(it, Event::MemberDown(_)))
    );
    // Its clock stood still, too. What waits in its socket is gone.
    let mut asleep = network.remove(&addr(1)).expect("a member");
    asleep.slept = seconds(3 * 3_600);
    network.insert(addr(1), asleep);
    network.run_for(seconds(30));
    let mut hosts = network.machines();
    assert!(hosts.all(|(_, host)| host.foca.members().len() == 4));
    drop(hosts);
    let happened = events(&mut network);
    let of_sleeper = |event: &Event<Id>| {
        let id = member(1, 1);
        *event == Event::MemberSuspect(id) || *event == Event::MemberDown(id)
    };
    let innocent = |event: &Event<Id>| is_failure(event) && !of_sleeper(event);
    assert!(!happened.iter().any(|(_, it)| innocent(it)), "{happened:?}");
}

/// Restarts the members of a cluster one after the other, with clocks that are up to an hour wrong, and checks that none
/// of them is suspected.
fn restart_all(network: &mut Hosts, generation: u64, envelope: impl Fn(u8, u32) -> SealedEnvelope) {
    for n in 0..8 {
        network.remove(&addr(n)).expect("a member");
        let minute = BEGIN - 60 + u32::from(n * 5 % 8) * 15;
        let envelope = Box::new(envelope(n, minute));
        let host = Host::new(n, generation, envelope, network.now());
        join(network, host, (n + 1) % 8);
        network.run_for(seconds(20));
        let mut hosts = network.machines();
        assert!(hosts.all(|(_, host)| host.foca.members().len() == 7), "{n}");
        drop(hosts);
        let happened = events(network);
        assert!(
            !happened.iter().any(|(_, it)| is_failure(it)),
            "{n}: {happened:?}"
        );
    }
}

#[test]
fn wrong_clocks_do_no_harm_while_the_secret_changes() {
    let mut network = formed(8, true, &Config::lan(), 6);
    let now = Instant::ZERO;
    restart_all(&mut network, 2, |n, minute| {
        sealed_under([7, 8], n, 2, now, minute)
    });
    restart_all(&mut network, 3, |n, minute| {
        sealed_under([8, 7], n, 3, now, minute)
    });
    restart_all(&mut network, 4, |n, minute| {
        sealed_under([8], n, 4, now, minute)
    });
}

#[test]
fn wrong_clocks_do_no_harm_while_a_cluster_begins_to_use_a_secret() {
    let mut network = formed(8, false, &Config::lan(), 7);
    let steps = [Plaintext::Send, Plaintext::Accept, Plaintext::Refuse];
    for (generation, plaintext) in (2..).zip(steps) {
        restart_all(&mut network, generation, |n, minute| {
            let envelope = sealed_under([7], n, generation, Instant::ZERO, minute);
            envelope.with_plaintext(plaintext, ClusterTag::DEFAULT)
        });
    }
}
