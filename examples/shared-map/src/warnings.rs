// SPDX-License-Identifier: CC0-1.0
//! Throttled warnings.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Mutex;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(60);

/// The time at which each cause was last logged, and how often it has occurred.
#[derive(Default)]
pub(crate) struct Warnings(Mutex<BTreeMap<&'static str, (Option<Instant>, u64)>>);

impl Warnings {
    /// Counts a warning, and logs it unless its cause was logged within the last minute.
    pub(crate) fn log(&self, now: Instant, map: &str, cause: &'static str, detail: impl Display) {
        let mut causes = self.0.lock().expect("not poisoned");
        let (logged_at, count) = causes.entry(cause).or_default();
        *count += 1;
        if logged_at.is_none_or(|at| now - at >= INTERVAL) {
            *logged_at = Some(now);
            tracing::warn!(map, count, "{cause}: {detail}");
        }
    }
}
