// SPDX-License-Identifier: CC0-1.0
//! foca over QUIC datagrams with mutual TLS. Members are addressed by their Ed25519 public key.
//!
//! Every member has a [`Directory`] of the peers that it trusts:
//!
//! ```no_run
//! # use foca_quic_example::*;
//! # use foca_runtime_tokio::{NodeConfig, PostcardCodec, spawn_transport};
//! async fn run(own: Credentials, peers: Directory, seed: PublicKey) -> Result<()> {
//!     let quic = Quic::new(std::net::UdpSocket::bind("10.0.0.1:7946")?, &own, peers)?;
//!     let id = MemberId::starting_now(PublicKey::from_certificate(&own.certificate)?);
//!     let (_node, task) = spawn_transport(quic, NodeConfig::new(id, PostcardCodec).seeds([seed]))?;
//!     Ok(task.await??)
//! }
//! ```

mod tls;
mod transport;

use std::fmt;
use std::time::UNIX_EPOCH;

use foca_runtime_tokio::{Address, Identity};
use serde::{Deserialize, Serialize};

pub use tls::Credentials;
pub use transport::Quic;

/// A result with any error.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// A self-signed certificate.
pub type Certificate = rustls::pki_types::CertificateDer<'static>;

/// The trusted members, each with the address at which to dial it.
pub type Directory = Vec<(Certificate, std::net::SocketAddr)>;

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

    /// The default tries 65,536 generations, which a clock that is set back 66 s already exceeds.
    fn outrank(&self, generation: u64) -> Option<Self> {
        Some(Self(self.0, generation.max(self.1).checked_add(1)?))
    }

    fn placeholder(key: &PublicKey) -> Self {
        Self(*key, 0)
    }
}
