// SPDX-License-Identifier: CC0-1.0
//! The latest write of each key, ordered by time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::broadcast;

use crate::error::Error;
use crate::wire::{encode, hash};

/// The time and the hash of a record. Of two records with one key, the greater ID wins.
pub(crate) type Id = (u64, u64);

/// The end of a range that includes the latest records.
pub(crate) const END: Id = (u64::MAX, u64::MAX);

/// Approximate memory of a record besides its key and value.
const OVERHEAD_BYTES: usize = 200;

/// How many changes a subscriber can fall behind.
const CHANGES_MAX: usize = 4_096;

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
}

pub(crate) struct Store {
    pub(crate) records: BTreeMap<Id, Arc<Record>>,
    pub(crate) ids: BTreeMap<String, Id>,
    pub(crate) memory: usize,
    /// Records before this time are dropped and refused. A tombstone is later than the value that
    /// it removed, so a member that has dropped the tombstone also refuses that value.
    pub(crate) horizon: u64,
    pub(crate) changes: broadcast::Sender<String>,
    /// The wrapping sum of all records' hashes.
    sum: u64,
}

impl Store {
    pub(crate) fn new() -> Self {
        Self {
            records: BTreeMap::new(),
            ids: BTreeMap::new(),
            memory: 0,
            horizon: 0,
            changes: broadcast::Sender::new(CHANGES_MAX),
            sum: 0,
        }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Arc<Record>> {
        self.records.get(self.ids.get(key)?)
    }

    /// Stores a record and returns its ID, unless it has expired or is not the latest of its key.
    /// Fails if it would grow the store beyond `memory_max`.
    pub(crate) fn merge(&mut self, record: Record, memory_max: usize) -> Result<Option<Id>, Error> {
        let id = (record.time, hash(&encode(&record)));
        let old_id = self.ids.get(&record.key).copied();
        if record.time < self.horizon || old_id >= Some(id) {
            return Ok(None);
        }
        let freed = self.get(&record.key).map_or(0, |old| old.memory());
        if self.memory - freed + record.memory() > memory_max.max(self.memory) {
            return Err(Error::Full);
        }
        if let Some(old_id) = old_id {
            self.remove(old_id);
        }
        self.memory += record.memory();
        self.sum = self.sum.wrapping_add(id.1);
        self.ids.insert(record.key.clone(), id);
        let _ = self.changes.send(record.key.clone());
        self.records.insert(id, Arc::new(record));
        Ok(Some(id))
    }

    /// Moves the horizon. It follows the clock backwards too, so that a replica refills once a fast
    /// clock is corrected.
    pub(crate) fn expire(&mut self, horizon: u64) {
        self.horizon = horizon;
        while let Some((&id, record)) = self.records.first_key_value()
            && record.time < horizon
        {
            let _ = self.changes.send(record.key.clone());
            self.remove(id);
        }
    }

    fn remove(&mut self, id: Id) {
        if let Some(record) = self.records.remove(&id) {
            self.ids.remove(&record.key);
            self.memory -= record.memory();
            self.sum = self.sum.wrapping_sub(id.1);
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
        let sum = |range| self.ids_in(range).map(|id| id.1).fold(0, u64::wrapping_add);
        if range.end == END {
            // Idle members compare all records after the horizon, which must not take a scan.
            self.sum.wrapping_sub(sum(&((0, 0)..range.start)))
        } else {
            sum(range)
        }
    }

    /// Divides a range into at most `parts` ranges with equally many records.
    pub(crate) fn split(&self, range: &Range<Id>, parts: usize) -> Vec<Range<Id>> {
        let step = self.ids_in(range).count().div_ceil(parts).max(1);
        let mut bounds = vec![range.start];
        bounds.extend(self.ids_in(range).step_by(step).skip(1));
        bounds.push(range.end);
        bounds.windows(2).map(|pair| pair[0]..pair[1]).collect()
    }
}
