//! Identities of members: an address and a generation.

use core::fmt;
use core::hash::Hash;
use core::net::{SocketAddr, SocketAddrV4, SocketAddrV6};

/// The identity of a member: an address and a generation, perhaps more.
///
/// The generation tells a restarted member from the one before it at the same address. Of two identities with the same
/// address, the one with the greater [`generation`](Self::generation) replaces the other at all members. Equal address
/// and equal generation must mean equal identity.
pub trait Identity: Clone + Eq + fmt::Debug {
    /// The address that datagrams are sent to. It is the key of the member table.
    type Addr: Clone + Ord + Hash + fmt::Debug;

    /// The address.
    fn addr(&self) -> &Self::Addr;

    /// The generation. A later one at the same address must be greater.
    fn generation(&self) -> u64;

    /// The next generation of this address, with which a node returns if it cannot refute by incarnation that it is
    /// down.
    ///
    /// The generation must be greater. `None` means that this identity cannot be renewed.
    fn renew(&self) -> Option<Self> {
        None
    }

    /// An identity with this address whose generation is greater than `generation`. `None` if there is none.
    ///
    /// The core calls it when a peer reports a later generation of this node's own address, at most once per datagram.
    /// The default calls [`renew`](Self::renew) at most [`RENEWALS_MAX`] times. Override it if a generation can be set
    /// directly.
    fn outrank(&self, generation: u64) -> Option<Self> {
        let mut next = self.renew()?;
        for _ in 1..RENEWALS_MAX {
            if next.generation() > generation {
                break;
            }
            next = next.renew()?;
        }
        (next.generation() > generation && next.addr() == self.addr()).then_some(next)
    }

    /// An identity with this address and any generation.
    ///
    /// It is the destination of an `Announce` to an address whose present generation is not known. The receiver looks
    /// at the address alone.
    fn placeholder(addr: &Self::Addr) -> Self;
}

/// How often the default [`Identity::outrank`] renews before it gives up.
///
/// This takes a counter that restarts at 0 past any 16-bit value.
pub const RENEWALS_MAX: usize = 65_536;

/// Implements [`Identity`] for plain socket addresses.
macro_rules! plain_address {
    ($($addr:ty),+) => {$(
        /// A plain address has one generation. It cannot be renewed, and refutes by incarnation under all rules.
        impl Identity for $addr {
            type Addr = Self;

            fn addr(&self) -> &Self {
                self
            }

            fn generation(&self) -> u64 {
                0
            }

            fn placeholder(addr: &Self) -> Self {
                *addr
            }
        }
    )+};
}

plain_address!(SocketAddr, SocketAddrV4, SocketAddrV6);

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, Eq, PartialEq)]
    struct Numbered(u8, u64);

    impl Identity for Numbered {
        type Addr = u8;
        fn addr(&self) -> &u8 {
            &self.0
        }
        fn generation(&self) -> u64 {
            self.1
        }
        fn renew(&self) -> Option<Self> {
            Some(Self(self.0, self.1.checked_add(1)?))
        }
        fn placeholder(addr: &u8) -> Self {
            Self(*addr, 0)
        }
    }

    #[test]
    fn outrank_takes_a_restarted_counter_past_16_bits() {
        for remembered in [16, 1_000, 65_535] {
            let next = Numbered(1, 0).outrank(remembered);
            assert_eq!(next, Some(Numbered(1, remembered + 1)));
        }
        assert_eq!(Numbered(1, 0).outrank(65_536), None);
    }

    #[test]
    fn outrank_renews_until_greater_and_gives_up() {
        assert_eq!(Numbered(1, 3).outrank(5), Some(Numbered(1, 6)));
        assert_eq!(Numbered(1, 3).outrank(0), Some(Numbered(1, 4)));
        assert_eq!(Numbered(1, 3).outrank(3 + RENEWALS_MAX as u64), None);
        assert_eq!(Numbered(1, u64::MAX).outrank(0), None);
    }
}
