//! Bursty packet loss.

use std::time::Duration;

use foca_sim_network::{Bursts, Link, Network};

use crate::pinger::{Pinger, fixed_latency, ms, number, send};

/// Bursts that last 100 ms on average and cover a tenth of the time.
const BURSTS: Bursts = Bursts {
    good_mean: Duration::from_millis(900),
    bad_mean: Duration::from_millis(100),
    loss_per_million: 1_000_000,
};

const SENT: usize = 200_000;

/// Sends one datagram per millisecond from 1 to 2, optionally also to 3, and returns which
/// reached 2.
fn arrived(bursts: Bursts, also_to_3: bool) -> Vec<bool> {
    let mut network = Network::new(4).with_link(Link {
        bursts: Some(bursts),
        ..fixed_latency(ms(1))
    });
    for addr in [1, 2, 3] {
        network.insert(addr, Pinger::passive(addr));
    }
    for sent in 0..SENT as u32 {
        let bytes = [&b"."[..], &sent.to_le_bytes()].concat();
        if also_to_3 {
            send(&mut network, 1, 3, &bytes);
        }
        send(&mut network, 1, 2, &bytes);
        network.run_for(ms(1));
    }
    network.run_for(ms(1));
    let mut arrived = vec![false; SENT];
    for (_, bytes) in network.machine(&2).expect("machine exists").datagrams() {
        arrived[number(bytes) as usize] = true;
    }
    arrived
}

#[test]
fn bursts_lose_at_their_rate() {
    let arrived = arrived(BURSTS, false);
    let lost = arrived.iter().filter(|arrived| !**arrived).count();
    // Expect about 200 bursts in 200 s, totalling 20 s. Their lengths are exponential, so the
    // standard deviation is about sqrt(200 * 2) * 0.9 * 0.1 s = 1.8 s. Allow five.
    assert!(lost.abs_diff(20_000) < 9_000, "{lost}");
    let bursts = arrived.windows(2).filter(|two| two[0] && !two[1]).count();
    let length = lost as f64 / bursts as f64;
    // For about 200 exponential lengths with a mean of 100 ms, five standard errors are 36 ms.
    assert!((64.0..136.0).contains(&length), "{length}");
}

#[test]
fn burst_loses_its_share() {
    let half = Bursts {
        good_mean: Duration::ZERO,
        loss_per_million: 500_000,
        ..BURSTS
    };
    let arrived = arrived(half, false);
    let lost = arrived.iter().filter(|arrived| !**arrived).count();
    // Five standard deviations: 5 * sqrt(200000 * 0.5 * 0.5).
    assert!(lost.abs_diff(SENT / 2) < 1_118, "{lost}");
}

#[test]
fn bursts_are_independent_per_direction() {
    assert_eq!(arrived(BURSTS, false), arrived(BURSTS, true));
}

#[test]
fn bursts_continue_without_traffic() {
    let mut network = Network::new(4).with_link(Link {
        bursts: Some(BURSTS),
        ..fixed_latency(ms(1))
    });
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    for _ in 0..2_000 {
        send(&mut network, 1, 2, b"still there?");
        network.run_for(Duration::from_secs(1_000));
    }
    // Five standard deviations: 5 * sqrt(2000 * 0.1 * 0.9).
    let lost = network.stats().datagrams_lost;
    assert!(lost.abs_diff(200) < 67, "{lost}");
}
