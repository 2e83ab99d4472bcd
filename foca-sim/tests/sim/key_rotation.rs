//! Key rotation and encryption rollout in a running cluster.
#![cfg(feature = "runtime")]

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::{Broadcasts, Event, Reject, Verdict};
use foca_runtime::crypto::Plaintext;
use foca_runtime::protocol::Node;
use foca_runtime::{Config, NodeConfig, NodeId, PostcardCodec};
use foca_sim::{Link, Network};

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const MEMBERS: u16 = 100;
const OLD: &str = "aa00000000000000000000000000000000000000000000000000000000000001";
const NEW: &str = "bb00000000000000000000000000000000000000000000000000000000000002";

/// Numbered broadcasts that every member should receive.
#[derive(Default)]
struct Items(BTreeSet<u32>);

impl Broadcasts<NodeId> for Items {
    type Key = u32;

    fn receive(&mut self, item: &[u8], _: Option<&NodeId>) -> Verdict<u32> {
        let Ok(number) = item.try_into().map(u32::from_be_bytes) else {
            return Verdict::Malformed;
        };
        if self.0.insert(number) {
            Verdict::Spread(number)
        } else {
            Verdict::Known
        }
    }
}

type Member = Node<NodeId, PostcardCodec, Items>;

fn addr(n: u16) -> SocketAddr {
    let [high, low] = n.to_be_bytes();
    SocketAddr::from(([10, 0, high, low], 7_000))
}

fn configured(n: u16, generation: u64) -> NodeConfig<NodeId, PostcardCodec, Items> {
    NodeConfig::new(NodeId::new(addr(n), generation), PostcardCodec)
        .config(Config::lan())
        .random_seed(u64::from(n) * 100 + generation)
        .seeds([addr(0), addr(1), addr(2)])
        .broadcasts(Items::default())
}

/// A cluster with 2 % packet loss and one new broadcast per second.
struct Cluster {
    network: Network<Member>,
    items: u32,
}

impl Cluster {
    fn formed(configure: impl Fn(u16) -> NodeConfig<NodeId, PostcardCodec, Items>) -> Self {
        let mut network = Network::new(1).with_link(Link {
            loss_per_million: 20_000,
            ..Link::default()
        });
        for n in 0..MEMBERS {
            let node = Node::new(configure(n), network.now()).expect("valid");
            network.insert(addr(n), node);
        }
        network.run_for(seconds(20));
        let mut cluster = Self { network, items: 0 };
        cluster.drain_events();
        cluster
    }

    fn run_for(&mut self, duration: u64) {
        for _ in 0..duration {
            let sender = addr((self.items * 7 % u32::from(MEMBERS)) as u16);
            let item = self.items.to_be_bytes();
            self.items += 1;
            self.network
                .with(&sender, |node, now| node.broadcast(now, &item))
                .expect("a member")
                .expect("an item");
            self.network.run_for(seconds(1));
        }
    }

    /// Drains the pending events of all members.
    fn drain_events(&mut self) -> Vec<Event<NodeId>> {
        let mut events = Vec::new();
        for n in 0..MEMBERS {
            self.network.with(&addr(n), |node, _| {
                events.extend(std::iter::from_fn(|| node.poll_event()));
            });
        }
        events
    }

    /// Counts the datagrams rejected by all members, by reason.
    fn rejects(&self) -> BTreeMap<Reject, u64> {
        let mut rejects = BTreeMap::new();
        for (_, node) in self.network.machines() {
            for reject in Reject::all() {
                *rejects.entry(*reject).or_default() += node.stats().datagrams_rejected.of(*reject);
            }
        }
        rejects.retain(|_, datagrams| *datagrams > 0);
        rejects
    }
}

fn suspected(events: &[Event<NodeId>]) -> Vec<&Event<NodeId>> {
    let failures = events
        .iter()
        .filter(|event| matches!(event, Event::MemberSuspect(_) | Event::MemberDown(_)));
    failures.collect()
}

#[test]
fn key_is_rotated_under_load() {
    let mut cluster = Cluster::formed(|n| configured(n, 1).secret(OLD));
    let both = format!("{OLD}\n{NEW}");
    let new_first = format!("{NEW}\n{OLD}");
    for secrets in [&both, &new_first, NEW] {
        for n in 0..MEMBERS {
            // Visit the members in a shuffled order.
            let member = addr(n * 37 % MEMBERS);
            let changed = cluster
                .network
                .with(&member, |node, now| node.set_secret(now, secrets));
            assert_eq!(changed, Some(Ok(())));
            if n % 10 == 0 {
                cluster.run_for(1);
            }
        }
        cluster.run_for(20);
    }
    assert_eq!(
        suspected(&cluster.drain_events()),
        Vec::<&Event<NodeId>>::new()
    );
    assert_eq!(cluster.rejects(), BTreeMap::new());
    cluster.network.run_for(seconds(20));
    let sent: BTreeSet<u32> = (0..cluster.items).collect();
    let now = cluster.network.now();
    let mut missing = 0;
    for n in 0..MEMBERS {
        let (items, keys) = cluster
            .network
            .with(&addr(n), |node, _| {
                (node.broadcasts_mut().0.clone(), node.keys(now))
            })
            .expect("a member");
        missing += sent.difference(&items).count();
        assert_eq!(keys.len(), 1);
    }
    // The network can lose all datagrams with an item for one member.
    assert!(missing <= 9, "{missing} of 9,000");
}

#[test]
fn encryption_is_rolled_out_under_load() {
    let mut cluster = Cluster::formed(|n| configured(n, 1));
    let steps = [Plaintext::Send, Plaintext::Accept, Plaintext::Refuse];
    for (step, plaintext) in steps.into_iter().enumerate() {
        for n in 0..MEMBERS {
            let member = addr(n * 37 % MEMBERS);
            let restarted = configured(n * 37 % MEMBERS, step as u64 + 2)
                .secret(OLD)
                .plaintext(plaintext);
            cluster.network.remove(&member);
            let now = cluster.network.now();
            let node = Node::new(restarted, now).expect("valid");
            cluster.network.insert(member, node);
            if n % 5 == 0 {
                cluster.run_for(1);
            }
        }
        cluster.run_for(20);
        let events = cluster.drain_events();
        assert_eq!(suspected(&events), Vec::<&Event<NodeId>>::new());
        let mut members = cluster.network.machines();
        assert!(members.all(|(_, node)| node.members().len() == usize::from(MEMBERS) - 1));
        drop(members);
        let mut rejects = cluster.rejects();
        // Datagrams addressed to a previous generation are expected after a restart.
        rejects.remove(&Reject::NotForMe);
        assert_eq!(rejects, BTreeMap::new(), "{plaintext:?}");
    }
    for (_, node) in cluster.network.machines() {
        assert!(node.keys(cluster.network.now())[0].accepted > 0);
    }
}
