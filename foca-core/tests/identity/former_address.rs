//! Periodic announces, which must never target the node's current or former address.

use crate::support;

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;

use foca_core::{Config, Event, Member, Message, State};
use foca_sim_network::cluster::views_complete;
use support::wire::Packet;
use support::{
    Cluster, Id, addr, events, form_cluster, id, id_gen, member, on_both_wires, seconds,
};

/// Starts capturing the source and destination of every `Announce`.
fn announces(network: &mut Cluster, config: &Config) -> Rc<RefCell<Vec<(SocketAddr, SocketAddr)>>> {
    let seen = Rc::new(RefCell::new(Vec::new()));
    let wire = config.wire;
    let log = seen.clone();
    network.tap(move |_, from, to, datagram| {
        let packet = Packet::<Id>::read(wire, datagram);
        if matches!(packet.header.message, Message::Announce { .. }) {
            log.borrow_mut().push((*from, *to));
        }
    });
    seen
}

/// A node does not announce to itself after any kind of renewal.
/// Rule: OWN-4
#[test]
fn renewed_node_avoids_itself() {
    let announcing = Config::lan().with(|settings| settings.reconciliation = None);
    for config in on_both_wires(&announcing.expect("valid config")) {
        let mut network = form_cluster(5, &config, 1, id);
        let announces = announces(&mut network, &config);
        // Nodes 1 to 3 renew after a `Down`, through `set_identity`, and to supersede a later
        // generation.
        network.with(&addr(1), |node, now| {
            let suspicion = Member {
                state: State::Down,
                ..Member::alive(id(1))
            };
            node.merge(now, [suspicion]);
        });
        let changed = network.with(&addr(2), |node, now| node.set_identity(now, id_gen(2, 5)));
        assert_eq!(changed, Some(Ok(())));
        network.with(&addr(3), |node, now| {
            node.merge(now, [Member::alive(id_gen(3, 4))]);
        });
        assert!(events(&mut network, 3).contains(&Event::Renewed(id_gen(3, 5))));
        // Updates about their earlier generations are still circulating.
        for n in 1..4 {
            network.with(&addr(n), |node, now| {
                node.merge(now, [Member::alive(id(n)), member(n, 3, State::Down)]);
            });
        }
        network.run_for(seconds(1_200));
        assert!(views_complete(&network));
        assert!(announces.borrow().len() > 100);
        assert!(announces.borrow().iter().all(|(from, to)| from != to));
        for (own, node) in network.machines() {
            assert_eq!(node.member(own), None, "node lists itself as a member");
        }
    }
}

/// A node that has moved does not announce to its previous address.
/// Rule: OWN-4
#[test]
fn moved_node_avoids_old_address() {
    for config in on_both_wires(&Config::lan()) {
        let mut network = form_cluster(5, &config, 1, id);
        let announces = announces(&mut network, &config);
        let now = network.now();
        let mut node = network.remove(&addr(3)).expect("node exists");
        assert_eq!(node.set_identity(now, id(103)), Ok(()));
        network.insert(addr(103), node);
        network.run_for(seconds(1_200));
        assert!(views_complete(&network), "{:?}", config.wire);
        let announces = announces.borrow();
        let own: Vec<_> = announces
            .iter()
            .filter(|(from, _)| *from == addr(103))
            .collect();
        assert!(!own.is_empty());
        assert!(own.iter().all(|(_, to)| *to != addr(3)));
    }
}

/// A node that moved while isolated does not announce to its previous address.
/// Rule: OWN-4
#[test]
fn isolated_node_avoids_old_address() {
    for config in on_both_wires(&Config::lan()) {
        let mut network = form_cluster(2, &config, 1, id);
        network.remove(&addr(1));
        network.run_for(seconds(60));
        let announces = announces(&mut network, &config);
        let now = network.now();
        let mut node = network.remove(&addr(0)).expect("node exists");
        assert_eq!(node.set_identity(now, id(100)), Ok(()));
        network.insert(addr(100), node);
        network.run_for(seconds(1_200));
        assert!(announces.borrow().len() >= 40);
        assert!(announces.borrow().iter().all(|(_, to)| *to == addr(1)));
    }
}
