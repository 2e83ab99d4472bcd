//! Construction of a handle and its driver.

use std::fmt;
use std::net::SocketAddr;

use foca_core::{Broadcasts, Codec, ConfigError};
use foca_meta::MetaError;

use crate::driver::shared::Shared;
use crate::macros::plain_error;
use crate::{Driver, Handle, Io, Node, NodeConfig, Peer, SecretError};

/// Creates a node on `io`, and returns its handle and driver. The node runs while the driver is
/// polled, so spawn the driver on your executor.
///
/// # Errors
///
/// Fails if the configuration is invalid.
#[expect(
    clippy::type_complexity,
    reason = "the pair is taken apart where it is received"
)]
pub fn start<I: Peer, C: Codec<I>, B: Broadcasts<I>, T: Io>(
    config: NodeConfig<I, C, B>,
    io: T,
) -> Result<(Handle<I, C, B>, Driver<T, I, C, B>), StartError> {
    let addr = config.common.identity.peer_addr();
    if let Some(bound) = io.bound_to().filter(|bound| !can_receive(*bound, addr)) {
        return Err(StartError::Family { addr, bound });
    }
    let now = io.now();
    let events_max = config.common.events_max;
    let resolver = config.common.resolver.clone();
    let node = Node::new(config, now)?;
    let shared = Shared::new(node, events_max, now, io.clock());
    Ok((
        Handle::new(shared.clone()),
        Driver::new(shared, io, resolver),
    ))
}

/// Returns whether a socket bound to `bound` can receive datagrams sent to `addr`. A socket bound
/// to `[::]` is assumed to be dual-stack.
const fn can_receive(bound: SocketAddr, addr: SocketAddr) -> bool {
    let gets_both = matches!(bound, SocketAddr::V6(v6) if v6.ip().is_unspecified());
    gets_both || bound.ip().to_canonical().is_ipv4() == addr.ip().to_canonical().is_ipv4()
}

/// An error that prevents a node from starting.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum StartError {
    /// The protocol configuration is invalid.
    Config(ConfigError),
    /// `events_max` is zero.
    EventsMax,
    /// `seed_period` is zero.
    SeedPeriod,
    /// The identity and the socket have addresses of different IP families.
    Family {
        /// The address of the identity.
        addr: SocketAddr,
        /// The bound address of the socket.
        bound: SocketAddr,
    },
    /// Peers cannot send to the identity's address, because it is a wildcard or has port 0.
    Unreachable(SocketAddr),
    /// The system's random source failed, and no `random_seed` is set.
    Randomness,
    /// The secret is invalid, or conflicts with another setting.
    Secret(SecretError),
    /// The metadata is too large or cannot be encoded.
    Meta(MetaError),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Config(error) => error.fmt(f),
            Self::Secret(error) => error.fmt(f),
            Self::Meta(error) => error.fmt(f),
            Self::Randomness => {
                f.write_str("the system has no randomness, which address tokens need")
            }
            Self::EventsMax => f.write_str("events_max must be at least 1"),
            Self::SeedPeriod => f.write_str("seed_period must not be zero"),
            Self::Family { addr, bound } => {
                write!(
                    f,
                    "a socket bound to {bound} does not receive what is sent to {addr}: bind it to an address of the same \
                     family, or give the identity another"
                )
            }
            Self::Unreachable(addr) => {
                write!(
                    f,
                    "other members cannot send to {addr}: give the identity an address at which they reach this host, and \
                     the port that `local_addr` tells"
                )
            }
        }
    }
}

impl From<ConfigError> for StartError {
    fn from(error: ConfigError) -> Self {
        Self::Config(error)
    }
}

impl From<MetaError> for StartError {
    fn from(error: MetaError) -> Self {
        Self::Meta(error)
    }
}

impl From<SecretError> for StartError {
    fn from(error: SecretError) -> Self {
        Self::Secret(error)
    }
}

plain_error!(StartError, InvalidInput);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_receive_their_own_address_family() {
        let can = |bound: &str, addr: &str| {
            can_receive(bound.parse().expect(bound), addr.parse().expect(addr))
        };
        assert!(can("127.0.0.1:1", "192.0.2.1:1") && can("0.0.0.0:1", "192.0.2.1:1"));
        assert!(can("[::1]:1", "[2001:db8::1]:1") && can("[::]:1", "192.0.2.1:1"));
        assert!(can("[::ffff:192.0.2.1]:1", "192.0.2.1:1"));
        assert!(!can("[::1]:1", "192.0.2.1:1") && !can("0.0.0.0:1", "[2001:db8::1]:1"));
    }
}
