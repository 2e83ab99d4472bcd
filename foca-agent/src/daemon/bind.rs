//! Where a member listens, how others reach it, and whom it joins.

use std::net::SocketAddr;

use foca_runtime_tokio::{Seed, TokioIo};
use tracing::{info, warn};

use crate::daemon::address;
use crate::daemon::node::bind_to;
use crate::util::names::members;
use crate::{Failure, RunOptions};

/// A bound socket and checked addresses.
pub(crate) struct Place {
    pub(crate) socket: TokioIo,
    /// The address of the socket.
    pub(crate) bound: SocketAddr,
    /// The address that others send to.
    pub(crate) addr: SocketAddr,
    /// The seeds without this member itself.
    pub(crate) seeds: Vec<Seed>,
}

/// The addresses of the options.
pub(crate) struct Addresses {
    bind: SocketAddr,
    identity: Option<SocketAddr>,
    seeds: Vec<Seed>,
}

impl Addresses {
    pub(crate) fn parse(options: &RunOptions) -> Result<Self, Failure> {
        let bind = address::parse("BIND_ADDR", &options.bind_addr)?;
        let identity = options.identity.as_deref();
        let identity = identity.map(|text| address::parse("-i/--identity", text));
        let identity = identity.transpose()?;
        let seeds = options.announce.iter();
        let seeds = seeds.map(|text| address::seed("-a/--announce", text));
        Ok(Self {
            bind,
            identity,
            seeds: seeds.collect::<Result<_, Failure>>()?,
        })
    }

    /// Refuses what can never work for a socket at this address. Returns where others send to.
    fn advertised(&self, bound: SocketAddr) -> Result<SocketAddr, Failure> {
        let addr = address::advertised(bound, self.identity)?;
        for seed in &self.seeds {
            address::check(seed, bound)?;
        }
        Ok(addr)
    }

    /// Checks them without a socket. Returns the address to bind.
    pub(crate) fn check(&self) -> Result<SocketAddr, Failure> {
        let mut bound = self.bind;
        if bound.port() == 0 {
            // The system will choose one.
            bound.set_port(1);
        }
        self.advertised(bound)?;
        for seed in &self.seeds {
            warn_if_unreachable(bound, seed);
        }
        Ok(bound)
    }

    pub(crate) fn take(mut self) -> Result<Place, Failure> {
        let (socket, bound) = bind_to(self.bind)?;
        let addr = self.advertised(bound)?;
        let is_ourselves = |seed: &Seed| {
            let addr = seed.addr();
            addr.is_some_and(|addr| address::is_ourselves(addr, bound))
        };
        self.seeds.retain(|seed| !is_ourselves(seed));
        Ok(Place {
            socket,
            bound,
            addr,
            seeds: self.seeds,
        })
    }
}

/// Logs where a member listens, the seeds that it announces to, and how many members it knew before a restart.
pub(crate) fn introduce(
    options: &RunOptions,
    bound: SocketAddr,
    addr: SocketAddr,
    seeds: &[Seed],
    known: usize,
) {
    let cluster = options.cluster.as_deref().map_or_else(
        || "the unnamed cluster".to_owned(),
        |name| format!("cluster {name:?}"),
    );
    if bound == addr {
        info!("listening on {bound}, member of {cluster}");
    } else {
        info!("listening on {bound}, member of {cluster} as {addr}");
    }
    for seed in seeds {
        warn_if_unreachable(bound, seed);
        info!("announcing to {seed}");
    }
    if known > 0 {
        info!("announcing to {} known before", members(known));
    } else if seeds.is_empty() {
        info!("nobody to announce to: others join with -a {addr}");
    }
}

fn warn_if_unreachable(bound: SocketAddr, seed: &Seed) {
    let elsewhere = |seed: SocketAddr| !seed.ip().is_loopback();
    if bound.ip().is_loopback() && seed.addr().is_some_and(elsewhere) {
        warn!("a socket bound to {bound} reaches no other host, such as {seed}");
    }
}
