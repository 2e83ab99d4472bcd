//! Applications that key members by machine in the published crate, and so by socket address here.

use std::net::SocketAddr;

use foca_codec::{CheckedEnvelope, ClusterTag, PostcardCodec};
use foca_core::MigrationStep::{self, AcceptBoth, Complete, SendNative};
use foca_core::{Codec as _, Config, Header, Instant, MAGIC, State};
use foca_sim_network::{Machine, Network};
use serde::{Deserialize, Serialize};

use crate::support::identity::addr;
use crate::support::ours::ours;
use crate::support::peer::{MemberEvent, Peer};
use crate::support::published_2::{Published, lan};
use crate::support::seconds;

#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
struct Id {
    /// `None` in a seed, of which only the address is known.
    machine: Option<u8>,
    addr: SocketAddr,
    generation: u64,
}

impl foca_core::Identity for Id {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.addr
    }

    fn generation(&self) -> u64 {
        self.generation
    }

    fn renew(&self) -> Option<Self> {
        let generation = self.generation + 1;
        Some(Self {
            generation,
            ..*self
        })
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        Self {
            machine: None,
            addr: *addr,
            generation: 0,
        }
    }
}

/// The key of a member in the published crate: its machine, if that is known.
struct Key(Id);

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        match self.0.machine.zip(other.0.machine) {
            Some((one, another)) => one == another,
            None => self.0.addr == other.0.addr,
        }
    }
}

impl foca::Identity for Id {
    type Addr = Key;

    fn addr(&self) -> Key {
        Key(*self)
    }

    fn renew(&self) -> Option<Self> {
        foca_core::Identity::renew(self)
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.generation > adversary.generation
    }
}

fn is_for_another_machine(me: &Id, mut datagram: &[u8]) -> bool {
    if datagram.starts_with(&MAGIC) {
        return false; // The new format carries the cluster name.
    }
    let header: Option<Header<Id>> = PostcardCodec.decode_header(&mut datagram);
    // An announcement to a seed names no machine.
    let machine = header.and_then(|header| header.dst.machine);
    machine.is_some() && machine != me.machine
}

#[derive(Clone, Copy, Debug)]
enum Program {
    Published,
    Ported(MigrationStep),
    Filtered(MigrationStep),
}

struct Node {
    peer: Box<dyn Peer<Id>>,
    program: Program,
}

impl Machine for Node {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        let has_filter = matches!(self.program, Program::Filtered(_));
        if !(has_filter && is_for_another_machine(&self.peer.identity(), datagram)) {
            self.peer.handle_datagram(now, datagram);
        }
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.peer.handle_timeout(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        self.peer.poll_transmit(now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.peer.poll_timeout()
    }
}

/// What the members of one cluster have in common.
struct Deployment {
    program: Program,
    name: &'static str,
    seed: u8,
}

impl Deployment {
    /// Starts `machine` at the address of `host`, and lets it join.
    fn start(&self, network: &mut Network<Node>, machine: u8, host: u8) {
        let now = network.now();
        let generation = now.as_micros();
        let id = Id {
            machine: Some(machine),
            addr: addr(host),
            generation,
        };
        let program = self.program;
        let mut peer: Box<dyn Peer<Id>> = match program {
            Program::Published => {
                Box::new(Published::new(id, lan(4), foca::PostcardCodec, generation))
            }
            Program::Ported(step) | Program::Filtered(step) => {
                let mut node = ours(
                    id,
                    Config::lan().migration_step(step),
                    PostcardCodec,
                    generation,
                );
                let envelope = CheckedEnvelope::new(ClusterTag::from_name(self.name));
                node.set_envelope(Box::new(envelope)).expect("it fits");
                Box::new(node)
            }
        };
        if host != self.seed {
            peer.announce(now, addr(self.seed));
        }
        network.insert(addr(host), Node { peer, program });
        network.run_for(seconds(5));
    }

    /// Starts three machines, from the seed's address on.
    fn form(&self, network: &mut Network<Node>) {
        for host in self.seed..self.seed + 3 {
            self.start(network, host, host);
        }
    }
}

/// Lets a member of the cluster "staging" crash, and gives its address to a new member of the
/// cluster `name`. Returns whether the clusters merge.
fn merges(staging: Program, other: Program, name: &'static str) -> bool {
    let mut network = Network::new(1);
    let staging = Deployment {
        program: staging,
        name: "staging",
        seed: 0,
    };
    let other = Deployment {
        program: other,
        name,
        seed: 10,
    };
    staging.form(&mut network);
    other.form(&mut network);
    network.remove(&addr(2));
    network.run_for(seconds(60));
    other.start(&mut network, 13, 2);
    network.run_for(seconds(300));

    let lists = |observer, machine| {
        let peers = network
            .machine(&addr(observer))
            .expect("a member")
            .peer
            .active();
        peers.iter().any(|peer| peer.machine == Some(machine))
    };
    assert!(lists(10, 13), "the new member has joined its own cluster");
    lists(0, 13) || lists(2, 0)
}

#[test]
fn reused_address_merges_clusters_unless_something_tells_them_apart() {
    use Program::{Filtered, Ported, Published};
    for (staging, other, name, expected) in [
        (Published, Published, "production", false),
        (Published, Ported(AcceptBoth), "production", true),
        (Published, Filtered(AcceptBoth), "production", false),
        (Ported(AcceptBoth), Ported(AcceptBoth), "production", true),
        (
            Filtered(AcceptBoth),
            Filtered(AcceptBoth),
            "production",
            false,
        ),
        (
            Filtered(AcceptBoth),
            Filtered(SendNative),
            "production",
            false,
        ),
        (Ported(Complete), Ported(Complete), "production", false),
        (Ported(Complete), Ported(Complete), "staging", true),
    ] {
        assert_eq!(
            merges(staging, other, name),
            expected,
            "{staging:?}, {other:?} as {name}"
        );
    }
}

#[test]
fn member_that_moves_leaves_a_tombstone() {
    for (program, old_state) in [
        (Program::Published, None),
        (Program::Ported(AcceptBoth), Some(State::Down)),
        (Program::Ported(Complete), Some(State::Down)),
    ] {
        let mut network = Network::new(1);
        let cluster = Deployment {
            program,
            name: "production",
            seed: 0,
        };
        cluster.form(&mut network);
        network.remove(&addr(2));
        cluster.start(&mut network, 2, 3);
        network.run_for(seconds(60));

        let mut seed = network.remove(&addr(0)).expect("a member").peer;
        assert_eq!(seed.member(addr(2)).map(|member| member.state), old_state);
        let is_renamed = |event: &MemberEvent<Id>| matches!(event, MemberEvent::Renamed { .. });
        assert_eq!(
            seed.take_events().iter().any(is_renamed),
            old_state.is_none(),
            "{program:?}"
        );
    }
}
