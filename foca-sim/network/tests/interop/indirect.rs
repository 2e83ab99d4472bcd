//! Indirect probes relayed by either implementation.

use std::net::SocketAddr;

use foca_core::State;

use crate::support::cluster::{
    Configs, all_list_as, assert_no_errors, converged, describe, take_events,
};
use crate::support::identity::addr;
use crate::support::peer::Implementation;
use crate::support::{millis, seconds};

#[test]
fn indirect_probe_through_either_implementation() {
    for relay in [Implementation::Ours, Implementation::Published] {
        for seed in 0..5 {
            let implementations = [Implementation::Ours, Implementation::Published, relay];
            let mut network = Configs::lan().formed(&implementations, seed);
            let apart = |from: &SocketAddr, to: &SocketAddr| *from != addr(2) && *to != addr(2);
            network.partition(apart);
            // About thirty probes in each direction, none of which gets a direct ack.
            for _ in 0..600 {
                network.run_for(millis(100));
                for n in 0..3 {
                    let alive = all_list_as(&network, addr(n), State::Alive);
                    assert!(alive, "{n}, relay {relay:?}: {}", describe(&network));
                }
            }
            assert!(network.stats().datagrams_blocked > 50);
            network.heal();
            network.run_for(seconds(10));
            assert!(converged(&network), "{}", describe(&network));
            assert_eq!(
                take_events(&mut network),
                [],
                "relay {relay:?}, seed {seed}"
            );
            assert_no_errors(&network);
        }
    }
}
