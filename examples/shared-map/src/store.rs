// SPDX-License-Identifier: CC0-1.0
//! The latest write of each key, ordered by time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::broadcast;

use crate::error::Error;
use crate::wire::{encode, hash};

/// Approximate memory of a record besides its key and value.
const OVERHEAD_BYTES: usize = 200;

/// How many changes a subscriber can fall behind.
const CHANGES_MAX: usize = 4_096;

/// A range with at most this many records is not split, because their hashes fit into a datagram.
const LEAF_RECORDS_MAX: usize = 64;

/// Identifies a record. Of two records with one key, the greater ID wins.
#[derive(Clone, Copy, Default, Deserialize, Eq, Ord, PartialEq, PartialOrd, Serialize)]
pub(crate) struct Id {
    pub(crate) time: u64,
    pub(crate) hash: u64,
}

impl Id {
    /// The end of a range that includes the latest records.
    pub(crate) const MAX: Self = Self {
        time: u64::MAX,
        hash: u64::MAX,
    };

    pub(crate) fn first_at(time: u64) -> Self {
        Self { time, hash: 0 }
    }
}

/// A write. One without a value is a tombstone, which records a removal.
#[derive(Deserialize, Serialize)]
pub(crate) struct Record {
    /// Milliseconds since the Unix epoch.
    pub(crate) time: u64,
    pub(crate) key: String,
    pub(crate) value: Option<Vec<u8>>,
}

impl Record {
    pub(crate) fn len(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Vec::len)
    }

    pub(crate) fn memory(&self) -> usize {
        OVERHEAD_BYTES + self.key.len() + self.len()
    }

    fn value_memory(&self) -> usize {
        if self.value.is_some() {
            self.memory()
        } else {
            0
        }
    }
}

pub(crate) struct Store {
    pub(crate) records: BTreeMap<Id, Arc<Record>>,
    pub(crate) ids: BTreeMap<String, Id>,
    /// The memory of the values.
    pub(crate) memory: usize,
    /// The tombstones. They have a limit of their own, so that removed keys cannot fill the map.
    pub(crate) removals: BTreeSet<Id>,
    removal_memory: usize,
    removal_memory_max: usize,
    /// The number of tombstones that were dropped because of that limit.
    removals_dropped: u64,
    /// The local writes that no peer is known to have.
    pub(crate) undelivered: BTreeSet<Id>,
    /// Records before this time are dropped and refused. A tombstone is later than the value that
    /// it removed, so a member that has dropped the tombstone also refuses that value.
    horizon: u64,
    /// `None` once the map has stopped.
    pub(crate) changes: Option<broadcast::Sender<String>>,
    /// The wrapping sum of all records' hashes.
    sum: u64,
}

impl Store {
    pub(crate) fn new(removal_memory_max: usize) -> Self {
        Self {
            records: BTreeMap::new(),
            ids: BTreeMap::new(),
            memory: 0,
            removals: BTreeSet::new(),
            removal_memory: 0,
            removal_memory_max,
            removals_dropped: 0,
            undelivered: BTreeSet::new(),
            horizon: 0,
            changes: Some(broadcast::Sender::new(CHANGES_MAX)),
            sum: 0,
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Arc<Record>> {
        self.records.get(self.ids.get(key)?)
    }

    /// Stores a record and returns its ID, unless it has expired or is not the latest of its key.
    /// Fails if it would grow the values beyond `memory_max`.
    pub(crate) fn merge(&mut self, record: Record, memory_max: usize) -> Result<Option<Id>, Error> {
        let id = Id {
            time: record.time,
            hash: hash(&encode(&record)),
        };
        let old_id = self.ids.get(&record.key).copied();
        if record.time < self.horizon || old_id >= Some(id) {
            return Ok(None);
        }

        // A write that does not grow the store is accepted even beyond the limit.
        let freed = self.get(&record.key).map_or(0, |old| old.value_memory());
        if self.memory - freed + record.value_memory() > memory_max.max(self.memory) {
            return Err(Error::Full);
        }

        if let Some(old_id) = old_id {
            self.remove(old_id);
        }
        self.memory += record.value_memory();
        if record.value.is_none() {
            self.removals.insert(id);
            self.removal_memory += record.memory();
        }
        self.sum = self.sum.wrapping_add(id.hash);
        self.ids.insert(record.key.clone(), id);
        self.notify(&record.key);
        self.records.insert(id, Arc::new(record));
        self.drop_old_removals();
        Ok(Some(id))
    }

    /// Keeps the latest tombstones that fit, and at least one. All replicas drop the oldest, so they
    /// still converge.
    fn drop_old_removals(&mut self) {
        while self.removal_memory > self.removal_memory_max
            && self.removals.len() > 1
            && let Some(&oldest) = self.removals.first()
        {
            self.remove(oldest);
            self.removals_dropped += 1;
            if self.removals_dropped.is_power_of_two() {
                tracing::info!(
                    count = self.removals_dropped,
                    "forgetting the oldest removals"
                );
            }
        }
    }

    /// Moves the horizon, and returns the records that it has passed. It follows the clock
    /// backwards too, so that a replica refills once a fast clock is corrected.
    pub(crate) fn expire(&mut self, horizon: u64) -> Vec<Arc<Record>> {
        self.horizon = horizon;
        let mut expired = Vec::new();
        while let Some((&id, record)) = self.records.first_key_value()
            && record.time < horizon
        {
            self.notify(&record.key);
            expired.push(Arc::clone(record));
            self.remove(id);
        }
        expired
    }

    fn notify(&self, key: &str) {
        if let Some(changes) = &self.changes {
            let _ = changes.send(key.to_owned());
        }
    }

    fn remove(&mut self, id: Id) {
        if let Some(record) = self.records.remove(&id) {
            self.ids.remove(&record.key);
            self.memory -= record.value_memory();
            if self.removals.remove(&id) {
                self.removal_memory -= record.memory();
            }
            self.undelivered.remove(&id);
            self.sum = self.sum.wrapping_sub(id.hash);
        }
    }

    pub(crate) fn ids_in(
        &self,
        range: &Range<Id>,
    ) -> impl DoubleEndedIterator<Item = Id> + use<'_> {
        // `BTreeMap::range` would panic if a peer sent a reversed range.
        let range = range.start..range.end.max(range.start);
        self.records.range(range).map(|(id, _)| *id)
    }

    /// Returns the digest of a range, which is zero if it has no records.
    pub(crate) fn digest(&self, range: &Range<Id>) -> u64 {
        let sum = |range| {
            self.ids_in(range)
                .map(|id| id.hash)
                .fold(0, u64::wrapping_add)
        };
        if range.end == Id::MAX {
            // Idle members compare all records after the horizon, which must not take a scan.
            self.sum.wrapping_sub(sum(&(Id::first_at(0)..range.start)))
        } else {
            sum(range)
        }
    }

    /// Divides a range into at most `parts` ranges with equally many records, unless it is small.
    pub(crate) fn split(&self, range: &Range<Id>, parts: usize) -> Vec<Range<Id>> {
        let count = self.ids_in(range).count();
        if count <= LEAF_RECORDS_MAX {
            return vec![range.clone()];
        }

        let step = count.div_ceil(parts);
        let mut bounds = vec![range.start];
        bounds.extend(self.ids_in(range).step_by(step).skip(1));
        bounds.push(range.end);
        bounds.windows(2).map(|pair| pair[0]..pair[1]).collect()
    }
}
