//! Packet loss on a machine's access link.

use foca_sim_network::{Access, Link, Network};

use crate::pinger::{Pinger, fixed_latency, ms, seen, send};

const SENT: usize = 10_000;

/// Applies `access` to machine 2 and counts the deliveries for 1→2, 2→1, 1→3 and 3→1.
fn arrive(access: Access) -> [usize; 4] {
    let mut network = Network::new(1).with_link(fixed_latency(ms(1)));
    for addr in [1, 2, 3] {
        network.insert(addr, Pinger::passive(addr));
    }
    network.set_access(&2, access);
    [(1, 2), (2, 1), (1, 3), (3, 1)].map(|(from, to)| {
        let before = seen(&network, to).len();
        for _ in 0..SENT {
            send(&mut network, from, to, b"counted");
        }
        network.run_for(ms(10));
        seen(&network, to).len() - before
    })
}

#[test]
fn access_loss_has_a_direction() {
    let [inbound, outbound, to_other, from_other] = arrive(Access {
        loss_in_per_million: 800_000,
        loss_out_per_million: 100_000,
        ..Access::default()
    });
    // Five standard deviations: 5 * sqrt(10000 * 0.8 * 0.2), 5 * sqrt(10000 * 0.1 * 0.9).
    assert!(inbound.abs_diff(2_000) < 200, "{inbound}");
    assert!(outbound.abs_diff(9_000) < 150, "{outbound}");
    assert_eq!((to_other, from_other), (SENT, SENT));
}

#[test]
fn default_access_changes_nothing() {
    assert_eq!(arrive(Access::default()), [SENT; 4]);
}

#[test]
fn access_and_link_losses_multiply() {
    let half = Access {
        loss_in_per_million: 500_000,
        loss_out_per_million: 500_000,
        ..Access::default()
    };
    let mut network = Network::new(1).with_link(Link {
        loss_per_million: 500_000,
        ..fixed_latency(ms(1))
    });
    for addr in [1, 2] {
        network.set_access(&addr, half.clone());
        network.insert(addr, Pinger::passive(addr));
    }
    for _ in 0..SENT {
        send(&mut network, 1, 2, b"counted");
    }
    network.run_for(ms(10));
    // Expect one eighth, within five standard deviations: 5 * sqrt(10000 * 1/8 * 7/8).
    let arrived = seen(&network, 2).len();
    assert!(arrived.abs_diff(1_250) < 165, "{arrived}");
    assert_eq!(network.stats().datagrams_lost, (SENT - arrived) as u64);
}

#[test]
fn access_outlives_its_machine() {
    let mut network = Network::new(1).with_link(fixed_latency(ms(1)));
    network.set_access(
        &2,
        Access {
            loss_in_per_million: 1_000_000,
            ..Access::default()
        },
    );
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    network.remove(&2);
    network.insert(2, Pinger::passive(2));
    send(&mut network, 1, 2, b"lost");
    network.run_for(ms(10));
    assert_eq!(seen(&network, 2), []);
}
