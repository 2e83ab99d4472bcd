//! Authenticated encryption of datagrams, with replay protection.

mod clock;
mod envelope;
mod key;
mod keyring;
mod replay;

pub use envelope::{Plaintext, SealedEnvelope};
pub use key::{KeyId, SealingKey};
pub use keyring::{KEYS_MAX, KeyUse, KeysError};
