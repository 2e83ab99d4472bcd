//! Errors in parsing, validating and detecting addresses.

use std::fmt;
use std::io;
use std::net::IpAddr;

use crate::Seed;
use crate::io::advertised_addr::AdvertisedError;
use crate::join::seed::SeedError;
use crate::macros::impl_error;

/// An invalid address in [`Addresses`](crate::Addresses), or a failure to detect one.
#[non_exhaustive]
pub enum AddressError {
    /// An address cannot be parsed.
    Invalid {
        /// The rejected input.
        text: String,
        /// Why it was rejected.
        problem: String,
    },
    /// The socket can never reach a seed.
    Seed {
        /// The rejected seed.
        seed: Seed,
        /// Why it is unreachable.
        error: SeedError,
    },
    /// Peers could not send to the advertised address.
    Advertised(AdvertisedError),
    /// Several local addresses could be advertised.
    Ambiguous(Vec<InterfaceAddr>),
    /// No local address could be advertised.
    NoMatch {
        /// A description of the missing address, such as `IPv4 address on eth0`.
        wanted: String,
        /// The addresses of this host.
        available: Vec<InterfaceAddr>,
    },
    /// The timeout elapsed before any seed had an address that this host has a route to.
    NoRoute {
        /// The first such seed.
        seed: String,
        /// The error of its lookup or route.
        error: io::Error,
    },
    /// The network interfaces cannot be listed.
    Interfaces(io::Error),
}

impl AddressError {
    pub(crate) fn invalid(text: &str, problem: impl ToString) -> Self {
        Self::Invalid {
            text: text.to_owned(),
            problem: problem.to_string(),
        }
    }
}

impl fmt::Display for AddressError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |addrs: &[InterfaceAddr]| {
            let addrs: Vec<String> = addrs.iter().map(InterfaceAddr::to_string).collect();
            addrs.join(", ")
        };
        match self {
            Self::Invalid { text, problem } => write!(f, "invalid address {text:?}: {problem}"),
            Self::Seed { seed, error } => write!(f, "seed {:?}: {error}", seed.to_string()),
            Self::Advertised(error) => error.fmt(f),
            Self::Ambiguous(candidates) => write!(
                f,
                "the address to advertise is ambiguous between {}",
                list(candidates)
            ),
            Self::NoMatch { wanted, available } if available.is_empty() => {
                write!(f, "this host has no {wanted}")
            }
            Self::NoMatch { wanted, available } => {
                write!(f, "this host has no {wanted}")?;
                let external = || available.iter().filter(|addr| addr.is_external());
                let is_ipv6_only =
                    external().count() > 0 && external().all(|addr| addr.ip.is_ipv6());
                if is_ipv6_only && wanted.starts_with("IPv4") {
                    f.write_str(r#" (to use IPv6, bind "::")"#)?;
                }
                write!(f, ", only {}", list(available))
            }
            Self::NoRoute { seed, error } => write!(
                f,
                "set `advertise` to an address, interface or subnet: it cannot be detected without \
                 a route to a seed ({seed}: {error})"
            ),
            Self::Interfaces(error) => write!(f, "cannot list the network interfaces ({error})"),
        }
    }
}

impl_error!(AddressError, InvalidInput);

/// An IP address of this host. Displays as `10.0.0.5 (eth0)`.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct InterfaceAddr {
    /// The address.
    pub ip: IpAddr,
    /// The name of its network interface.
    pub interface: String,
    /// Whether the interface is operational.
    pub is_up: bool,
}

impl InterfaceAddr {
    /// Returns whether other hosts may be able to reach the address.
    pub(super) const fn is_external(&self) -> bool {
        self.is_up && !self.ip.is_loopback()
    }
}

impl fmt::Display for InterfaceAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.ip, self.interface)
    }
}
