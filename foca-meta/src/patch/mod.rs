//! Patches, which bring a recent version of a metadata value up to date.
//!
//! The owner of a value computes one delta per version. A patch is the digest of its result and the
//! deltas since the requester's version, so a node that applies one can serve it to the next.
//!
//! Patches work on bytes, so typed metadata benefits as well as tags. Nodes keep the deltas,
//! because keeping old values would take far more memory.

mod cache;
mod delta;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::replace;
use core::time::Duration;

use foca_base::bytes::take_u32;
use foca_core::{Identity, Instant};

use crate::outbox::datagrams_from;
use crate::patch::cache::Cache;
use crate::store::key::Key;
use crate::store::{Item, Store};
use crate::wire::entry::{Content, Want};

/// Maximum number of deltas in a patch, each of which costs the receiver a copy of the value.
const DELTAS_MAX: u32 = 256;

/// Minimum time for which deltas and transfers are kept while there is room.
const RETENTION: Duration = Duration::from_secs(15);

/// Deltas and transfers may each use `values_bytes_max` divided by this.
const STORE_FRACTION: usize = 16;

/// The content that a peer is fetching in fragments.
struct Transfer<I> {
    content: Content<I>,
    /// The offset in the peer's latest request.
    requested_offset: usize,
}

/// What a node remembers of recent versions, in order to serve its peers.
pub(crate) struct Patches<I: Identity> {
    /// The delta from the previous version, by key and version.
    deltas: Cache<(Key, u32), Arc<[u8]>>,
    /// What each peer is fetching in fragments. If it got those of the latest version instead, it
    /// would never finish a value that changes faster than it can be fetched.
    transfers: Cache<(I::Addr, Key), Transfer<I>>,
    age_at: Instant,
}

impl<I: Identity> Patches<I> {
    pub(crate) const fn new(values_bytes_max: usize) -> Self {
        Self {
            deltas: Cache::new(values_bytes_max / STORE_FRACTION),
            transfers: Cache::new(values_bytes_max / STORE_FRACTION),
            age_at: Instant::ZERO,
        }
    }

    pub(crate) const fn evicted(&self) -> u64 {
        self.deltas.evicted + self.transfers.evicted
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        if self.age_at <= now {
            self.age_at = now + RETENTION;
            self.deltas.age();
            self.transfers.age();
        }
    }

    /// Records a change of this node's value, and returns the length of its delta.
    pub(crate) fn record(&mut self, key: Key, old: &Item<I>, new: &Item<I>) -> usize {
        let delta = delta::encode(&old.bytes, &new.bytes);
        let len = delta.len();
        self.deltas.insert((key, new.version), delta.into(), len);
        len
    }

    /// Applies an untrusted patch from version `base` to the stored value. Returns the new version,
    /// or `None` unless it has the digest that the patch states.
    pub(crate) fn apply(
        &mut self,
        key: Key,
        base: u32,
        patch: &Content<I>,
        store: &Store<I>,
    ) -> Option<Item<I>> {
        let old = store.any(key).filter(|old| old.owner == patch.owner)?;
        let input = &mut &*patch.bytes;
        let digest = take_u32(input)?;
        let mut bytes = old.bytes.to_vec();
        let mut deltas = Vec::new();
        for previous in (base..patch.version).take(DELTAS_MAX as usize) {
            let delta = delta::take_bytes(input)?;
            // The value may have been updated since the request.
            if previous >= old.version {
                bytes = delta::apply(&bytes, delta)?;
                deltas.push((previous + 1, delta));
            }
        }
        let new = store.item(key, old.owner.clone(), patch.version, bytes.into());
        if new.digest != digest {
            return None;
        }
        for (version, delta) in deltas {
            self.deltas
                .insert((key, version), delta.into(), delta.len());
        }
        Some(new)
    }

    /// Returns the shortest content that gives `item` to a peer that has version `base`, which is
    /// `None` if the peer does not support patches.
    pub(crate) fn content(&self, key: Key, item: &Item<I>, base: Option<u32>) -> Content<I> {
        let patch = base.and_then(|base| self.patch(key, item, base));
        Content {
            owner: item.owner.clone(),
            version: item.version,
            base: match patch {
                Some(_) => base,
                None => (base.is_some() && item.supports_patches).then_some(0),
            },
            bytes: patch.unwrap_or_else(|| item.bytes.clone()),
        }
    }

    fn patch(&self, key: Key, item: &Item<I>, base: u32) -> Option<Arc<[u8]>> {
        let is_recent = base > 0 && item.version.saturating_sub(base) <= DELTAS_MAX;
        let mut patch = is_recent.then(|| item.digest.to_be_bytes().to_vec())?;
        for previous in base..item.version {
            delta::push_bytes(&mut patch, self.deltas.get(&(key, previous + 1))?);
            if patch.len() >= item.bytes.len() {
                return None;
            }
        }
        Some(patch.into())
    }

    /// Remembers the content of which a peer has been sent the start.
    pub(crate) fn start_transfer(&mut self, to: &I::Addr, key: Key, content: Content<I>) {
        let len = content.bytes.len();
        let transfer = Transfer {
            content,
            requested_offset: 0,
        };
        self.transfers.insert((to.clone(), key), transfer, len);
    }

    /// Records a peer's request, and returns how many datagrams it gets.
    ///
    /// A repeated request gets only one. Either the earlier response is still queued on a thin link,
    /// or its first datagram was lost and the peer has kept the others.
    pub(crate) fn on_request(&mut self, from: &I::Addr, want: Want) -> u8 {
        let transfer = self.transfers.get_mut(&(from.clone(), want.key));
        let previous = transfer.map(|it| replace(&mut it.requested_offset, want.offset));
        if previous == Some(want.offset) {
            1
        } else {
            datagrams_from(want.offset)
        }
    }

    pub(crate) fn transfer(&self, to: &I::Addr, key: Key) -> Option<&Content<I>> {
        let transfer = self.transfers.get(&(to.clone(), key))?;
        Some(&transfer.content)
    }
}
