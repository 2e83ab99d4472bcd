//! Acknowledgement tracking for a flush.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use foca_core::{Identity, Instant};

use crate::store::key::Key;

/// The stored items that this node published, and when a peer first acknowledged each.
pub(crate) type LocalItems = BTreeMap<Key, Option<Instant>>;

/// The state of a flush.
pub(crate) struct Flush<I: Identity> {
    pub(super) deadline: Instant,
    /// When to contact the next batch of peers; [`Instant::MAX`] once the flush has succeeded or
    /// timed out.
    pub(crate) due: Instant,
    /// The digests that each peer has acknowledged, by address and generation.
    pub(super) acks: BTreeMap<(I::Addr, u64), BTreeSet<u32>>,
    /// Peers that lacked an item when the current pass started, and still do.
    pub(super) waiting: BTreeSet<I::Addr>,
    /// Peers that the current pass has yet to contact.
    pub(super) queue: Vec<I>,
}

impl<I: Identity> Flush<I> {
    /// Stops waiting for a peer that has acknowledged everything or departed. The last one makes
    /// the flush due immediately.
    pub(crate) fn release(&mut self, now: Instant, addr: &I::Addr) {
        if self.waiting.remove(addr) && self.waiting.is_empty() && self.due != Instant::MAX {
            self.queue.clear();
            self.due = now;
        }
    }
}
