//! Checks of the local addresses, with errors that name the command-line argument at fault.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};

use foca_agent_os::error::Failure;
use foca_runtime_tokio::error::{AddressError, AdvertisedError};

/// Parses a local address. It must be `IP:PORT`, because host names are not resolved here.
pub(crate) fn parse(argument: &'static str, text: &str) -> Result<SocketAddr, Failure> {
    text.parse().map_err(|_| {
        let ip = text.rsplit_once(':').map(|(ip, _)| format!("{ip}:0"));
        let has_ip = ip.is_some_and(|ip| ip.parse::<SocketAddr>().is_ok());
        let problem = if has_ip {
            "the port must be a number up to 65535"
        } else {
            "expected IP:PORT, such as 127.0.0.1:8000 or [::1]:8000"
        };
        Failure::bad_address(argument, text, problem)
    })
}

/// Converts an address error into a `Failure`, which names the command-line `argument` if its value
/// is malformed.
pub(crate) fn invalid(argument: &'static str, error: AddressError) -> Failure {
    let AddressError::Invalid { text, problem } = error else {
        return unusable(error);
    };
    Failure::bad_address(argument, &text, problem)
}

/// Converts an error from validating or detecting an address into a `Failure`. An error about the
/// advertised address gets a remedy.
pub(crate) fn unusable(error: AddressError) -> Failure {
    if let AddressError::Seed { seed, error } = error {
        return Failure::bad_seed(&seed.to_string(), error);
    }
    let hint = if matches!(
        error,
        AddressError::Advertised(AdvertisedError::Family { .. })
    ) {
        "BIND_ADDR and -i/--identity must both be IPv4 or both IPv6"
    } else if matches!(error, AddressError::Ambiguous(_)) {
        "select one with -i/--identity, by address, interface or subnet"
    } else {
        "set -i/--identity to a reachable address of this host"
    };
    Failure::Identity(format!("{error}: {hint}"))
}

/// Returns whether `seed` is an address of this node's own socket, which is bound to `bound`.
///
/// This is common: hosts that share one seed list find themselves in it, and many hosts resolve
/// their own name to a loopback address.
pub(crate) fn is_local(seed: SocketAddr, bound: SocketAddr) -> bool {
    let is_every_address = bound.ip().is_unspecified() && seed.port() == bound.port();
    let is_loopback = seed.ip().is_loopback() && seed.is_ipv4() == bound.is_ipv4();
    seed == bound || (is_every_address && is_loopback)
}

/// Returns whether this host has the IP address of `addr`. It finds out by binding an ephemeral
/// port, which cannot collide with a running agent.
pub(crate) fn is_assigned(mut addr: SocketAddr) -> bool {
    addr.set_port(0);
    !UdpSocket::bind(addr).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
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
            ("224.0.0.1:8000", None, "set -i/--identity to a reachable"),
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
            let error = foca_runtime_tokio::io::advertised(addr(bound), identity.map(addr));
            let failure = unusable(AddressError::Advertised(error.expect_err(bound)));
            assert_eq!(failure.exit_code(), 6);
            assert!(failure.to_string().contains(hint), "{failure}");
        }
    }

    #[test]
    fn only_addresses_of_this_host_are_assigned() {
        let in_use = UdpSocket::bind("127.0.0.1:0").unwrap();
        assert!(is_assigned(in_use.local_addr().unwrap()));
        // Reserved for documentation.
        assert!(!is_assigned(addr("203.0.113.1:7946")));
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
