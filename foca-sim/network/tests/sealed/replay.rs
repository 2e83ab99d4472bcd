//! Replay of captured datagrams.

use std::net::SocketAddr;

use foca_core::{Config, Event, Reject, State};
use foca_core_support::Id;

use crate::cluster::{
    Host, Hosts, Recording, addr, envelope, events, formed, join, member, record, seconds, tables,
};

/// Runs a cluster through a crash, a leave, a restart and a short partition. Returns it with all
/// captured traffic.
fn run_with_faults(seed: u64) -> (Hosts, Vec<Recording>) {
    let mut network = formed(8, true, &Config::lan(), seed);
    let recorded = record(&mut network);
    network.remove(&addr(1));
    network.with(&addr(2), |host, now| host.foca.leave(now));
    network.remove(&addr(3));
    let restarted = Host::new(3, 2, envelope(true, 3, 2, network.now()), network.now());
    join(&mut network, restarted, 0);
    network.run_for(seconds(5));
    network.partition(|from, to| (*from == addr(4)) != (*to == addr(4)));
    network.run_for(seconds(5));
    network.heal();
    network.run_for(seconds(40));
    let observed = events(&mut network);
    let occurred = |wanted: fn(&Event<Id>) -> bool| observed.iter().any(|(_, event)| wanted(event));
    assert!(occurred(|event| matches!(event, Event::MemberDown(_))));
    assert!(occurred(|event| matches!(event, Event::MemberLeft(_))));
    assert!(occurred(|event| matches!(event, Event::Renamed { .. })));
    // Node 4 was declared down and returned with a higher incarnation.
    assert!(occurred(|event| *event == Event::MemberUp(member(4, 1))));
    let recorded = recorded.take();
    (network, recorded)
}

/// Sums a counter over all members.
fn sum(network: &Hosts, count: impl Fn(&Host) -> u64) -> u64 {
    network.machines().map(|(_, host)| count(host)).sum()
}

/// Rule: SEAL-5, SEAL-6
#[test]
fn replay_changes_no_state() {
    for (seed, later) in [1, 120, 240, 3_600].into_iter().enumerate() {
        let (mut network, recorded) = run_with_faults(seed as u64);
        let newcomer = Host::new(9, 1, envelope(true, 9, 1, network.now()), network.now());
        join(&mut network, newcomer, 0);
        network.run_for(seconds(10));
        events(&mut network);
        network.run_for(seconds(later));
        assert_eq!(events(&mut network), []);
        let before = tables(&network);
        let old = |host: &Host| host.foca.stats().datagrams_old;
        let replayed = |host: &Host| host.foca.stats().datagrams_rejected.of(Reject::Replayed);
        assert_eq!(sum(&network, old), 0);

        let responses = record(&mut network);
        for (to, datagram) in &recorded {
            network.inject(to, datagram);
            // Also replay to a node that joined after the capture.
            network.inject(&addr(9), datagram);
        }
        assert_eq!(tables(&network), before, "after {later} s");
        assert_eq!(events(&mut network), []);
        let old = sum(&network, old);
        let replayed = sum(&network, replayed);
        let responses = responses.take();
        match later {
            1 => assert!(replayed > 500 && old == 0),
            240.. => assert!(replayed == 0 && old > 500 && responses.len() as u64 <= old),
            _ => assert!(replayed + old > 500),
        }
        let bytes = |all: &[Recording]| {
            all.iter()
                .map(|(_, datagram)| datagram.len())
                .sum::<usize>()
        };
        assert!(bytes(&responses) <= bytes(&recorded));

        network.run_for(seconds(60));
        assert_eq!(events(&mut network), [], "after {later} s");
    }
}

/// Responses to replayed datagrams must not use up the rate limit needed for real probes.
#[test]
fn continuous_replay_causes_no_suspicion() {
    let mut network = formed(6, true, &Config::lan(), 8);
    let recorded = record(&mut network);
    network.run_for(seconds(60));
    let mut recorded = recorded.take();
    recorded.retain(|(to, _)| *to == addr(2));
    network.run_for(seconds(300));
    for round in 0..600 {
        network.run_for(seconds(1) / 10);
        // Replay enough to exceed the rate limit of every sender.
        for offset in 0..100 {
            let (to, datagram) = &recorded[(round + offset) % recorded.len()];
            network.inject(to, datagram);
        }
    }
    assert_eq!(events(&mut network), []);
}

#[test]
fn replay_does_not_revive_forgotten_member() {
    for is_sealed in [true, false] {
        let config = Config::lan().with(|settings| settings.forget_after = Some(seconds(600)));
        let mut network = formed(4, is_sealed, &config.expect("valid"), 1);
        let recorded = record(&mut network);
        // Most peers learn of this node through gossip.
        let late = Host::new(
            9,
            1,
            envelope(is_sealed, 9, 1, network.now()),
            network.now(),
        );
        join(&mut network, late, 0);
        network.run_for(seconds(30));
        let recorded = recorded.take();
        network.remove(&addr(9));
        network.run_for(seconds(900));
        let known = |network: &Hosts| {
            let mut hosts = network.machines();
            hosts.any(|(_, host)| host.foca.member(&addr(9)).is_some())
        };
        assert!(!known(&network));
        for (to, datagram) in &recorded {
            network.inject(to, datagram);
        }
        assert_eq!(known(&network), !is_sealed);
    }
}

/// Isolates a node for five minutes and returns its events with their times.
fn cut_off(is_sealed: bool, replay: bool) -> Vec<(u64, Event<Id>)> {
    let mut network = formed(8, is_sealed, &Config::lan(), 3);
    let recorded = record(&mut network);
    network.run_for(seconds(60));
    let mut recorded = recorded.take();
    recorded.retain(|(to, _)| *to == addr(0));
    network.partition(|from, to| (*from == addr(0)) != (*to == addr(0)));
    let mut observed = Vec::new();
    for step in 0..1_200 {
        network.run_for(seconds(1) / 4);
        if replay {
            network.inject(&addr(0), &recorded[step % recorded.len()].1);
        }
        let own_events = events(&mut network)
            .into_iter()
            .filter(|(observer, _)| *observer == addr(0));
        observed.extend(own_events.map(|(_, event)| (network.now().as_micros(), event)));
    }
    observed
}

/// Rule: SEAL-5
#[test]
fn replay_does_not_mask_isolation() {
    let silence = cut_off(true, false);
    assert!(!silence.is_empty());
    assert_eq!(cut_off(true, true), silence);
    assert_ne!(cut_off(false, true), cut_off(false, false));
}

#[test]
fn datagram_delayed_by_two_minutes_is_accepted() {
    let mut network = formed(4, true, &Config::lan(), 5);
    let recorded = record(&mut network);
    network.partition(|_, _| true);
    network.run_for(seconds(1));
    network.heal();
    let (to, withheld) = recorded.take().swap_remove(0);
    network.run_for(seconds(110));
    let stats = |network: &Hosts| network.machine(&to).expect("a member").foca.stats();
    let before = stats(&network);
    network.inject(&to, &withheld);
    let after = stats(&network);
    assert_eq!(after.datagrams_accepted, before.datagrams_accepted + 1);
    assert_eq!(after.datagrams_old, 0);
    assert!(members_are(&network, State::Alive));
}

fn members_are(network: &Hosts, state: State) -> bool {
    let is = |addr: &SocketAddr, host: &Host| {
        let mut members = host.foca.all_members();
        assert_eq!(host.foca.identity().addr, *addr);
        members.all(|member| member.state == state)
    };
    network.machines().all(|(addr, host)| is(addr, host))
}
