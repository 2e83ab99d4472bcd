//! Bandwidth limits and send queue overflow.

use std::num::NonZeroU32;

use foca_core::Instant;
use foca_sim_network::{Access, Network};

use crate::pinger::{Pinger, at_ms, fixed_latency, ms, send};

/// Creates machines 1 and 2 with 1 ms of latency, and limits 1 to 1,000 bytes per second.
fn pair(queue_bytes_max: usize) -> Network<Pinger> {
    let mut network = Network::new(1).with_link(fixed_latency(ms(1)));
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    network.set_access(
        &1,
        Access {
            bytes_per_second_out: NonZeroU32::new(1_000),
            queue_bytes_max,
            ..Access::default()
        },
    );
    network
}

fn arrivals(network: &Network<Pinger>, addr: u8) -> Vec<Instant> {
    let pinger = network.machine(&addr).expect("machine exists");
    pinger.datagrams().map(|(at, _)| at).collect()
}

#[test]
fn bandwidth_delays_queued_datagrams() {
    let mut network = pair(1_000);
    for _ in 0..3 {
        send(&mut network, 1, 2, &[0; 100]);
    }
    network.run_until(at_ms(450));
    send(&mut network, 1, 2, &[0; 10]);
    network.run_until(at_ms(1_000));
    // Each 100-byte datagram takes 100 ms. The last takes 10 ms and finds the queue empty.
    let expected = [101, 201, 301, 461].map(at_ms);
    assert_eq!(arrivals(&network, 2), expected);
}

#[test]
fn bandwidth_limit_delays_no_other_machine() {
    let mut network = pair(1_000);
    network.insert(3, Pinger::passive(3));
    send(&mut network, 1, 2, &[0; 500]);
    send(&mut network, 3, 2, &[0; 500]);
    send(&mut network, 2, 1, &[0; 500]);
    network.run_until(at_ms(1));
    assert_eq!(arrivals(&network, 2), [at_ms(1)]);
    assert_eq!(arrivals(&network, 1), [at_ms(1)]);
}

#[test]
fn full_send_queue_drops_and_counts() {
    let mut network = pair(250);
    for _ in 0..5 {
        send(&mut network, 1, 2, &[0; 100]);
    }
    assert_eq!(network.stats().datagrams_congested, 3);
    // After 60 ms the queue holds 140 bytes and has room for one more.
    network.run_until(at_ms(60));
    send(&mut network, 1, 2, &[0; 100]);
    send(&mut network, 1, 2, &[0; 100]);
    network.run_until(at_ms(1_000));
    assert_eq!(arrivals(&network, 2), [101, 201, 301].map(at_ms));
    assert_eq!(network.stats().datagrams_congested, 4);
}

#[test]
fn empty_send_queue_takes_any_datagram() {
    let mut network = pair(0);
    send(&mut network, 1, 2, &[0; 100]);
    send(&mut network, 1, 2, &[0; 1]);
    network.run_until(at_ms(1_000));
    assert_eq!(arrivals(&network, 2), [at_ms(101)]);
}

#[test]
fn blocked_datagrams_still_use_the_send_queue() {
    let mut network = pair(1_000);
    network.insert(3, Pinger::passive(3));
    network.cut(&[1], &[3]);
    send(&mut network, 1, 3, &[0; 100]);
    send(&mut network, 1, 2, &[0; 100]);
    network.run_until(at_ms(1_000));
    assert_eq!(arrivals(&network, 2), [at_ms(201)]);
}
