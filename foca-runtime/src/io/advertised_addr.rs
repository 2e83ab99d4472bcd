//! Selection and validation of the address that a node advertises to its peers.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::macros::impl_error;

/// Returns the address to advertise for a socket bound to `bound`: `named` if given, otherwise
/// `bound`. Port 0 is replaced with the bound port.
///
/// Pass `named` if the node binds a wildcard address, runs in a container or is behind NAT. An IPv4
/// address for a socket bound to `[::]` is rejected here, because not every host is dual-stack,
/// although `start` accepts the combination.
///
/// # Errors
///
/// Fails if peers cannot send to the address, or its family differs from the socket's.
pub fn advertised(
    bound: SocketAddr,
    named: Option<SocketAddr>,
) -> Result<SocketAddr, AdvertisedError> {
    let mut addr = named.unwrap_or(bound);
    if addr.port() == 0 {
        addr.set_port(bound.port());
    }
    if let Some(problem) = unusable(addr.ip()) {
        return Err(AdvertisedError::Unusable { addr, problem });
    }
    if addr.is_ipv4() != bound.is_ipv4() {
        return Err(AdvertisedError::Family { addr, bound });
    }
    Ok(addr)
}

/// Describes why `ip` cannot be advertised, or returns `None` if it can.
fn unusable(ip: IpAddr) -> Option<&'static str> {
    match ip {
        IpAddr::V6(v6) if v6.is_unicast_link_local() => {
            Some("a link-local address, which is ambiguous without a scope ID")
        }
        IpAddr::V4(_) | IpAddr::V6(_) => describe_non_unicast(ip),
    }
}

/// Describes `ip` if it is a wildcard, multicast or broadcast address.
pub(crate) fn describe_non_unicast(ip: IpAddr) -> Option<&'static str> {
    let ip = ip.to_canonical();
    if ip.is_unspecified() {
        return Some("which stands for every address of a host");
    }
    if ip.is_multicast() {
        return Some("a multicast address");
    }
    let is_broadcast = matches!(ip, IpAddr::V4(v4) if v4.is_broadcast());
    is_broadcast.then_some("a broadcast address")
}

/// An address that cannot be advertised to peers.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum AdvertisedError {
    /// The address does not identify a single host: it is a wildcard, multicast, broadcast or
    /// link-local address.
    Unusable {
        /// The rejected address.
        addr: SocketAddr,
        /// A description of the kind of address.
        problem: &'static str,
    },
    /// The advertised and bound addresses are of different IP families.
    Family {
        /// The rejected address.
        addr: SocketAddr,
        /// The bound address of the socket.
        bound: SocketAddr,
    },
}

impl fmt::Display for AdvertisedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unusable { addr, problem } => {
                write!(f, "other members cannot send to {addr}, {problem}")
            }
            Self::Family { addr, bound } => write!(
                f,
                "a socket bound to {bound} does not receive what is sent to {addr}"
            ),
        }
    }
}

impl_error!(AdvertisedError, InvalidInput);

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }

    fn advertise(bound: &str, named: Option<&str>) -> Result<SocketAddr, AdvertisedError> {
        advertised(addr(bound), named.map(addr))
    }

    #[test]
    fn bound_address_is_the_default() {
        assert_eq!(
            advertise("127.0.0.1:8000", None),
            Ok(addr("127.0.0.1:8000"))
        );
        assert_eq!(
            advertise("0.0.0.0:8000", Some("192.0.2.7:9000")),
            Ok(addr("192.0.2.7:9000"))
        );
        assert_eq!(
            advertise("[::]:8000", Some("[2001:db8::1]:0")),
            Ok(addr("[2001:db8::1]:8000"))
        );
    }

    #[test]
    fn unreachable_addresses_are_rejected() {
        for (bound, named) in [
            ("0.0.0.0:8000", None),
            ("[::]:8000", None),
            ("127.0.0.1:8000", Some("0.0.0.0:8000")),
            ("127.0.0.1:8000", Some("224.0.0.1:8000")),
            ("127.0.0.1:8000", Some("255.255.255.255:8000")),
            ("[::1]:8000", Some("[fe80::1]:8000")),
            ("[::1]:8000", Some("[ff02::1]:8000")),
        ] {
            let error = advertise(bound, named).expect_err(bound);
            assert!(matches!(error, AdvertisedError::Unusable { .. }), "{error}");
        }
    }

    #[test]
    fn address_families_must_match() {
        for (bound, named) in [
            ("127.0.0.1:8000", "[2001:db8::1]:8000"),
            ("[::1]:8000", "192.0.2.7:8000"),
        ] {
            let error = advertise(bound, Some(named)).expect_err(bound);
            assert!(matches!(error, AdvertisedError::Family { .. }), "{error}");
        }
    }
}
