//! Messages on dedicated connections, which bypass buffered datagrams.

use foca_sim_network::Network;

use crate::pinger::{Pinger, at_ms, datagram, fixed_latency, ms, seen, send};

/// Creates two machines with 1 ms of latency. Machine 2 takes 10 ms per datagram.
fn pair() -> Network<Pinger> {
    let mut network = Network::new(1).with_link(fixed_latency(ms(1)));
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    network.slow(&2, ms(10));
    network
}

#[test]
fn connection_overtakes_datagrams() {
    let mut network = pair();
    send(&mut network, 1, 2, b"first");
    send(&mut network, 1, 2, b"other");
    network.run_until(at_ms(4));
    send(&mut network, 1, 2, b"=>apart");
    network.run_until(at_ms(100));
    let expected = [
        (at_ms(5), datagram(b"=>apart")),
        (at_ms(11), datagram(b"first")),
        (at_ms(21), datagram(b"other")),
    ];
    assert_eq!(seen(&network, 2), expected);
}

#[test]
fn connection_is_served_first_after_a_block_or_pause() {
    for is_blocked in [false, true] {
        let mut network = pair();
        if is_blocked {
            network.block(&2);
        } else {
            network.pause(&2);
        }
        send(&mut network, 1, 2, b"first");
        send(&mut network, 1, 2, b"=>apart");
        network.run_until(at_ms(30));
        assert_eq!(seen(&network, 2), []);
        assert_eq!(network.in_flight(), 2);
        // Only one of these has an effect.
        network.unblock(&2);
        network.resume(&2);
        network.run_until(at_ms(100));
        let expected = [
            (at_ms(30), datagram(b"=>apart")),
            (at_ms(40), datagram(b"first")),
        ];
        assert_eq!(seen(&network, 2), expected);
    }
}

#[test]
fn connection_counts_in_the_socket_buffer() {
    let mut network = pair().with_socket_buffer(3);
    network.block(&2);
    for bytes in [&b"=>1"[..], b"2", b"=>3", b"4", b"=>5"] {
        send(&mut network, 1, 2, bytes);
    }
    network.run_until(at_ms(30));
    assert_eq!(network.stats().datagrams_overflowed, 2);
    network.unblock(&2);
    network.run_until(at_ms(100));
    assert_eq!(seen(&network, 2).len(), 3);
}
