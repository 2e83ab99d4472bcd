// SPDX-License-Identifier: CC0-1.0
//! A rate limit that concurrent senders share.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::clock::Clock;

/// How far senders may get ahead of the rate, because timers are too coarse for single datagrams.
const BURST: Duration = Duration::from_millis(5);

pub(crate) struct Pacer {
    bytes_per_second: u32,
    /// The time at which the rate has paid for all bytes so far.
    paid_at: Mutex<Instant>,
}

impl Pacer {
    pub(crate) fn new(bytes_per_second: u32, now: Instant) -> Self {
        Self {
            bytes_per_second: bytes_per_second.max(1),
            paid_at: Mutex::new(now),
        }
    }

    /// Counts `bytes`, and returns how long the earlier ones still take.
    pub(crate) fn reserve(&self, clock: &dyn Clock, bytes: usize) -> Duration {
        let mut paid_at = self.paid_at.lock().expect("not poisoned");
        let now = clock.now();
        let backlog = paid_at.saturating_duration_since(now);
        *paid_at = now + backlog + Duration::from_secs(bytes as u64) / self.bytes_per_second;
        backlog
    }

    /// Waits until `bytes` may be sent. Callers proceed in the order of their calls.
    pub(crate) async fn wait(&self, clock: &dyn Clock, bytes: usize) {
        let backlog = self.reserve(clock, bytes);
        if backlog > BURST {
            clock.sleep(backlog - BURST).await;
        }
    }
}
