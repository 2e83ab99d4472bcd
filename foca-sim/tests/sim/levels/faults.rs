//! Drivers under loss, pauses, blocked sockets and restarts.

use std::time::Duration;

use foca_runtime::{Event, State};
use foca_sim::Link;

use super::cluster::{addr, converged, driver, drivers, events, id, seconds, state};

#[test]
fn drivers_join_under_loss() {
    let link = Link {
        loss_per_million: 300_000,
        ..Link::default()
    };
    let mut network = drivers(5, 5, link);
    network.run_for(seconds(60));
    assert!(network.stats().datagrams_lost > 0);
    for (addr, driver) in network.machines() {
        assert_eq!(driver.handle().members().len(), 4, "at {addr}");
    }
}

#[test]
fn paused_driver_is_declared_down_and_returns() {
    let mut network = converged(5);
    network.pause(&addr(4));
    network.run_for(seconds(30));
    assert_eq!(state(&network, 0, 4), Some(State::Down));
    assert!(events(&network, 4).is_empty());
    network.resume(&addr(4));
    network.run_for(seconds(30));
    for number in 0..4 {
        assert_eq!(state(&network, number, 4), Some(State::Alive), "{number}");
    }
}

#[test]
fn late_driver_reads_before_it_suspects() {
    let mut network = converged(5);
    network.run_for(seconds(10));
    network.pause(&addr(4));
    network.run_for(Duration::from_millis(2_500));
    events(&network, 4);
    network.resume(&addr(4));
    network.run_for(seconds(10));
    let is_suspicion = |event: &Event<_>| matches!(event, Event::MemberSuspect(_));
    assert!(!events(&network, 4).iter().any(is_suspicion));
}

#[test]
fn blocked_socket_sends_nothing_while_timers_run() {
    let mut network = converged(5);
    network.run_for(seconds(10));
    let blocked = |network: &foca_sim::Network<_>| {
        let driver: &super::cluster::Driver = network.machine(&addr(1)).expect("member is running");
        driver.handle().driver_stats().sends_blocked
    };
    assert_eq!(blocked(&network), 0);
    let before = network.node_stats(&addr(1)).expect("member is running");
    network.block(&addr(1));
    network.run_for(seconds(3));
    assert_eq!(blocked(&network), 1);
    let during = network.node_stats(&addr(1)).expect("member is running");
    assert_eq!(during.datagrams_sent, before.datagrams_sent);
    network.unblock(&addr(1));
    network.run_for(seconds(20));
    // No member is suspected because of a probe that never left the socket.
    let is_suspicion = |event: &Event<_>| matches!(event, Event::MemberSuspect(_));
    assert!(!events(&network, 1).iter().any(is_suspicion));
    assert_eq!(blocked(&network), 1);
    let after = network.node_stats(&addr(1)).expect("member is running");
    assert!(after.datagrams_sent > during.datagrams_sent);
}

#[test]
fn restarted_driver_is_a_later_generation() {
    let mut network = converged(3);
    network.remove(&addr(2));
    network.run_for(seconds(1));
    let mut restarted = driver(2, &network);
    let next = foca_runtime::NodeId::new(addr(2), 2);
    restarted
        .command(network.now(), |handle| handle.set_identity(next))
        .expect("a later generation");
    network.insert(addr(2), restarted);
    network.run_for(seconds(10));
    let renamed = Event::Renamed {
        from: id(2),
        to: next,
    };
    assert!(events(&network, 0).contains(&renamed));
}

/// Waiting datagrams are read before any member is suspected, however long reading takes.
#[test]
fn slow_driver_reads_acks_before_it_suspects() {
    let mut network = converged(8);
    network.slow(&addr(3), Duration::from_millis(250));
    network.run_for(seconds(120));
    let is_suspicion = |event: &Event<_>| matches!(event, Event::MemberSuspect(_));
    let slow = events(&network, 3);
    assert!(!slow.iter().any(is_suspicion), "{slow:?}");
}
