//! The time to live of a datagram and the routers on its way.

use foca_sim_network::{Access, Link, Network};

use crate::pinger::{Toy, exactly, ms, seen, send};

/// Whether a datagram with this time to live passes this many routers.
fn arrives(ttl: u8, hops: u8) -> bool {
    let mut network = Network::new(1).with_link(Link {
        hops,
        ..exactly(ms(1))
    });
    network.insert(1, Toy::passive(1));
    network.insert(2, Toy::passive(2));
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
    // With one it stays in its own network, as multicast does by default.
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
            ..exactly(ms(1))
        });
        network.insert(1, Toy::passive(1));
        network.insert(2, Toy::passive(2));
        send(&mut network, 1, 2, b"far away");
        network.run_for(ms(10));
        assert_eq!(seen(&network, 2).len(), arrives);
    }
}
