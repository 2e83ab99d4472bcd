//! Agreement on the current minute of sealed envelopes despite clock skew.

use std::cell::Cell;
use std::rc::Rc;

use foca_codec::{ClusterTag, Plaintext, SealedEnvelope};
use foca_core::{Config, Event, Instant};
use foca_core_support::Id;
use foca_sim_network::Network;

use crate::cluster::{
    Host, Hosts, START_MINUTE, addr, events, formed, join, member, record, sealed,
    sealed_with_keys, seconds,
};

const YEAR: u32 = 365 * 24 * 60;

fn is_failure(event: &Event<Id>) -> bool {
    matches!(event, Event::MemberSuspect(_) | Event::MemberDown(_))
}

/// Starts tracking the highest minute in any sent envelope.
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
fn clock_skew_causes_no_suspicion_or_drift() {
    let mut network = Network::new(1);
    for n in 0..50 {
        // Up to an hour behind or ahead.
        let minute = START_MINUTE - 60 + u32::from(n) * 120 / 50;
        let host = Host::new(n, 1, sealed(n, 1, Instant::ZERO, minute), Instant::ZERO);
        join(&mut network, host, 0);
    }
    network.run_for(seconds(600));
    assert!(
        network
            .machines()
            .all(|(_, host)| host.foca.members().len() == 49)
    );
    assert!(
        !events(&mut network)
            .iter()
            .any(|(_, event)| is_failure(event))
    );

    let latest = latest_minute(&mut network);
    network.run_for(seconds(60));
    let before = latest.get();
    network.run_for(seconds(3_600));
    assert!((60..=61).contains(&(latest.get() - before)));

    let now = network.now();
    let ahead = Host::new(99, 1, sealed(99, 1, now, START_MINUTE + YEAR), now);
    join(&mut network, ahead, 0);
    network.run_for(seconds(60));
    assert!(latest.get() >= START_MINUTE + YEAR);
    assert!(
        network
            .machines()
            .all(|(_, host)| host.foca.members().len() == 50)
    );
    assert!(
        !events(&mut network)
            .iter()
            .any(|(_, event)| is_failure(event))
    );
}

/// Rule: SEAL-1
#[test]
fn joining_without_a_clock_needs_no_extra_datagrams() {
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
    assert_eq!(until_joined(0), until_joined(START_MINUTE));
}

#[test]
fn node_rejoins_after_long_suspend() {
    let mut network = formed(5, true, &Config::lan(), 4);
    network.pause(&addr(1));
    network.run_for(seconds(3 * 3_600));
    let others: Vec<_> = events(&mut network);
    assert!(
        others
            .iter()
            .any(|(_, event)| matches!(event, Event::MemberDown(_)))
    );
    // Its clock stopped during the suspend, and its socket buffer is lost.
    let mut asleep = network.remove(&addr(1)).expect("a member");
    asleep.slept = seconds(3 * 3_600);
    network.insert(addr(1), asleep);
    network.run_for(seconds(30));
    assert!(
        network
            .machines()
            .all(|(_, host)| host.foca.members().len() == 4)
    );

    let observed = events(&mut network);
    let of_sleeper = |event: &Event<Id>| {
        let id = member(1, 1);
        *event == Event::MemberSuspect(id) || *event == Event::MemberDown(id)
    };
    let innocent = |event: &Event<Id>| is_failure(event) && !of_sleeper(event);
    assert!(
        !observed.iter().any(|(_, event)| innocent(event)),
        "{observed:?}"
    );
}

/// Performs a rolling restart with clock skews of up to an hour, and asserts that no member is
/// suspected.
fn restart_all(network: &mut Hosts, generation: u64, envelope: impl Fn(u8, u32) -> SealedEnvelope) {
    for n in 0..8 {
        network.remove(&addr(n)).expect("a member");
        let minute = START_MINUTE - 60 + u32::from(n * 5 % 8) * 15;
        let envelope = Box::new(envelope(n, minute));
        let host = Host::new(n, generation, envelope, network.now());
        join(network, host, (n + 1) % 8);
        network.run_for(seconds(20));
        assert!(
            network
                .machines()
                .all(|(_, host)| host.foca.members().len() == 7),
            "{n}"
        );

        let observed = events(network);
        assert!(
            !observed.iter().any(|(_, event)| is_failure(event)),
            "{n}: {observed:?}"
        );
    }
}

#[test]
fn key_rotation_tolerates_clock_skew() {
    let mut network = formed(8, true, &Config::lan(), 6);
    let now = Instant::ZERO;
    restart_all(&mut network, 2, |n, minute| {
        sealed_with_keys([7, 8], n, 2, now, minute)
    });
    restart_all(&mut network, 3, |n, minute| {
        sealed_with_keys([8, 7], n, 3, now, minute)
    });
    restart_all(&mut network, 4, |n, minute| {
        sealed_with_keys([8], n, 4, now, minute)
    });
}

#[test]
fn encryption_rollout_tolerates_clock_skew() {
    let mut network = formed(8, false, &Config::lan(), 7);
    let steps = [Plaintext::Send, Plaintext::Accept, Plaintext::Refuse];
    for (generation, plaintext) in (2..).zip(steps) {
        restart_all(&mut network, generation, |n, minute| {
            let envelope = sealed_with_keys([7], n, generation, Instant::ZERO, minute);
            envelope.with_plaintext(plaintext, ClusterTag::DEFAULT)
        });
    }
}
