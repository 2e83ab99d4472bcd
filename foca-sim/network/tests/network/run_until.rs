//! Stop conditions of `run_until` and `run_until_condition`.

use foca_core::Instant;
use foca_sim_network::Network;

use crate::pinger::{Pinger, at_ms, fixed_latency, ms, seen};

fn pair() -> Network<Pinger> {
    let mut network = Network::new(1).with_link(fixed_latency(ms(2)));
    network.insert(1, Pinger::pinging(1, [2], ms(10)));
    network.insert(2, Pinger::passive(2));
    network
}

#[test]
fn clock_stops_when_the_condition_holds() {
    let mut network = pair();
    assert!(network.run_until_condition(at_ms(1_000), |network| seen(network, 2).len() == 3));
    assert_eq!(network.now(), at_ms(32));
    assert_eq!(seen(&network, 2).len(), 3);
}

#[test]
fn condition_is_checked_after_every_event() {
    let mut network = pair();
    assert!(network.run_until_condition(at_ms(1_000), |_| true));
    assert_eq!(network.now(), Instant::ZERO);

    let mut checked_at_ms = Vec::new();
    let never = network.run_until_condition(at_ms(25), |network| {
        checked_at_ms.push(network.now().as_micros() / 1_000);
        false
    });
    assert!(!never);
    // Timeout, ping, pong; timeout, ping, pong.
    assert_eq!(checked_at_ms, [0, 10, 12, 14, 20, 22, 24]);
    assert_eq!(network.now(), at_ms(25));
}

#[test]
fn run_until_includes_its_deadline() {
    let mut network = pair();
    network.run_until(at_ms(10));
    assert_eq!(seen(&network, 1).len(), 1);
    network.run_until(at_ms(3));
    assert_eq!(network.now(), at_ms(10));
    network.run_for(ms(2));
    assert_eq!(seen(&network, 2).len(), 1);
}

#[test]
fn empty_network_lets_time_pass() {
    let mut network = Network::<Pinger>::new(1);
    network.run_until(Instant::MAX);
    assert_eq!(network.now(), Instant::MAX);
}
