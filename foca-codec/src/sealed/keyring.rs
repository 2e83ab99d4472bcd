//! The keyring, with usage statistics for each key.

use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use foca_core::Instant;

use super::key::{KeyId, SealingKey};

/// Maximum number of keys that a member can have at a time.
pub const KEYS_MAX: usize = 8;

/// An error indicating that a list of keys is not a valid keyring.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum KeysError {
    /// The list is empty.
    None,
    /// The list has more than [`KEYS_MAX`] keys.
    TooMany,
    /// Two keys have the same ID, usually because a key is listed twice.
    #[doc(alias = "Duplicate")]
    Twice(KeyId),
}

impl fmt::Display for KeysError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => f.write_str("at least one key is required"),
            Self::TooMany => write!(f, "too many keys (limit {KEYS_MAX})"),
            Self::Twice(id) => write!(f, "duplicate key {id}"),
        }
    }
}

impl core::error::Error for KeysError {}

/// Usage statistics of one key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct KeyUse {
    /// The key's ID, or `None` for unencrypted datagrams.
    pub id: Option<KeyId>,
    /// The number of datagrams accepted with this key, excluding replays.
    pub accepted: u64,
    /// The time since the last accepted datagram, or `None` if there was none.
    pub idle: Option<Duration>,
}

/// The number of accepted datagrams and the time of the last one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    accepted: u64,
    last: Option<Instant>,
}

impl Usage {
    pub(super) fn count(&mut self, now: Instant) {
        self.accepted += 1;
        self.last = Some(now);
    }

    pub(super) fn report(&self, now: Instant, id: Option<KeyId>) -> KeyUse {
        KeyUse {
            id,
            accepted: self.accepted,
            idle: self.last.map(|last| now.duration_since(last)),
        }
    }
}

/// A key and its usage statistics.
pub(super) struct Entry {
    pub(super) key: SealingKey,
    pub(super) usage: Usage,
}

/// A nonempty list of keys. The first encrypts, and all decrypt.
pub(super) struct Keyring(Vec<Entry>);

impl Keyring {
    pub(super) fn new(keys: impl IntoIterator<Item = SealingKey>) -> Result<Self, KeysError> {
        let mut entries: Vec<Entry> = Vec::new();
        for key in keys {
            if entries.iter().any(|entry| entry.key.id() == key.id()) {
                return Err(KeysError::Twice(key.id()));
            }
            if entries.len() == KEYS_MAX {
                return Err(KeysError::TooMany);
            }
            entries.push(Entry {
                key,
                usage: Usage::default(),
            });
        }
        if entries.is_empty() {
            Err(KeysError::None)
        } else {
            Ok(Self(entries))
        }
    }

    /// Inherits the usage statistics of the keys that `former` also has.
    pub(super) fn take_over(&mut self, former: &mut Self) {
        for entry in &mut self.0 {
            if let Some(known) = former.find(entry.key.id()) {
                entry.usage = known.usage;
            }
        }
    }

    /// Returns the primary key, which encrypts outgoing datagrams.
    pub(super) fn first(&self) -> &SealingKey {
        &self.0[0].key
    }

    pub(super) fn find(&mut self, id: KeyId) -> Option<&mut Entry> {
        self.0.iter_mut().find(|entry| entry.key.id() == id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.0.iter()
    }
}

/// Prints only the key IDs.
impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.iter().map(|entry| entry.key.id()))
            .finish()
    }
}
