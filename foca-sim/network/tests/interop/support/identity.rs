//! Identity types that work with all implementations.

use std::fmt::Debug;
use std::net::{Ipv4Addr, SocketAddr};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A socket address with a generation counter.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Id {
    pub addr: SocketAddr,
    pub generation: u16,
}

impl Id {
    pub fn next(self) -> Option<Self> {
        Some(Self {
            generation: self.generation.checked_add(1)?,
            ..self
        })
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
        Self {
            addr: *addr,
            generation: 0,
        }
    }
}

/// Implements the `Identity` trait of each given version of the published crate.
macro_rules! published_identity {
    ($($published:ident),+) => {$(
        impl $published::Identity for Id {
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
    )+};
}

published_identity!(foca, foca_019);

/// An identity type that works with both implementations.
pub trait TestIdentity:
    foca_core::Identity<Addr = SocketAddr>
    + foca::Identity<Addr = SocketAddr>
    + Copy
    + Debug
    + DeserializeOwned
    + Ord
    + Serialize
    + 'static
{
}

impl TestIdentity for Id {}
impl TestIdentity for SocketAddr {}

/// Returns the address of node `n`.
pub fn addr(n: u8) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 0, 0, n), 7_000))
}

/// Returns the first-generation identity of node `n`.
pub fn id(n: u8) -> Id {
    Id {
        addr: addr(n),
        generation: 0,
    }
}
