//! Host and process crashes.

use foca_sim_network::Network;

use crate::pinger::{Pinger, Seen, at_ms, datagram, fixed_latency, ms, seen, send};

fn pair() -> Network<Pinger> {
    let mut network = Network::new(1).with_link(fixed_latency(ms(5)));
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    network
}

#[test]
fn crash_drops_datagrams_in_flight() {
    let mut network = pair();
    send(&mut network, 1, 2, b"to the dead");
    send(&mut network, 2, 1, b"from the dead");
    network.run_for(ms(1));
    let dead = network.remove(&2).expect("machine exists");
    assert!(dead.seen.is_empty());
    assert!(network.machine(&2).is_none());
    assert!(network.remove(&2).is_none());

    network.insert(2, Pinger::passive(2));
    network.run_for(ms(100));
    assert_eq!(seen(&network, 2), []);
    assert_eq!(seen(&network, 1), [(at_ms(5), datagram(b"from the dead"))]);
    assert_eq!(network.stats().datagrams_unreachable, 1);

    send(&mut network, 1, 2, b"to the living");
    network.run_for(ms(5));
    assert_eq!(
        seen(&network, 2),
        [(at_ms(106), datagram(b"to the living"))]
    );
}

#[test]
fn crash_ends_timers() {
    let mut network = pair();
    network.insert(3, Pinger::pinging(3, [1], ms(10)));
    network.run_until(at_ms(12));
    network.remove(&3);
    network.insert(3, Pinger::passive(3));
    network.run_until(at_ms(100));
    // The old process's ping still arrives, and the pong reaches the new process.
    assert_eq!(seen(&network, 3), [(at_ms(20), datagram(b"!\0\0\0\0"))]);
    assert_eq!(network.stats().datagrams_sent, 2);
}

#[test]
fn crash_drops_the_socket_buffer() {
    let mut network = pair();
    network.pause(&2);
    send(&mut network, 1, 2, b"buffered");
    network.run_for(ms(10));
    assert_eq!(network.in_flight(), 1);
    network.remove(&2);
    assert_eq!(network.in_flight(), 0);
    assert_eq!(network.stats().datagrams_unreachable, 1);
}

#[test]
fn killed_process_causes_icmp_errors_until_restart() {
    let mut network = pair();
    network.kill(&2);
    send(&mut network, 1, 2, b"refused");
    network.run_for(ms(10));
    assert_eq!(
        seen(&network, 1),
        [(at_ms(5), Seen::Refused(b"refused".to_vec()))]
    );
    network.insert(2, Pinger::passive(2));
    send(&mut network, 1, 2, b"taken");
    network.run_for(ms(10));
    network.remove(&2);
    send(&mut network, 1, 2, b"lost with the host");
    network.run_for(ms(10));
    assert_eq!(seen(&network, 1).len(), 1);
    assert_eq!(network.stats().datagrams_unreachable, 2);
}

#[test]
#[should_panic(expected = "address 2 is already in use")]
fn duplicate_address_panics() {
    pair().insert(2, Pinger::passive(2));
}
