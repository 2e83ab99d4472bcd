//! The identity of a simulated node, for either version.

use std::net::SocketAddr;

use foca_sim::scenario::Id;
use serde::{Deserialize, Serialize};

use super::runtime::Identity;

/// Implements this version's `Identity` for the simulator's identity, with the same encoding.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub(crate) struct VersionedId(pub(super) Id);

impl Identity for VersionedId {
    type Addr = SocketAddr;

    fn addr(&self) -> &SocketAddr {
        &self.0.addr
    }

    fn generation(&self) -> u64 {
        self.0.generation.into()
    }

    fn renew(&self) -> Option<Self> {
        self.0.next().map(Self)
    }

    fn placeholder(addr: &SocketAddr) -> Self {
        Self(Id::at(*addr))
    }
}
