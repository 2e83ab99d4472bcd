//! A member of one version. The program has this file twice: with the packages of current, and with those of the released
//! version.

use std::net::SocketAddr;

use foca_sim::Machine;
use foca_sim::scenario::{Diary, Id, News, Participant};
use serde::{Deserialize, Serialize};

use super::metadata::configure;
use super::runtime::{Config, Event, Identity, Instant, Member, Node, NodeConfig, PostcardCodec};
use crate::mixed::Uses;

/// The identity of the simulator in the eyes of this version; the same bytes.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct Name(Id);

impl Identity for Name {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.0.addr
    }

    fn generation(&self) -> u64 {
        self.0.generation.into()
    }

    fn renew(&self) -> Option<Self> {
        self.0.next().map(Self)
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        Self(Id::at(*addr))
    }
}

pub(crate) struct Host {
    pub(super) node: Node<Name, PostcardCodec>,
    uses: Uses,
    seed: u64,
    diary: Diary,
}

/// The same moment in the type of this version.
pub(super) const fn moment(now: foca_runtime::Instant) -> Instant {
    Instant::from_micros(now.as_micros())
}

fn node(uses: Uses, id: Id, seed: u64, now: Instant, known: &[Id]) -> Node<Name, PostcardCodec> {
    let config = NodeConfig::new(Name(id), PostcardCodec)
        .config(Config::lan())
        .random_seed(seed)
        .saved(known.iter().map(|id| Member::alive(Name(*id))));
    Node::new(configure(config, uses), now).expect("a socket address fits any datagram")
}

impl Host {
    /// Datagrams that it could not use.
    pub(crate) fn rejected(&self) -> u64 {
        self.node.stats().datagrams_rejected.total()
    }

    fn write_down(&mut self, now: foca_runtime::Instant) {
        while let Some(event) = self.node.poll_event() {
            let news = match event {
                Event::MemberUp(id) => News::Up(id.0),
                Event::MemberSuspect(id) => News::Suspect(id.0),
                Event::MemberRefuted(id) => News::Refuted(id.0),
                Event::MemberDown(id) => News::Down(id.0),
                Event::MemberLeft(id) => News::Left(id.0),
                Event::Renamed { from, to } => News::Renamed {
                    from: from.0,
                    to: to.0,
                },
                Event::Renewed(id) => News::Renewed(id.0),
                Event::Defunct => News::Defunct,
                Event::Lost(_) => News::Missed,
                _ => continue,
            };
            self.diary.write(now, &self.node.identity().0.addr, news);
        }
    }
}

impl Participant for Host {
    type Recipe = Uses;

    fn start(uses: &Uses, id: Id, seed: u64, now: foca_runtime::Instant, diary: Diary) -> Self {
        Self {
            node: node(*uses, id, seed, moment(now), &[]),
            uses: *uses,
            seed,
            diary,
        }
    }

    fn announce(&mut self, now: foca_runtime::Instant, to: SocketAddr) {
        // Refused for a member that has left or is its own contact.
        let _ = self.node.join(moment(now), &to);
    }

    /// Known members are an argument of the start, so the member starts again.
    fn know(&mut self, now: foca_runtime::Instant, everybody: &[Id]) {
        let myself = self.identity();
        let others = everybody.iter().copied().filter(|id| *id != myself);
        let others: Vec<Id> = others.collect();
        self.node = node(self.uses, myself, self.seed, moment(now), &others);
        self.write_down(now);
    }

    fn leave(&mut self, now: foca_runtime::Instant) {
        self.node.leave(moment(now));
        self.write_down(now);
    }

    fn identity(&self) -> Id {
        self.node.identity().0
    }

    fn listed(&self) -> Vec<Id> {
        self.node.members().map(|member| member.id.0).collect()
    }

    fn listed_len(&self) -> usize {
        self.node.members().len()
    }
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: foca_runtime::Instant, datagram: &[u8]) {
        // What it rejects it counts.
        let _ = self.node.handle_datagram(moment(now), datagram);
        self.write_down(now);
    }

    fn handle_timeout(&mut self, now: foca_runtime::Instant) {
        self.node.handle_timeout(moment(now));
        self.write_down(now);
    }

    fn poll_transmit(
        &mut self,
        now: foca_runtime::Instant,
        out: &mut [u8],
    ) -> Option<(SocketAddr, usize)> {
        self.node.poll_transmit(moment(now), out)
    }

    fn poll_timeout(&self) -> Option<foca_runtime::Instant> {
        let next = self.node.poll_timeout()?;
        Some(foca_runtime::Instant::from_micros(next.as_micros()))
    }
}
