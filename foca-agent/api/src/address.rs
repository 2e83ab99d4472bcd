//! Addresses of seeds, and of the sockets that reach them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use foca_agent_os::error::Failure;
use foca_runtime_tokio::Seed;

/// Parses a seed address, whose port is optional.
pub fn seed(argument: &'static str, text: &str) -> Result<Seed, Failure> {
    Seed::with_default_port(text).map_err(|error| Failure::bad_address(argument, text, error))
}

/// Returns the wildcard address in the IP family of `addr`.
pub const fn wildcard(addr: SocketAddr) -> IpAddr {
    match addr {
        SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    }
}
