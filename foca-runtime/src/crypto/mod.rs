//! Encryption keys, and envelopes: the wrappers that checksum or encrypt each datagram.
//!
//! Most applications only need a [`Secret`](crate::Secret), passed to
//! [`NodeConfig::secret`](crate::NodeConfig::secret).

pub(crate) mod config;
pub(crate) mod envelope;
pub(crate) mod error;
#[cfg(test)]
mod proptests;
pub(crate) mod secret;

pub use foca_codec::{
    CheckedEnvelope, ClusterTag, KeyId, KeyUse, Plaintext, SealedEnvelope, SealingKey,
};
pub use foca_core::Envelope;
