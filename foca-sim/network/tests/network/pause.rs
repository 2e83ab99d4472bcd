//! Pausing and resuming a process.

use foca_sim_network::{Network, SOCKET_BUFFER_DATAGRAMS_MAX};

use crate::pinger::{Pinger, Seen, at_ms, datagram, ms, pair, seen, send};

#[test]
fn resumed_machine_reads_before_its_late_timer() {
    let mut network = pair();
    network.run_until(at_ms(5));
    network.pause(&2);
    for message in [b"first", b"other", b"third"] {
        send(&mut network, 1, 2, message);
        network.run_for(ms(20));
    }
    assert_eq!(seen(&network, 2), []);
    network.resume(&2);
    let expected = [
        (at_ms(65), datagram(b"first")),
        (at_ms(65), datagram(b"other")),
        (at_ms(65), datagram(b"third")),
        (at_ms(65), Seen::Timeout),
    ];
    assert_eq!(seen(&network, 2), expected);

    // Missed periods cause a single late timeout, from which the period restarts.
    network.run_until(at_ms(80));
    assert_eq!(
        network.machine(&2).expect("machine exists").timeouts(),
        [at_ms(65), at_ms(75)]
    );
}

#[test]
fn resume_fires_no_timer_early() {
    let mut network = pair();
    network.pause(&2);
    network.run_until(at_ms(5));
    network.resume(&2);
    assert_eq!(seen(&network, 2), []);
    network.run_until(at_ms(15));
    assert_eq!(seen(&network, 2)[0], (at_ms(10), Seen::Timeout));
}

#[test]
fn pause_and_resume_are_idempotent() {
    let mut network = pair();
    network.pause(&1);
    send(&mut network, 2, 1, b"once");
    network.run_until(at_ms(5));
    network.pause(&1);
    network.resume(&1);
    network.resume(&1);
    assert_eq!(seen(&network, 1), [(at_ms(5), datagram(b"once"))]);
}

#[test]
fn paused_machine_takes_commands_but_sends_nothing() {
    let mut network = pair();
    network.pause(&1);
    send(&mut network, 1, 2, b"held back");
    network.run_until(at_ms(5));
    assert_eq!(network.stats().datagrams_sent, 0);
    network.resume(&1);
    network.run_until(at_ms(6));
    assert_eq!(seen(&network, 2), [(at_ms(6), datagram(b"held back"))]);
}

#[test]
fn socket_buffer_keeps_the_oldest() {
    let by_default = overflow(pair());
    assert_eq!(by_default, SOCKET_BUFFER_DATAGRAMS_MAX);
    assert_eq!(overflow(pair().with_socket_buffer(2)), 2);
}

/// Floods a paused machine and returns how many datagrams it receives after resuming.
fn overflow(mut network: Network<Pinger>) -> usize {
    network.pause(&1);
    for number in 0..1_000_u32 {
        network.inject(&1, &number.to_le_bytes());
    }
    network.resume(&1);
    let pinger = network.machine(&1).expect("machine exists");
    let kept: Vec<Vec<u8>> = pinger
        .datagrams()
        .map(|(_, bytes)| bytes.to_vec())
        .collect();
    let oldest: Vec<Vec<u8>> = (0..kept.len() as u32)
        .map(|number| number.to_le_bytes().to_vec())
        .collect();
    assert_eq!(kept, oldest);
    assert_eq!(
        network.stats().datagrams_overflowed,
        1_000 - kept.len() as u64
    );
    kept.len()
}

#[test]
#[should_panic(expected = "no machine at 9")]
fn missing_machine_cannot_be_paused() {
    pair().pause(&9);
}
