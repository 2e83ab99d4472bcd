//! Binding of the node's sockets.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use foca_agent_api::address;
use foca_agent_api::member_names::members;
use foca_agent_os::error::Failure;
use foca_runtime_tokio::error::AddressError;
use foca_runtime_tokio::{NodeConfig, Seed, TokioSockets, Transports};
use tracing::{info, warn};

use crate::local_address::{invalid, is_assigned, is_local, unusable};
use crate::node::bind_to;
use crate::options::run_args::AgentOptions;
use crate::srv;

const ANNOUNCE: &str = "-a/--announce";

/// The bind address, advertised address and seeds that the options specify.
pub struct Addresses {
    inner: foca_runtime_tokio::Addresses,
    /// The address to bind, or the socket's local address once it is bound.
    local: SocketAddr,
    /// The seeds to log, which exclude this node's own address.
    seeds: Vec<String>,
}

impl Addresses {
    /// Parses the addresses of the options, without binding or resolving them.
    pub fn parse(options: &AgentOptions) -> Result<Self, Failure> {
        let mut inner = foca_runtime_tokio::Addresses::new()
            .bind(&options.bind_addr)
            .map_err(|error| invalid("BIND_ADDR", error))?;
        if let Some(text) = &options.identity {
            inner = inner
                .advertise(text)
                .map_err(|error| invalid("-i/--identity", error))?;
        }

        let mut seeds = Vec::new();
        let mut srv_seeds = Vec::new();
        for text in &options.announce {
            if text.starts_with(address::SRV_PREFIX) {
                srv::check(ANNOUNCE, text)?;
                srv_seeds.push(text.clone());
            } else {
                seeds.push(address::seed(ANNOUNCE, text)?);
            }
        }

        // Choose the bind address from all seeds. Only then can we skip those that name this agent.
        let inner = inner.seed_names(&srv_seeds);
        let with_seeds = |seeds: &[Seed]| inner.clone().seeds(seeds.iter().map(Seed::to_string));
        let local = with_seeds(&seeds).and_then(|all| all.bind_addr());
        let local = local.map_err(unusable)?;
        let is_local = |seed: &Seed| seed.addr().is_some_and(|addr| is_local(addr, local));

        // The node skips its advertised address, but counts it as a seed that needs no lookup.
        let is_advertised = |seed: &Seed| options.identity.is_none() && seed.addr() == Some(local);
        seeds.retain(|seed| is_advertised(seed) || !is_local(seed));
        let inner = with_seeds(&seeds).map_err(unusable)?;
        seeds.retain(|seed| !is_local(seed));

        Ok(Self {
            inner: inner.resolver(move |seed| srv::resolve(seed, local)),
            local,
            seeds: seeds.iter().map(Seed::to_string).chain(srv_seeds).collect(),
        })
    }

    /// Returns the address to bind, or the local address once the socket is bound.
    pub const fn bind_addr(&self) -> SocketAddr {
        self.local
    }

    /// Validates the addresses without binding a socket, and returns the address to advertise.
    /// Returns `None` if [`advertised`](Self::advertised) would have to wait for a route.
    pub(crate) async fn check(
        &self,
        saved_peers: &[SocketAddr],
    ) -> Result<Option<SocketAddr>, Failure> {
        let mut bound = self.local;
        if bound.port() == 0 {
            // Stands in for the port that the OS will assign.
            bound.set_port(1);
        }
        let inner = self.inner.clone().route_hints(saved_peers.iter().copied());
        let once = inner.route_timeout(Duration::ZERO);
        match once.advertised(bound).await {
            Ok(addr) => {
                warn_if_misadvertised(bound, addr);
                Ok(Some(addr))
            }
            Err(error @ AddressError::NoRoute { .. }) => {
                warn!("{error}: the agent would wait for one");
                Ok(None)
            }
            Err(error) => Err(unusable(error)),
        }
    }

    /// Binds and returns the node's sockets. Also validates the advertised address and the seeds
    /// against the bound address.
    pub fn bind(&mut self, transports: Transports) -> Result<TokioSockets, Failure> {
        let (socket, bound) = bind_to(self.local, transports)?;
        self.local = bound;
        self.inner.check(bound).map_err(unusable)?;
        Ok(socket)
    }

    /// Returns the address to advertise to peers. If that address has to be detected from the
    /// routing table, waits until there is a route to a seed or to one of the `saved_peers`.
    pub async fn advertised(&mut self, saved_peers: &[SocketAddr]) -> Result<SocketAddr, Failure> {
        self.inner = self.inner.clone().route_hints(saved_peers.iter().copied());
        self.inner.advertised(self.local).await.map_err(unusable)
    }

    /// Returns the configuration of a node that advertises `addr` and joins through the seeds.
    pub fn node_config(&self, addr: SocketAddr) -> NodeConfig {
        self.inner.clone().node_config(addr)
    }
}

/// Logs the listen address, the seeds and the number of peers saved in the state file.
pub fn log_startup(
    options: &AgentOptions,
    addresses: &Addresses,
    addr: SocketAddr,
    saved_peers: usize,
) {
    let bound = addresses.local;
    let cluster = options.cluster.as_deref().map_or_else(
        || "the unnamed cluster".to_owned(),
        |name| format!("cluster {name:?}"),
    );
    if bound == addr {
        info!("listening on {bound}, member of {cluster}");
    } else {
        info!("listening on {bound}, member of {cluster} as {addr}");
    }
    warn_if_misadvertised(bound, addr);
    for seed in &addresses.seeds {
        info!("announcing to {seed}");
    }
    if saved_peers > 0 {
        info!("announcing to {} from the state file", members(saved_peers));
    } else if addresses.seeds.is_empty() {
        info!("no seeds: peers can join with -a {addr}");
    }
}

/// Warns if the socket probably does not receive what peers send to `advertised`. That is not an
/// error, because NAT or a proxy may forward it.
fn warn_if_misadvertised(bound: SocketAddr, advertised: SocketAddr) {
    let ip = advertised.ip();
    let ends_in_zero = match ip {
        IpAddr::V4(ip) => ip.octets()[3] == 0,
        IpAddr::V6(ip) => ip.segments()[7] == 0,
    };
    if ends_in_zero && !is_assigned(advertised) {
        warn!(
            "advertising {ip}, which is not an address of this host: to select one by subnet, \
             write -i {ip}/PREFIX"
        );
    } else if bound.ip().is_loopback() && !ip.is_loopback() {
        warn!(
            "a socket bound to {} does not receive what peers send to {ip}, unless that is \
             forwarded: bind to {ip} or to a wildcard",
            bound.ip()
        );
    }
}
