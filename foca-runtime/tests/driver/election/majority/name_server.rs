//! A seed name, as different name servers serve it.

use std::collections::BTreeSet;

use foca_core_support::random::SplitMix64;

/// The addresses in a response of [`Server::Partial`].
const RECORDS_MAX: usize = 3;

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Server {
    /// Lists every host, like a headless service.
    Exact,
    /// Lists only the caller's side of a partition, like Docker Swarm.
    OneSided,
    /// Lists a few hosts at random.
    Partial,
    /// Responds at random from a cache that is out of date.
    Cached,
}

pub(super) struct NameServer {
    pub(super) kind: Server,
    /// The hosts that exist.
    pub(super) hosts: BTreeSet<u16>,
    /// One side of the current partition.
    pub(super) side: Vec<u16>,
    cached: BTreeSet<u16>,
    random: SplitMix64,
}

impl NameServer {
    pub(super) fn new(kind: Server, seed: u64) -> Self {
        Self {
            kind,
            hosts: BTreeSet::new(),
            side: Vec::new(),
            cached: BTreeSet::new(),
            random: SplitMix64::new(seed),
        }
    }

    pub(super) fn refresh_cache(&mut self) {
        self.cached = self.hosts.clone();
    }

    pub(super) fn look_up(&mut self, caller: u16) -> Vec<u16> {
        let mut hosts = Vec::from_iter(self.hosts.iter().copied());
        match self.kind {
            Server::OneSided => {
                hosts.retain(|it| self.side.contains(it) == self.side.contains(&caller));
            }
            Server::Partial => {
                while hosts.len() > RECORDS_MAX {
                    hosts.remove(self.random.below(hosts.len()));
                }
            }
            Server::Cached if self.random.below(2) == 0 => {
                hosts = self.cached.iter().copied().collect();
            }
            Server::Cached | Server::Exact => {}
        }
        hosts
    }
}
