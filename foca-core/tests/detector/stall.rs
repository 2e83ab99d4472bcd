//! Process stalls, which must not cause false suspicions.

use crate::support;

use foca_core::{Config, Event, Message, State};
use foca_sim_network::Network;
use foca_sim_network::cluster::views_complete;
use support::fixture::{Fixture, receivers};
use support::{
    Cluster, Id, addr, announce, at, both_wires, events, id, node, on_both_wires, salted, seconds,
};

/// Advances the clock by ten seconds without polling the node.
fn stall(fixture: &mut Fixture) {
    fixture.now = fixture.now + seconds(10);
}

fn assert_no_suspects(fixture: &mut Fixture) {
    assert!(
        fixture
            .node
            .members()
            .all(|member| member.state == State::Alive)
    );
    assert_eq!(fixture.events(), []);
    assert_eq!(fixture.node.stats().probes_failed, 0);
}

/// An `Ack` that sat in the socket buffer during a stall still completes its probe.
/// Rule: TIME-6
#[test]
fn buffered_ack_completes_probe() {
    for config in both_wires() {
        let mut fixture = Fixture::new(&config, 9);
        let (target, number) = fixture.next_probe();
        stall(&mut fixture);
        assert_eq!(fixture.deliver(target, Message::Ack { number }), Ok(()));
        fixture.node.handle_timeout(fixture.now);
        fixture
            .drain_sent()
            .iter()
            .for_each(|packet| fixture.ack_ping(packet));
        let sent = fixture.advance_acking(config.probe_period * 5);
        assert!(receivers(&sent, |message| matches!(message, Message::PingReq { .. })).is_empty());
        assert_no_suspects(&mut fixture);
        assert_eq!(
            fixture.node.stats().probes_void,
            0,
            "probe should have succeeded"
        );
    }
}

/// Creates a cluster whose member 4 has just resumed from a ten-second stall, with up to
/// `socket_buffer` datagrams buffered.
fn paused(config: &Config, seed: u64, socket_buffer: usize) -> Cluster {
    let mut network = Network::new(salted(seed)).with_socket_buffer(socket_buffer);
    for n in 0..8 {
        let seed = seed * 100 + u64::from(n);
        network.insert(addr(n), node(id(n), config.clone(), seed));
    }
    (1..8).for_each(|n| announce(&mut network, n, 0));
    assert!(network.run_until_condition(at(120), views_complete));
    for n in 0..8 {
        events(&mut network, n);
    }
    network.run_for(seconds(5));
    network.pause(&addr(4));
    network.run_for(seconds(10));
    network.resume(&addr(4));
    network
}

/// A ten-second stall gets no member other than the stalled member suspected.
/// Rule: PROBE-8, TIME-6
#[test]
fn stall_causes_no_false_suspicion() {
    for config in on_both_wires(&Config::lan()) {
        for socket_buffer in [256, 20, 0] {
            for seed in 0..5 {
                let mut network = paused(&config, seed, socket_buffer);
                let deadline = network.now() + seconds(60);
                let whole = network.run_until_condition(deadline, views_complete);
                assert!(whole, "{:?}, seed {seed}", config.wire);
                network.run_for(seconds(30));
                for n in 0..8 {
                    for event in events(&mut network, n) {
                        assert_ne!(event, Event::Alone, "{n}, seed {seed}");
                        if let Some(about) = suspect(&event) {
                            assert_eq!(about.addr, addr(4), "{n}: {event:?}, seed {seed}");
                        }
                    }
                }
            }
        }
    }
}

/// Returns the subject of a suspect, down or rename event.
const fn suspect(event: &Event<Id>) -> Option<&Id> {
    if let Event::MemberSuspect(id) | Event::MemberDown(id) | Event::Renamed { from: id, .. } =
        event
    {
        Some(id)
    } else {
        None
    }
}
