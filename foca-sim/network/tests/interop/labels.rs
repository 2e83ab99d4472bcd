//! The four steps of a migration, with a `HashMap` in the identity.

use std::net::SocketAddr;

use foca_codec::PostcardCodec;
use foca_core::MigrationStep::{AcceptBoth, Complete, NativeRules, SendNative};
use foca_core::{Config, Identity};
use foca_core_support::labels::{Labels, labels, seed_labels};
use foca_sim_network::Network;
use serde::{Deserialize, Serialize};

use crate::support::cluster::{Cluster, Configs};
use crate::support::identity::{Id, addr, id};
use crate::support::ours::ours;
use crate::support::peer::{MemberEvent, Peer};
use crate::support::published_2::Published;
use crate::support::seconds;

const MEMBERS: u8 = 5;

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
struct Labelled(Id, Labels);

impl Identity for Labelled {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.0.addr
    }

    fn generation(&self) -> u64 {
        self.0.generation()
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        Self(Id::placeholder(addr), labels(0))
    }
}

impl foca::Identity for Labelled {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Self> {
        None
    }

    fn addr(&self) -> SocketAddr {
        self.0.addr
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.generation() > adversary.generation()
    }
}

fn start(network: &mut Cluster<Labelled>, n: u8, peer: impl Peer<Labelled> + 'static) {
    network.remove(&addr(n));
    network.insert(addr(n), Box::new(peer));
    let seed = addr(u8::from(n == 0));
    network.with(&addr(n), |peer, now| peer.announce(now, seed));
}

fn run_checked(network: &mut Cluster<Labelled>) {
    network.run_for(seconds(60));
    for n in 0..MEMBERS {
        network.with(&addr(n), |peer, now| {
            assert_eq!(peer.active().len(), usize::from(MEMBERS) - 1, "at {now}");
            assert_eq!(peer.errors(), [""; 0], "at {now}");
            let events = peer.take_events();
            assert!(!events.iter().any(|it| matches!(it, MemberEvent::Down(_))));
        });
    }
}

#[test]
fn migration_downs_no_member() {
    for seed in 0..3 {
        seed_labels(seed);
        let mut network = Network::new(seed);
        for n in 0..MEMBERS {
            let identity = Labelled(id(n), labels(8));
            let config = Configs::steady().published;
            let peer = Published::new(identity, config, foca::PostcardCodec, n.into());
            start(&mut network, n, peer);
        }
        run_checked(&mut network);

        for step in [AcceptBoth, SendNative, NativeRules, Complete] {
            for n in 0..MEMBERS {
                let config = Config::lan().migration_step(step);
                if step == AcceptBoth {
                    let identity = Labelled(id(n).next().expect("a generation"), labels(8));
                    let peer = ours(identity, config, PostcardCodec, n.into());
                    start(&mut network, n, peer);
                } else {
                    network.with(&addr(n), |peer, now| peer.set_config(now, &config));
                }
                run_checked(&mut network);
            }
        }
    }
}
