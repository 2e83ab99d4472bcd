//! Machines whose I/O is blocked while their timers keep running.

use crate::pinger::{Seen, at_ms, datagram, number, pair, ping, seen, send};

#[test]
fn blocked_machine_keeps_its_timers() {
    let mut network = pair();
    network.block(&2);
    send(&mut network, 1, 2, b"unread");
    network.run_until(at_ms(35));
    let timeouts = [10, 20, 30].map(|at| (at_ms(at), Seen::Timeout));
    assert_eq!(seen(&network, 2), timeouts);
    assert_eq!(seen(&network, 1), []);
    assert_eq!(network.in_flight(), 1);
}

#[test]
fn unblocked_machine_reads_then_times_out_then_sends() {
    let mut network = pair();
    network.run_until(at_ms(5));
    network.block(&2);
    send(&mut network, 1, 2, &ping(1, 77));
    network.run_until(at_ms(35));
    // Move its next deadline from 40 ms to the moment of unblocking.
    network.with(&2, |pinger, now| pinger.next = Some(now));
    network.unblock(&2);
    network.run_until(at_ms(36));
    assert_eq!(
        seen(&network, 2)[3..],
        [
            (at_ms(35), datagram(&ping(1, 77))),
            (at_ms(35), Seen::Timeout)
        ]
    );
    // The pings queued while blocked, the pong for the buffered ping, then the new ping.
    let got: Vec<(u8, u32)> = network
        .machine(&1)
        .expect("machine exists")
        .datagrams()
        .map(|(_, bytes)| (bytes[0], number(bytes)))
        .collect();
    assert_eq!(
        got,
        [(b'?', 0), (b'?', 1), (b'?', 2), (b'!', 77), (b'?', 3)]
    );
}

#[test]
fn block_is_idempotent_and_independent_of_pause() {
    let mut network = pair();
    network.unblock(&2);
    network.block(&2);
    network.block(&2);
    network.pause(&2);
    network.run_until(at_ms(15));
    assert_eq!(seen(&network, 2), []);
    network.resume(&2);
    assert_eq!(seen(&network, 2), [(at_ms(15), Seen::Timeout)]);
    assert_eq!(network.stats().datagrams_sent, 0);
    network.unblock(&2);
    assert_eq!(network.stats().datagrams_sent, 1);
}

#[test]
fn socket_buffer_is_bounded() {
    let mut network = pair().with_socket_buffer(2);
    network.block(&1);
    for message in [b"first", b"other", b"third"] {
        network.inject(&1, message);
    }
    network.unblock(&1);
    assert_eq!(
        seen(&network, 1),
        [b"first", b"other"].map(|bytes| (at_ms(0), datagram(bytes)))
    );
    assert_eq!(network.stats().datagrams_overflowed, 1);
}

#[test]
#[should_panic(expected = "no machine at 9")]
fn missing_machine_cannot_be_blocked() {
    pair().block(&9);
}
