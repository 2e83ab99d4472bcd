//! TTL expiry on links with routers.

use foca_sim_network::{Access, Link, Network};

use crate::pinger::{Pinger, fixed_latency, ms, seen, send};

/// Returns whether a datagram with the given TTL is delivered across `hops` routers.
fn arrives(ttl: u8, hops: u8) -> bool {
    let mut network = Network::new(1).with_link(Link {
        hops,
        ..fixed_latency(ms(1))
    });
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    network.set_access(
        &1,
        Access {
            ttl,
            ..Access::default()
        },
    );
    send(&mut network, 1, 2, b"far away");
    network.run_for(ms(10));
    let expired = network.stats().datagrams_expired;
    let arrived = seen(&network, 2).len() as u64;
    assert_eq!(expired + arrived, 1);
    arrived == 1
}

#[test]
fn ttl_must_exceed_the_hops() {
    // A TTL of 1 stays within the local network, as multicast does by default.
    assert!(arrives(1, 0));
    assert!(!arrives(1, 1));
    assert!(arrives(3, 2));
    assert!(!arrives(3, 3));
    assert!(!arrives(0, 0));
}

#[test]
fn default_ttl_passes_63_hops() {
    for (hops, arrives) in [(63, 1), (64, 0)] {
        let mut network = Network::new(1).with_link(Link {
            hops,
            ..fixed_latency(ms(1))
        });
        network.insert(1, Pinger::passive(1));
        network.insert(2, Pinger::passive(2));
        send(&mut network, 1, 2, b"far away");
        network.run_for(ms(10));
        assert_eq!(seen(&network, 2).len(), arrives);
    }
}
