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

/// A warning shows only this much of a key.
const LOGGED_KEY_CHARS_MAX: usize = 64;

/// The settings of a [`Map`](crate::Map). All members need the same.
#[derive(Clone, Debug)]
pub struct Settings {
    /// How long each write lasts, including a removal. Defaults to forever.
    pub retention: Duration,
    /// The interval between comparisons with a random peer. Defaults to 5 s.
    pub period: Duration,
    /// The memory of the values beyond which local writes fail. Defaults to 64 MiB. Peers' writes
    /// are accepted up to twice as much, so that members that fill the map at the same time still
    /// converge. The latest removals take up to this much in addition.
    pub bytes_max: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            retention: Duration::MAX,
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
            store: Mutex::new(Store::new(settings.bytes_max)),
            settings,
            clock,
            read_at: Mutex::new(None),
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

    /// Returns the time before which records have expired.
    pub(crate) fn horizon(&self) -> u64 {
        let horizon = Duration::from_millis(self.time()).saturating_sub(self.settings.retention);
        horizon.as_millis() as u64
    }

    /// Locks the store. It keeps expired records until the next call of [`Self::expire`].
    pub(crate) fn store(&self) -> MutexGuard<'_, Store> {
        self.store.lock().expect("not poisoned")
    }

    /// Drops the records that have expired.
    fn expire(&self) {
        let expired = self.store().expire(self.horizon());
        self.warn_of_expiry(expired.iter().map(Arc::as_ref));
    }

    /// Expires records in each period, so that subscribers learn of it even if nothing is written.
    pub(crate) async fn keep_expiring(&self) {
        loop {
            self.clock.sleep(self.settings.period).await;
            self.expire();
        }
    }

    pub(crate) fn warn_of_expiry<'a>(&self, expired: impl Iterator<Item = &'a Record>) {
        let mut values = expired.filter(|record| record.value.is_some());
        if let Some(first) = values.next() {
            let key: String = first.key.chars().take(LOGGED_KEY_CHARS_MAX).collect();
            let (more, retention) = (values.count(), self.settings.retention);
            let detail = format!("{key:?} and {more} more, after the retention of {retention:?}");
            self.warn("values have expired", detail);
        }
    }

    /// Applies a local write. Returns its ID, and that of the record that it replaced.
    pub(crate) fn write(&self, key: &str, value: Option<Vec<u8>>) -> Result<(Id, Id), Error> {
        self.expire();

        let mut store = self.store();
        let old_id = store.ids.get(key).copied().unwrap_or_default();
        let record = Record {
            // A write beats the one that it replaces, even if that came from a faster clock.
            time: self.time().max(old_id.time.saturating_add(1)),
            key: key.to_owned(),
            value,
        };
        if record.len() > ENTRY_BYTES_MAX {
            return Err(Error::TooLong);
        }
        let merged = store.merge(record, self.settings.bytes_max);
        if let Ok(Some(id)) = merged
            && store.records.contains_key(&id)
        {
            store.undelivered.insert(id);
        }
        drop(store);

        if merged.is_err() {
            self.warn("the map is full and refused a write", self.usage());
        }
        // Only a record with the greatest possible time cannot be replaced.
        Ok((merged?.ok_or(Error::Damaged)?, old_id))
    }

    /// Applies records from a peer or a snapshot, as far as they fit.
    pub(crate) fn merge(&self, records: Vec<Record>, source: impl Display) -> Result<(), Error> {
        if records.iter().any(|record| record.len() > ENTRY_BYTES_MAX) {
            return Err(Error::TooLong);
        }

        self.expire();
        if let Some(latest) = records.iter().map(|record| record.time).max() {
            if let Some(seconds) = self.excess_skew(self.time(), latest) {
                let detail = format!("{source} has one that is {seconds} s ahead");
                self.warn("a write is from the future", detail);
            } else if self.excess_skew(latest, self.horizon()).is_some() {
                let detail = format!("{source} is too old, or a clock is wrong");
                self.warn("writes have expired on arrival", detail);
            }
        }

        // Each record takes the lock anew, so that a large batch does not block readers.
        let bytes_max = self.settings.bytes_max;
        let mut result = Ok(());
        for record in records {
            let merged = self.store().merge(record, bytes_max.saturating_mul(2));
            result = result.and(merged.map(drop));
        }

        let memory = self.store().memory;
        if result.is_err() {
            let detail = format!(
                "refused writes from {source}, so replicas differ; {}",
                self.usage()
            );
            self.warn("the map is at twice its size limit", detail);
        } else if memory > bytes_max {
            let detail = format!("local writes fail; {}", self.usage());
            self.warn("the map is beyond its size limit", detail);
        }
        result
    }

    /// Describes what fills the map.
    fn usage(&self) -> String {
        let store = self.store();
        let (memory, limit) = (store.memory, self.settings.bytes_max);
        let values = store.records.len() - store.removals.len();
        format!("{values} values take {memory} of {limit} bytes")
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
