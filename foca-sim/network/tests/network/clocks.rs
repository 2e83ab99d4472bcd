//! Forward jumps of a machine's clock.

use foca_core::Instant;

use crate::pinger::{Seen, at_ms, datagram, ms, pair, seen, send};

#[test]
fn clock_jump_fires_expired_timers_immediately() {
    let mut network = pair();
    network.run_until(at_ms(5));
    network.jump_clock(&2, ms(100));
    network.run_until(at_ms(16));
    // The machine logs its local time. Its pings show the network time.
    assert_eq!(seen(&network, 2)[..1], [(at_ms(105), Seen::Timeout)]);
    let pings: Vec<Instant> = network
        .machine(&1)
        .expect("machine exists")
        .datagrams()
        .map(|(at, _)| at)
        .collect();
    assert_eq!(pings, [at_ms(6), at_ms(16)]);
    assert_eq!(network.now(), at_ms(16));
}

#[test]
fn clock_jump_brings_deadlines_forward() {
    let mut network = pair();
    network.jump_clock(&2, ms(3));
    network.run_until(at_ms(6));
    assert_eq!(seen(&network, 2), []);
    network.run_until(at_ms(7));
    assert_eq!(seen(&network, 2), [(at_ms(10), Seen::Timeout)]);
}

#[test]
fn clock_jumps_add_up() {
    let mut network = pair();
    network.jump_clock(&1, ms(3));
    network.jump_clock(&1, ms(4));
    assert_eq!(network.clock_ahead(&1), ms(7));
    assert_eq!(network.clock_ahead(&2), ms(0));
    assert_eq!(network.with(&1, |_, now| now), Some(at_ms(7)));
    send(&mut network, 2, 1, b"what time is it?");
    network.run_until(at_ms(1));
    assert_eq!(
        seen(&network, 1),
        [(at_ms(8), datagram(b"what time is it?"))]
    );
}

#[test]
fn clock_jumps_while_paused() {
    let mut network = pair();
    network.pause(&2);
    network.jump_clock(&2, ms(100));
    network.run_until(at_ms(5));
    assert_eq!(seen(&network, 2), []);
    network.resume(&2);
    assert_eq!(seen(&network, 2), [(at_ms(105), Seen::Timeout)]);
}
