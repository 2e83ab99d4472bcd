//! A flooded driver yields to other tasks and still handles its deadlines.

use std::time::Duration;

use foca_runtime::limits::{POLL_TIME_MAX, RECEIVES_PER_ROUND_MAX};

use crate::support::sim::Net;

#[test]
fn flood_is_read_in_batches() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    let probes_before = first.handle.stats().probes_started;
    let receives_before = net.socket(0, |socket| socket.receives);

    net.socket(0, |socket| socket.flood = Some(b"junk".to_vec()));
    first.poll();
    assert!(first.is_woken(), "driver must wake itself");
    let receives = net.socket(0, |socket| socket.receives) - receives_before;
    assert_eq!(receives, RECEIVES_PER_ROUND_MAX as u64);
    assert_eq!(first.handle.driver_stats().yields, 1);

    for _ in 0..30 {
        net.advance(net.now() + Duration::from_millis(100));
        first.poll();
        second.run();
    }
    assert!(first.handle.stats().probes_started > probes_before);
    assert!(first.handle.stats().datagrams_rejected.total() >= receives);
}

#[test]
fn slow_flood_does_not_block_other_tasks() {
    let net = Net::new();
    let mut first = net.member(0);
    let mut second = net.member(1);
    net.run(&mut [&mut first, &mut second], Duration::from_secs(4));
    let probes_before = first.handle.stats().probes_started;

    let takes = Duration::from_micros(100);
    net.reading_takes(takes);
    net.socket(0, |socket| socket.flood = Some(b"junk".to_vec()));
    let start = net.now();
    while net.now() < start + Duration::from_secs(3) {
        let before = net.now();
        first.poll();
        assert!(first.is_woken(), "driver must wake itself");
        assert!(net.now().duration_since(before) <= POLL_TIME_MAX + takes);
        net.advance(net.now());
        second.run();
    }
    // Deadlines are handled although the socket is never empty.
    assert!(first.handle.stats().probes_started > probes_before);
}

#[test]
fn idle_driver_waits() {
    let net = Net::new();
    let mut first = net.member(0);
    first.run();
    let receives = net.socket(0, |socket| socket.receives);
    first.poll();
    assert!(!first.is_woken());
    assert_eq!(net.socket(0, |socket| socket.receives), receives + 1);
    assert!(net.next_moment().is_some_and(|moment| moment > net.now()));
}
