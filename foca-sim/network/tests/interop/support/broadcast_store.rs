//! A minimal custom broadcast handler that keeps the latest version of each key.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};

use foca_core::TopicVersion;

/// The latest item for each key. An item is a key byte, a version byte and a payload.
///
/// Clones share the items, because the published crate takes ownership of its handler.
#[derive(Clone, Debug, Default)]
pub struct BroadcastStore(Arc<Mutex<BTreeMap<u8, Vec<u8>>>>);

impl BroadcastStore {
    /// Returns the latest item received for a key.
    pub fn item(&self, key: u8) -> Option<Vec<u8>> {
        self.items().get(&key).cloned()
    }

    /// Stores an item and returns its topic, or returns `None` if it is not newer.
    fn insert(&self, item: &[u8]) -> Result<Option<Topic>, Malformed> {
        let &[key, version, ..] = item else {
            return Err(Malformed);
        };
        let mut items = self.items();
        if items.get(&key).is_some_and(|known| known[1] >= version) {
            return Ok(None);
        }
        items.insert(key, item.to_vec());
        Ok(Some(Topic { key, version }))
    }

    fn items(&self) -> MutexGuard<'_, BTreeMap<u8, Vec<u8>>> {
        self.0.lock().expect("lock is not poisoned")
    }
}

/// The key and version of an item. A higher version supersedes lower versions of the same key.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Topic {
    key: u8,
    version: u8,
}

/// Error for an item that is too short to contain a key and a version.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Malformed;

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("item is too short for a key and a version")
    }
}

impl std::error::Error for Malformed {}

impl<I> foca_core::Broadcasts<I> for BroadcastStore {
    type Key = TopicVersion<u8, u8>;

    fn receive(&mut self, item: &[u8], _: Option<&I>) -> foca_core::Verdict<Self::Key> {
        match self.insert(item) {
            Ok(Some(Topic { key, version })) => foca_core::Verdict::Spread(TopicVersion {
                topic: key,
                version,
            }),
            Ok(None) => foca_core::Verdict::Known,
            Err(Malformed) => foca_core::Verdict::Malformed,
        }
    }
}

/// Implements the broadcast traits of each given version of the published crate.
macro_rules! published_broadcasts {
    ($($published:ident),+) => {$(
        impl<I> $published::BroadcastHandler<I> for BroadcastStore {
            type Key = Topic;
            type Error = Malformed;

            fn receive_item(&mut self, item: &[u8], _: Option<&I>) -> Result<Option<Topic>, Malformed> {
                self.insert(item)
            }
        }

        impl $published::Invalidates for Topic {
            fn invalidates(&self, other: &Self) -> bool {
                self.key == other.key && self.version >= other.version
            }
        }
    )+};
}

published_broadcasts!(foca, foca_019);
