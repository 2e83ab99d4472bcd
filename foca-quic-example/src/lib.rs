// SPDX-License-Identifier: CC0-1.0
//! foca over QUIC datagrams with mutual TLS. Members are addressed by their Ed25519 public key.
//!
//! Every member has a [`Directory`] of the keys that it trusts, and where to dial them:
//!
//! ```no_run
//! use foca_quic_example::{Directory, MemberId, PrivateKey, PublicKey, Quic};
//! use foca_runtime_tokio::{NodeConfig, PostcardCodec, spawn_transport};
//!
//! async fn run(key: PrivateKey, peers: Directory, seed: PublicKey) -> std::io::Result<()> {
//!     let socket = std::net::UdpSocket::bind(peers[&key.public()])?;
//!     let config = NodeConfig::new(MemberId::starting_now(key.public()), PostcardCodec);
//!     let (node, task) = spawn_transport(Quic::new(socket, key, peers)?, config.seeds([seed]))?;
//!     let mut members = node.watch();
//!     while let Some(update) = members.next().await {
//!         update.changes.iter().for_each(|change| println!("{change}"));
//!     }
//!     task.await?
//! }
//! ```

mod tls;
mod transport;

use std::fmt;
use std::time::UNIX_EPOCH;

use foca_runtime_tokio::{Address, Identity};
use serde::{Deserialize, Serialize};

pub use tls::PrivateKey;
pub use transport::{Directory, Quic};

/// An Ed25519 public key, which is the address of a member.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct PublicKey(pub [u8; 32]);

impl Address for PublicKey {
    type Endpoint = Self;

    fn to_endpoint(&self) -> Self {
        *self
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The identity of a member: its key, and a generation that increases with each restart.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct MemberId(PublicKey, u64);

impl MemberId {
    /// Creates an identity whose generation is the Unix time in milliseconds.
    pub fn starting_now(key: PublicKey) -> Self {
        let since_epoch = UNIX_EPOCH.elapsed().unwrap_or_default();
        Self(key, since_epoch.as_millis() as u64)
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.0, self.1)
    }
}

impl Identity for MemberId {
    type Addr = PublicKey;

    fn addr(&self) -> &PublicKey {
        &self.0
    }

    fn generation(&self) -> u64 {
        self.1
    }

    fn renew(&self) -> Option<Self> {
        self.outrank(self.1)
    }

    fn outrank(&self, generation: u64) -> Option<Self> {
        Some(Self(self.0, generation.max(self.1).checked_add(1)?))
    }

    fn placeholder(key: &PublicKey) -> Self {
        Self(*key, 0)
    }
}
