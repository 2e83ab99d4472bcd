//! Identities whose generation is a counter that resets to 0 on restart.

use crate::support;

use foca_core::{Config, Event, Identity, Instant, Member, Message, Status};
use foca_sim_network::cluster::views_complete;
use support::wire::{packet, receive};
use support::{
    addr, announce, drain_events, form_cluster, id, id_gen, member, node, node_with_members,
    seconds,
};

/// Rule: OWN-2
#[test]
fn restarted_counter_rejoins() {
    for remembered in [16, 1_000, u16::MAX - 1] {
        let mut network = form_cluster(4, &Config::lan(), 1, id);
        let renewed = network.with(&addr(3), |node, now| {
            node.set_identity(now, id_gen(3, remembered))
        });
        assert_eq!(renewed, Some(Ok(())));
        network.run_for(seconds(5));
        network.remove(&addr(3));
        network.insert(addr(3), node(id(3), Config::lan(), 99));
        announce(&mut network, 3, 0);
        network.run_for(seconds(10));

        let restarted = network.machine(&addr(3)).expect("node exists");
        assert_eq!(restarted.status(), Status::Joined, "{remembered}");
        assert_eq!(restarted.identity(), &id_gen(3, remembered + 1));
        assert!(views_complete(&network), "{remembered}");
    }
}

/// The node renews at most once per datagram, because each record could otherwise cost
/// `RENEWALS_MAX` calls to `renew`.
/// Rule: OWN-3
#[test]
fn one_renewal_per_datagram() {
    let now = Instant::ZERO;
    let mut node = node_with_members(Config::lan(), [member(1, 0, foca_core::State::Alive)]);
    drain_events(&mut node);
    let records = [100, 200, 300].map(|generation| Member::alive(id_gen(0, generation)));
    for generation in [101, 201] {
        let gossip = packet(id(1), *node.identity(), Message::Gossip).members(records);
        assert_eq!(receive(&mut node, now, &gossip), Ok(()));
        assert_eq!(
            drain_events(&mut node),
            [Event::Renewed(id_gen(0, generation))]
        );
    }
    assert_eq!(node.stats().outranks_deferred, 3);

    // The limit does not apply to records merged by the application.
    node.merge(now, [400, 500].map(|n| Member::alive(id_gen(0, n))));
    assert_eq!(node.identity().generation(), 501);
}
