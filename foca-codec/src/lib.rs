// These override the README's relative links, which lead nowhere in rustdoc.
//! [`docs/PROTOCOL.md`]: #manual
//!
#![cfg_attr(feature = "postcard", doc = include_str!("../README.md"))]
#![cfg_attr(
    feature = "postcard",
    doc = "
## API overview

* [`PostcardCodec`] encodes identities, and [`node_id!`] defines that of the agents.
* [`CheckedEnvelope`] and [`SealedEnvelope`] protect the datagrams of a [`ClusterTag`].

## Manual

Paths such as `docs/GUIDE.md` name files in foca's source repository."
)]
#![cfg_attr(
    not(feature = "postcard"),
    doc = "Identity codecs and datagram envelopes for `foca-core`. See the README for an example."
)]
#![cfg_attr(not(feature = "sealed"), doc = "\n\n[`SealedEnvelope`]: #features")]
#![no_std]
#![forbid(unsafe_code)]
#![warn(missing_debug_implementations)]
#![warn(clippy::std_instead_of_core, clippy::alloc_instead_of_core)]

#[cfg(feature = "sealed")]
extern crate alloc;
#[cfg(test)]
extern crate std;

#[cfg(feature = "bincode")]
mod bincode_codec;
mod crc32;
mod envelope;
#[cfg(any(feature = "postcard", feature = "bincode"))]
mod foca2;
#[cfg(any(feature = "postcard", feature = "bincode"))]
mod length_guard;
mod node_id;
#[cfg(feature = "postcard")]
mod postcard_codec;
#[cfg(feature = "sealed")]
mod sealed;
#[cfg(any(feature = "postcard", feature = "bincode"))]
mod serde_format;

#[cfg(feature = "bincode")]
pub use bincode;
#[cfg(feature = "bincode")]
pub use bincode_codec::BincodeCodec;
pub use envelope::{CheckedEnvelope, ClusterTag};
#[cfg(feature = "postcard")]
pub use postcard_codec::PostcardCodec;
#[cfg(feature = "sealed")]
pub use sealed::{KEYS_MAX, KeyId, KeyUse, KeysError, Plaintext, SealedEnvelope, SealingKey};
