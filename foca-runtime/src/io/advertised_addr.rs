//! The address that a member announces to others.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::macros::plain_error;

/// Returns the address that a member announces, for a socket bound to `bound`: `named` if given,
/// else `bound`. Port 0 stands for the port of the socket.
///
/// Name an address if the member is bound to all addresses of its host, runs in a container or is
/// behind address translation. An IPv4 name for a socket bound to all IPv6 addresses is refused
/// here, because only some hosts deliver IPv4 to it; `start` accepts the mix.
///
/// # Errors
///
/// If members cannot send to the address, or it cannot belong to the socket.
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

/// Why an address does not lead other hosts to a single host; `None` if it does.
fn unusable(ip: IpAddr) -> Option<&'static str> {
    match ip {
        IpAddr::V6(v6) if v6.is_unicast_link_local() => {
            Some("a link-local address, which means something else on every link")
        }
        IpAddr::V4(_) | IpAddr::V6(_) => no_single_host(ip),
    }
}

/// What an address is that no host has for itself alone.
pub(crate) fn no_single_host(ip: IpAddr) -> Option<&'static str> {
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

/// Why a member cannot announce an address.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum AdvertisedError {
    /// The address does not lead other hosts to a single host.
    Unusable {
        /// The address.
        addr: SocketAddr,
        /// What kind of address it is.
        problem: &'static str,
    },
    /// One address is IPv4 and the other IPv6.
    Family {
        /// The address.
        addr: SocketAddr,
        /// Where the socket is bound.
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

plain_error!(AdvertisedError, InvalidInput);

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
    fn unreachable_addresses_are_refused() {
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
