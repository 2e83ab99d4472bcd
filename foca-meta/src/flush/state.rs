//! Tracking of which peers have acknowledged a leaving node's events and metadata.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use foca_core::{Identity, Instant};

use crate::store::key::Key;

/// The stored events and metadata that this node published, and when a peer first acknowledged
/// each.
pub(crate) type LocalItems = BTreeMap<Key, Option<Instant>>;

/// The progress of delivering this node's events and metadata to all peers before a leave.
pub(crate) struct Flush<I: Identity> {
    pub(super) deadline: Instant,
    /// When to contact the next batch of peers; [`Instant::MAX`] once the flush has succeeded or
    /// timed out.
    pub(crate) due: Instant,
    /// The digests of the events and metadata that each peer has acknowledged, by the peer's
    /// address and generation.
    pub(super) acks: BTreeMap<(I::Addr, u64), BTreeSet<u32>>,
    /// Peers that the current pass of acknowledgement requests is still waiting for.
    pub(super) waiting: BTreeSet<I::Addr>,
    /// Peers that are missing an event or the metadata, and have not been asked for an
    /// acknowledgement in the current pass yet.
    pub(super) queue: Vec<I>,
}

impl<I: Identity> Flush<I> {
    /// Stops waiting for a peer that has departed, or has acknowledged all events and metadata. If
    /// it was the only peer left, the flush takes its next step immediately.
    pub(crate) fn release(&mut self, now: Instant, addr: &I::Addr) {
        if self.waiting.remove(addr) && self.waiting.is_empty() && self.due != Instant::MAX {
            self.queue.clear();
            self.due = now;
        }
    }
}
