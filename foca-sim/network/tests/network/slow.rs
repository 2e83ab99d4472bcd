//! Slow machines that take time to process each datagram.

use foca_sim_network::Network;

use crate::pinger::{Pinger, Seen, at_ms, datagram, fixed_latency, ms, seen, send};

/// Creates two machines with 1 ms of latency. Machine 2 takes 10 ms per datagram.
fn pair() -> Network<Pinger> {
    let mut network = Network::new(1).with_link(fixed_latency(ms(1)));
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::pinging(2, [], ms(1_000)));
    network.slow(&2, ms(10));
    network
}

#[test]
fn slow_machine_processes_one_at_a_time() {
    let mut network = pair();
    send(&mut network, 1, 2, b"first");
    send(&mut network, 1, 2, b"other");
    network.run_until(at_ms(30));
    send(&mut network, 1, 2, b"third");
    network.run_until(at_ms(100));
    let expected = [
        (at_ms(11), datagram(b"first")),
        (at_ms(21), datagram(b"other")),
        (at_ms(41), datagram(b"third")),
    ];
    assert_eq!(seen(&network, 2), expected);
}

#[test]
fn deadline_waits_for_one_datagram_only() {
    let mut network = pair();
    network.with(&2, |pinger, _| pinger.next = Some(at_ms(5)));
    send(&mut network, 1, 2, b"first");
    send(&mut network, 1, 2, b"other");
    network.run_until(at_ms(15));
    network.with(&2, |pinger, _| pinger.next = None);
    network.run_until(at_ms(100));
    let expected = [
        (at_ms(11), datagram(b"first")),
        (at_ms(11), Seen::Timeout),
        (at_ms(21), datagram(b"other")),
    ];
    assert_eq!(seen(&network, 2), expected);
}

#[test]
fn idle_slow_machine_is_on_time() {
    let mut network = pair();
    network.with(&2, |pinger, _| pinger.next = Some(at_ms(5)));
    network.run_until(at_ms(5));
    assert_eq!(seen(&network, 2), [(at_ms(5), Seen::Timeout)]);
}

#[test]
fn slow_machine_drops_beyond_its_buffer() {
    let mut network = pair().with_socket_buffer(3);
    for _ in 0..5 {
        send(&mut network, 1, 2, b"too many");
    }
    network.run_until(at_ms(100));
    assert_eq!(seen(&network, 2).len(), 3);
    assert_eq!(network.stats().datagrams_overflowed, 2);
}

#[test]
fn end_of_slowness_empties_the_buffer() {
    let mut network = pair();
    send(&mut network, 1, 2, b"first");
    send(&mut network, 1, 2, b"other");
    network.run_until(at_ms(5));
    network.slow(&2, ms(0));
    send(&mut network, 1, 2, b"third");
    network.run_until(at_ms(100));
    let expected = [
        (at_ms(5), datagram(b"first")),
        (at_ms(5), datagram(b"other")),
        (at_ms(6), datagram(b"third")),
    ];
    assert_eq!(seen(&network, 2), expected);
}

#[test]
fn pause_restarts_the_datagram_in_progress() {
    let mut network = pair();
    send(&mut network, 1, 2, b"first");
    network.run_until(at_ms(5));
    network.pause(&2);
    network.run_until(at_ms(50));
    network.resume(&2);
    network.run_until(at_ms(100));
    assert_eq!(seen(&network, 2), [(at_ms(60), datagram(b"first"))]);
}
