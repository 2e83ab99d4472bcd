//! Links between locations.

use foca_core::Instant;
use foca_sim_network::Network;

use crate::pinger::{Pinger, fixed_latency, ms, seen, send};

/// Measures the latency from `from` to `to` in milliseconds.
fn latency_ms(network: &mut Network<Pinger>, from: u8, to: u8) -> u128 {
    let sent = network.now();
    let before = seen(network, to).len();
    send(network, from, to, b"how far?");
    network.run_for(ms(1_000));
    let (at, _): (Instant, _) = seen(network, to)[before];
    at.duration_since(sent).as_millis()
}

#[test]
fn places_have_links_per_direction() {
    let mut network = Network::new(1).with_link(fixed_latency(ms(1)));
    for (addr, place) in [(1, 0), (2, 7), (3, 7), (4, 9)] {
        network.set_place(&addr, place);
        network.insert(addr, Pinger::passive(addr));
    }
    network.set_link_between(0, 7, fixed_latency(ms(70)));
    network.set_link_between(7, 0, fixed_latency(ms(80)));
    network.set_link_between(7, 7, fixed_latency(ms(2)));

    assert_eq!(latency_ms(&mut network, 1, 2), 70);
    assert_eq!(latency_ms(&mut network, 2, 1), 80);
    assert_eq!(latency_ms(&mut network, 2, 3), 2);
    assert_eq!(latency_ms(&mut network, 1, 4), 1);
    assert_eq!(latency_ms(&mut network, 4, 2), 1);

    network.set_link_between(0, 7, fixed_latency(ms(60)));
    network.set_link(fixed_latency(ms(5)));
    assert_eq!(latency_ms(&mut network, 1, 2), 60);
    assert_eq!(latency_ms(&mut network, 1, 4), 5);
}

#[test]
fn place_stays_with_the_address() {
    let mut network = Network::new(1).with_link(fixed_latency(ms(1)));
    network.insert(1, Pinger::passive(1));
    network.insert(2, Pinger::passive(2));
    network.set_link_between(0, 0, fixed_latency(ms(3)));
    assert_eq!(latency_ms(&mut network, 1, 2), 3);
    network.set_place(&2, 5);
    network.remove(&2);
    network.insert(2, Pinger::passive(2));
    assert_eq!(latency_ms(&mut network, 1, 2), 1);
}

#[test]
#[should_panic(expected = "latency range is empty")]
fn empty_latency_range_between_places_panics() {
    let mut link = fixed_latency(ms(1));
    link.latency = ms(2)..=ms(1);
    Network::<Pinger>::new(1).set_link_between(0, 1, link);
}
