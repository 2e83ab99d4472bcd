// SPDX-License-Identifier: CC0-1.0
//! Congestion control: how many parts of a large query may be in flight.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The parts that all large queries share in any case, so that jitter or other traffic cannot
/// starve them. Each query gets at least one.
const SHARED_PARTS: usize = 16;

/// Enough for 8 MB/s at a round trip of 100 ms.
const EXTRA_PARTS_MAX: f64 = 1_024.0;

/// The queueing delay at which a window stops growing. Probes wait in the same queue.
const TARGET_DELAY: Duration = Duration::from_millis(50);

pub(crate) struct Window<'a> {
    /// The number of this node's open windows, including this one.
    open: &'a AtomicUsize,
    extra_parts: f64,
    round_trip_min: Duration,
}

impl<'a> Window<'a> {
    pub(crate) fn open(open: &'a AtomicUsize) -> Self {
        open.fetch_add(1, Ordering::Relaxed);
        Self {
            open,
            extra_parts: 0.0,
            round_trip_min: Duration::MAX,
        }
    }

    pub(crate) fn size(&self) -> usize {
        let share = SHARED_PARTS / self.open.load(Ordering::Relaxed);
        share.max(1) + self.extra_parts as usize
    }

    /// Adds a part for a prompt response, which doubles the window in each round trip. A delayed
    /// response adds less, and beyond the target it takes up to one part away.
    pub(crate) fn on_response(&mut self, round_trip: Duration) {
        self.round_trip_min = self.round_trip_min.min(round_trip);
        let delay = round_trip - self.round_trip_min;
        let change = (1.0 - delay.div_duration_f64(TARGET_DELAY)).max(-1.0);
        self.extra_parts = (self.extra_parts + change).clamp(0.0, EXTRA_PARTS_MAX);
    }
}

impl Drop for Window<'_> {
    fn drop(&mut self) {
        self.open.fetch_sub(1, Ordering::Relaxed);
    }
}
