//! A seed that leaves and restarts, which only the application remembers.

use crate::support;

use foca_core::Config;
use foca_sim_network::cluster::views_complete;
use support::{addr, announce, form_cluster, id, id_gen, node, seconds, state};

#[test]
fn seed_returns_only_if_members_announce_while_it_is_inactive() {
    for seed in 0..5 {
        let mut network = form_cluster(5, &Config::lan(), seed, id);
        network.with(&addr(0), |node, now| node.leave(now));
        network.run_for(seconds(30));
        network.remove(&addr(0));
        network.insert(addr(0), node(id_gen(0, 1), Config::lan(), seed));
        network.run_for(seconds(600));
        assert_eq!(state(&network, 0, 1), None, "seed {seed}");

        for n in 1..5 {
            if !state(&network, n, 0).is_some_and(|state| state.is_active()) {
                announce(&mut network, n, 0);
            }
        }
        network.run_for(seconds(1));
        assert!(views_complete(&network), "seed {seed}");
    }
}
