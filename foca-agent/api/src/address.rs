//! Addresses of seeds, and of the sockets that reach them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use foca_agent_os::error::Failure;
use foca_runtime_tokio::{NodeId, Seed};

/// The prefix that marks a seed as an SRV name, as in Thanos and Loki.
pub const SRV_PREFIX: &str = "dnssrv+";

/// Parses a seed address, whose port is optional.
pub fn seed(argument: &'static str, text: &str) -> Result<Seed, Failure> {
    Seed::with_default_port(text).map_err(|error| Failure::bad_address(argument, text, error))
}

/// Checks that a node at address `own` can use a seed of `join`, and returns the seed in the
/// canonical form of [`Handle::seeds`](foca_runtime_tokio::Handle::seeds).
pub fn normalize(text: &str, own: SocketAddr) -> Result<String, Failure> {
    if text.starts_with(SRV_PREFIX) {
        return check_srv("ADDR", text).map(|()| text.to_owned());
    }
    let seed = seed("ADDR", text)?;
    seed.check(own)
        .map_err(|error| Failure::bad_seed(text, error))?;
    Ok(match seed.addr() {
        Some(addr) => NodeId::new(addr, 0).socket_addr().to_string(),
        None => seed.to_string(),
    })
}

/// Fails if an SRV seed is malformed.
pub fn check_srv(argument: &'static str, seed: &str) -> Result<(), Failure> {
    if is_valid_name(seed.strip_prefix(SRV_PREFIX).unwrap_or(seed)) {
        return Ok(());
    }
    let problem =
        format!("expected a name without a port, such as {SRV_PREFIX}_gossip._udp.example.com");
    Err(Failure::bad_address(argument, seed, problem))
}

fn is_valid_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let is_label = |label: &str| (1..=63).contains(&label.len()) && label.bytes().all(is_allowed);
    name.len() <= 253 && name.split('.').all(is_label)
}

/// Returns the wildcard address in the IP family of `addr`.
pub const fn wildcard(addr: SocketAddr) -> IpAddr {
    match addr {
        SocketAddr::V4(_) => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        SocketAddr::V6(_) => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_normalized_or_refused() {
        let own = "10.0.0.1:7946".parse().expect("an address");
        for (text, expected) in [
            ("10.0.0.2", Some("10.0.0.2:7946")),
            ("db1:7000", Some("db1:7000")),
            ("dnssrv+_a._udp.test", Some("dnssrv+_a._udp.test")),
            ("dnssrv+_a._udp.test:7000", None),
            ("[fd00::2]:7000", None),
        ] {
            assert_eq!(normalize(text, own).ok().as_deref(), expected, "{text}");
        }
    }
}
