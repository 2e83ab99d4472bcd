//! Long-tailed latency jitter.

use std::time::Duration;

use foca_sim_network::{Link, Network};

use crate::pinger::{Pinger, fixed_latency, ms, number, send};

const SENT: u32 = 10_000;

/// Returns the latency of each datagram sent over `link`.
fn measure_latencies(link: Link) -> Vec<Duration> {
    let mut network = Network::new(2).with_link(link);
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    for sent in 0..SENT {
        send(
            &mut network,
            1,
            2,
            &[&b"."[..], &sent.to_le_bytes()].concat(),
        );
    }
    network.run_for(Duration::from_secs(3_600));
    let pinger = network.machine(&2).expect("machine exists");
    let mut latencies = vec![Duration::ZERO; SENT as usize];
    for (at, bytes) in pinger.datagrams() {
        latencies[number(bytes) as usize] = at.duration_since(foca_core::Instant::ZERO);
    }
    latencies
}

#[test]
fn jitter_adds_an_exponential_tail() {
    let latencies = measure_latencies(Link {
        jitter_mean: ms(20),
        ..fixed_latency(ms(10))
    });
    assert!(latencies.iter().all(|time| *time >= ms(10)));
    // A fraction of e^-1 exceeds the mean, and e^-3 exceeds three times the mean. Allow five
    // standard deviations: 5 * sqrt(10000 * p * (1 - p)).
    let beyond = |limit| latencies.iter().filter(|time| **time > limit).count();
    assert!(beyond(ms(30)).abs_diff(3_679) < 241, "{}", beyond(ms(30)));
    assert!(beyond(ms(70)).abs_diff(498) < 109, "{}", beyond(ms(70)));
}

#[test]
fn jitter_keeps_the_drawn_latencies() {
    let plain = measure_latencies(Link::default());
    let jittery = measure_latencies(Link {
        jitter_mean: ms(20),
        ..Link::default()
    });
    assert!(plain.iter().zip(&jittery).all(|(a, b)| a <= b));
    assert_ne!(plain, jittery);
}
