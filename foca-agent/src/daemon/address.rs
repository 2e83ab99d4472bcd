//! Parsing and validation of the bind, advertised and seed addresses.

use std::net::SocketAddr;

use foca_runtime_tokio::{AdvertisedError, Seed, SeedError};

use crate::Failure;

/// Parses a local address, which must be `IP:PORT` because it is not resolved.
pub(crate) fn parse(argument: &'static str, text: &str) -> Result<SocketAddr, Failure> {
    text.parse().map_err(|_| {
        let ip = text.rsplit_once(':').map(|(ip, _)| format!("{ip}:0"));
        let has_ip = ip.is_some_and(|ip| ip.parse::<SocketAddr>().is_ok());
        let problem = if has_ip {
            "the port must be a number up to 65535"
        } else {
            "expected IP:PORT, such as 127.0.0.1:8000 or [::1]:8000"
        };
        Failure::BadAddress {
            argument,
            text: text.to_owned(),
            problem: problem.to_owned(),
        }
    })
}

/// Parses a seed address.
pub(crate) fn seed(argument: &'static str, text: &str) -> Result<Seed, Failure> {
    text.parse()
        .map_err(|error: SeedError| Failure::BadAddress {
            argument,
            text: text.to_owned(),
            problem: error.to_string(),
        })
}

/// Rejects a seed that a socket bound to `bound` can never reach.
pub(crate) fn check(seed: &Seed, bound: SocketAddr) -> Result<(), Failure> {
    seed.check(bound).map_err(|error| Failure::Seed {
        // Escaped, so that the error stays on one line.
        seed: seed.to_string().escape_debug().to_string(),
        problem: error.to_string(),
    })
}

/// Returns the address to advertise for a socket bound to `bound`.
///
/// # Errors
///
/// If peers cannot send to the address, or its family differs from the socket's.
pub(crate) fn advertised(
    bound: SocketAddr,
    identity: Option<SocketAddr>,
) -> Result<SocketAddr, Failure> {
    foca_runtime_tokio::advertised(bound, identity).map_err(|error| {
        let hint = match (error, identity) {
            (AdvertisedError::Family { .. }, _) => {
                "BIND_ADDR and -i/--identity must both be IPv4 or both IPv6"
            }
            (_, None) => "set -i/--identity to the address at which they reach this agent",
            (_, Some(_)) => "set -i/--identity to a reachable address of this host",
        };
        Failure::Identity(format!("{error}: {hint}"))
    })
}

/// Returns whether `seed` is the socket bound to `bound` itself.
///
/// Hosts that share a seed list appear in it, and many resolve their own name to loopback.
pub(crate) fn is_local(seed: SocketAddr, bound: SocketAddr) -> bool {
    let is_every_address = bound.ip().is_unspecified() && seed.port() == bound.port();
    seed == bound || (is_every_address && seed.ip().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    #[test]
    fn errors_name_the_flag_to_change() {
        for (bound, identity, hint) in [
            ("0.0.0.0:8000", None, "set -i/--identity to the address"),
            (
                "127.0.0.1:8000",
                Some("0.0.0.0:8000"),
                "set -i/--identity to a reachable",
            ),
            (
                "127.0.0.1:8000",
                Some("[2001:db8::1]:8000"),
                "must both be IPv4",
            ),
        ] {
            let failure = advertised(addr(bound), identity.map(addr)).expect_err(bound);
            assert_eq!(failure.exit_code(), 6);
            assert!(failure.to_string().contains(hint), "{failure}");
        }
    }

    #[test]
    fn own_address_is_detected_among_seeds() {
        for (seed, bound, expected) in [
            ("127.0.1.1:8000", "0.0.0.0:8000", true),
            ("[::1]:8000", "[::]:8000", true),
            ("192.0.2.7:8000", "192.0.2.7:8000", true),
            ("127.0.0.1:8001", "0.0.0.0:8000", false),
            ("127.0.0.1:8000", "127.0.0.2:8000", false),
            ("192.0.2.7:8000", "0.0.0.0:8000", false),
        ] {
            let found = is_local(addr(seed), addr(bound));
            assert_eq!(found, expected, "{seed} for a socket bound to {bound}");
        }
    }
}
