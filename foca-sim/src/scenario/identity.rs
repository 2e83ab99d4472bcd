//! The member identity used in scenarios.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};

/// A member identity made of a socket address and a generation.
///
/// All simulated addresses encode to the same length, so traffic does not depend on the member.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Id {
    /// The member's address.
    pub addr: SocketAddr,
    /// The generation, which increases when the member renews its identity.
    pub generation: u16,
}

impl Id {
    /// Returns generation 0 of the member with index `number`, which must be below [`NUMBERS_MAX`].
    #[must_use]
    pub fn new(number: usize) -> Self {
        Self::at(address(number))
    }

    /// Returns the identity with generation 0 at `addr`.
    #[must_use]
    pub const fn at(addr: SocketAddr) -> Self {
        Self {
            addr,
            generation: 0,
        }
    }

    /// Returns the next generation at the same address, or `None` on overflow.
    #[must_use]
    pub fn next(self) -> Option<Self> {
        let generation = self.generation.checked_add(1)?;
        Some(Self { generation, ..self })
    }
}

impl foca_core::Identity for Id {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.addr
    }

    fn generation(&self) -> u64 {
        self.generation.into()
    }

    fn renew(&self) -> Option<Self> {
        self.next()
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        Self::at(*addr)
    }
}

#[cfg(feature = "peers")]
impl foca::Identity for Id {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Self> {
        self.next()
    }

    fn addr(&self) -> SocketAddr {
        self.addr
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.generation > adversary.generation
    }
}

/// Returns the address of the member with index `number`, which must be below [`NUMBERS_MAX`].
#[must_use]
pub fn address(number: usize) -> SocketAddr {
    debug_assert!(number < NUMBERS_MAX);
    let [.., high, middle, low] = number.to_be_bytes();
    SocketAddr::from((Ipv4Addr::new(10, high, middle, low), PORT))
}

/// Returns the index of the member at `addr`. This is the inverse of [`address`].
#[must_use]
pub fn number(addr: &SocketAddr) -> Option<usize> {
    let IpAddr::V4(ip) = addr.ip() else {
        return None;
    };
    let [10, high, middle, low] = ip.octets() else {
        return None;
    };
    Some(usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low))
}

/// Exclusive upper bound on member indices: the size of 10.0.0.0/8.
pub const NUMBERS_MAX: usize = 1 << 24;

/// The port of every simulated member. It encodes to two bytes in postcard, which makes an identity
/// eight bytes long.
const PORT: u16 = 7_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_numbers_match() {
        for n in [0, 1, 255, 256, 65_536, NUMBERS_MAX - 1] {
            assert_eq!(number(&address(n)), Some(n));
        }
        assert_eq!(number(&"127.0.0.1:7000".parse().unwrap()), None);
        assert_eq!(number(&"[::1]:7000".parse().unwrap()), None);
    }
}
