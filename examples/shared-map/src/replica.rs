// SPDX-License-Identifier: CC0-1.0
//! One member's copy of the map: its store, with the clock and the limits applied.

use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, UNIX_EPOCH};

use crate::clock::Clock;
use crate::error::Error;
use crate::store::{Id, Record, Store};
use crate::warnings::Warnings;

/// Maximum size of a key and its value together.
pub const ENTRY_BYTES_MAX: usize = 256 << 10;

/// Clocks that differ by more than this, or by half the retention, cause a warning.
const SKEW_MAX: Duration = Duration::from_secs(60);

/// The settings of a [`Map`](crate::Map). All members should use the same.
#[derive(Clone, Debug)]
pub struct Settings {
    /// How long each write lasts, including a removal. Defaults to 30 days.
    pub retention: Duration,
    /// The interval between comparisons with a random peer. Defaults to 5 s.
    pub period: Duration,
    /// The memory beyond which local writes fail. Defaults to 64 MiB. Peers' writes are accepted up
    /// to twice as much, so that members that fill the map at the same time still converge.
    pub bytes_max: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            retention: Duration::from_secs(30 * 86_400),
            period: Duration::from_secs(5),
            bytes_max: 64 << 20,
        }
    }
}

pub(crate) struct Replica {
    /// The name of the map's queries, and of the tag that marks its members.
    pub(crate) name: String,
    pub(crate) settings: Settings,
    clock: Arc<dyn Clock>,
    /// The previous reading of both clocks.
    read_at: Mutex<Option<(Instant, u64)>>,
    store: Mutex<Store>,
    warnings: Warnings,
}

impl Replica {
    pub(crate) fn new(name: String, settings: Settings, clock: Arc<dyn Clock>) -> Self {
        Self {
            name,
            settings,
            clock,
            read_at: Mutex::new(None),
            store: Mutex::new(Store::new()),
            warnings: Warnings::default(),
        }
    }

    /// Returns the wall clock in milliseconds since the Unix epoch, and warns if it has jumped.
    pub(crate) fn time(&self) -> u64 {
        let mut read_at = self.read_at.lock().expect("not poisoned");
        let since_epoch = self.clock.wall().duration_since(UNIX_EPOCH);
        let (now, time) = (
            self.clock.now(),
            since_epoch.unwrap_or_default().as_millis() as u64,
        );
        if let Some((then, time_then)) = read_at.replace((now, time)) {
            let expected = time_then + (now - then).as_millis() as u64;
            if let Some(seconds) = self.excess_skew(time.min(expected), time.max(expected)) {
                let detail = format!("{seconds} s, so entries can expire early or return");
                self.warn("the wall clock has jumped", detail);
            }
        }
        time
    }

    /// Locks the store, and drops the records that have expired.
    pub(crate) fn store(&self) -> MutexGuard<'_, Store> {
        let mut store = self.store.lock().expect("not poisoned");
        let horizon = Duration::from_millis(self.time()).saturating_sub(self.settings.retention);
        store.expire(horizon.as_millis() as u64);
        store
    }

    /// Applies a local write. Returns its ID, and that of the record that it replaced.
    pub(crate) fn write(&self, key: &str, value: Option<Vec<u8>>) -> Result<(Id, Id), Error> {
        let mut store = self.store();
        let old_id = store.ids.get(key).copied().unwrap_or_default();
        let record = Record {
            // A write beats the one that it replaces, even if that came from a faster clock.
            time: self.time().max(old_id.0.saturating_add(1)),
            key: key.to_owned(),
            value,
        };
        if record.len() > ENTRY_BYTES_MAX {
            return Err(Error::TooLong);
        }
        let id = store.merge(record, self.settings.bytes_max)?;
        // Only a record with the greatest possible time cannot be replaced.
        Ok((id.ok_or(Error::Damaged)?, old_id))
    }

    /// Applies records from a peer or a snapshot, as far as they fit.
    pub(crate) fn merge(&self, records: Vec<Record>, source: impl Display) -> Result<(), Error> {
        if records.iter().any(|record| record.len() > ENTRY_BYTES_MAX) {
            return Err(Error::TooLong);
        }
        if let Some(latest) = records.iter().map(|record| record.time).max() {
            let horizon = self.store().horizon;
            if let Some(seconds) = self.excess_skew(self.time(), latest) {
                let detail = format!("{source} has one that is {seconds} s ahead");
                self.warn("a write is from the future", detail);
            } else if self.excess_skew(latest, horizon).is_some() {
                let detail = format!("{source} is too old, or a clock is wrong");
                self.warn("writes have expired on arrival", detail);
            }
        }

        let bytes_max = self.settings.bytes_max;
        let mut result = Ok(());
        for record in records {
            let merged = self.store().merge(record, bytes_max.saturating_mul(2));
            result = result.and(merged.map(drop));
        }
        let memory = self.store().memory;
        if result.is_err() {
            let detail = format!("refused writes from {source}, so replicas differ");
            self.warn("the map is at twice its size limit", detail);
        } else if memory > bytes_max {
            let detail = format!("{memory} of {bytes_max} bytes, so local writes fail");
            self.warn("the map is beyond its size limit", detail);
        }
        result
    }

    /// Returns by how many seconds `later` follows `earlier`, if that is too much for two clocks.
    pub(crate) fn excess_skew(&self, earlier: u64, later: u64) -> Option<u64> {
        let skew = Duration::from_millis(later.saturating_sub(earlier));
        (skew > SKEW_MAX.min(self.settings.retention / 2)).then_some(skew.as_secs())
    }

    pub(crate) fn warn(&self, cause: &'static str, detail: impl Display) {
        let now = self.clock.now();
        self.warnings.log(now, &self.name, cause, detail);
    }
}
