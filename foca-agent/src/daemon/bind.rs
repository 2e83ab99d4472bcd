//! Binding of the node's UDP socket.

use std::net::SocketAddr;

use foca_runtime_tokio::{Seed, TokioIo};
use tracing::{info, warn};

use crate::daemon::address;
use crate::daemon::node::bind_to;
use crate::util::names::members;
use crate::{Failure, RunOptions};

/// A bound UDP socket with its validated addresses.
pub(crate) struct Endpoint {
    pub(crate) socket: TokioIo,
    /// The socket's local address.
    pub(crate) bound: SocketAddr,
    /// The address advertised to peers.
    pub(crate) addr: SocketAddr,
    /// The seeds, excluding this node.
    pub(crate) seeds: Vec<Seed>,
}

/// The bind, advertised and seed addresses from the options.
pub(crate) struct Addresses {
    bind: SocketAddr,
    identity: Option<SocketAddr>,
    seeds: Vec<Seed>,
}

impl Addresses {
    pub(crate) fn parse(options: &RunOptions) -> Result<Self, Failure> {
        let bind = address::parse("BIND_ADDR", &options.bind_addr)?;
        let identity = options
            .identity
            .as_deref()
            .map(|text| address::parse("-i/--identity", text))
            .transpose()?;
        let seeds = options
            .announce
            .iter()
            .map(|text| address::seed("-a/--announce", text));
        Ok(Self {
            bind,
            identity,
            seeds: seeds.collect::<Result<_, Failure>>()?,
        })
    }

    /// Validates the addresses against a socket bound to `bound`, and returns the advertised one.
    fn advertised(&self, bound: SocketAddr) -> Result<SocketAddr, Failure> {
        let addr = address::advertised(bound, self.identity)?;
        for seed in &self.seeds {
            address::check(seed, bound)?;
        }
        Ok(addr)
    }

    pub(crate) const fn bind_addr(&self) -> SocketAddr {
        self.bind
    }

    /// Validates the addresses without binding, and returns the advertised one.
    pub(crate) fn check(&self) -> Result<SocketAddr, Failure> {
        let mut bound = self.bind;
        if bound.port() == 0 {
            // Stands in for the port that the OS will assign.
            bound.set_port(1);
        }
        let addr = self.advertised(bound)?;
        for seed in &self.seeds {
            warn_if_unreachable(bound, seed);
        }
        Ok(addr)
    }

    /// Binds the socket, and removes this node from the seeds.
    pub(crate) fn bind(mut self) -> Result<Endpoint, Failure> {
        let (socket, bound) = bind_to(self.bind)?;
        let addr = self.advertised(bound)?;
        let is_local = |seed: &Seed| {
            let addr = seed.addr();
            addr.is_some_and(|addr| address::is_local(addr, bound))
        };
        self.seeds.retain(|seed| !is_local(seed));
        Ok(Endpoint {
            socket,
            bound,
            addr,
            seeds: self.seeds,
        })
    }
}

/// Logs the listen address, the seeds and the number of peers saved in the state file.
pub(crate) fn log_startup(
    options: &RunOptions,
    bound: SocketAddr,
    addr: SocketAddr,
    seeds: &[Seed],
    saved_peers: usize,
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
    if saved_peers > 0 {
        info!("announcing to {} from the state file", members(saved_peers));
    } else if seeds.is_empty() {
        info!("no seeds: peers can join with -a {addr}");
    }
}

fn warn_if_unreachable(bound: SocketAddr, seed: &Seed) {
    let is_remote = |seed: SocketAddr| !seed.ip().is_loopback();
    if bound.ip().is_loopback() && seed.addr().is_some_and(is_remote) {
        warn!("a socket bound to {bound} cannot reach other hosts, such as {seed}");
    }
}
