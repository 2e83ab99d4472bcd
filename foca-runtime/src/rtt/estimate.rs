//! The round-trip time to one peer, and the state of its measurement.

use std::collections::VecDeque;
use std::mem::replace;
use std::time::Duration;

use foca_core::Instant;

/// Number of recent samples whose minimum is the estimate. Retransmissions, handshakes and busy
/// peers only ever add time.
const SAMPLES: usize = 4;

/// The result of a ping.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outcome {
    Sample(Duration),
    /// The peer did not respond, or does not support pings.
    Failed,
    /// A limit on queries was reached, which says nothing about the peer's distance.
    Skipped,
}

pub(super) struct Estimate<I> {
    pub(super) id: I,
    samples: VecDeque<Duration>,
    /// Pings that the current measurement still needs, including one in flight.
    pings_left: usize,
    /// Whether the most recent ping failed.
    has_failed: bool,
    /// When the most recent measurement started.
    measured_at: Instant,
    /// Until when callers wait for the first measurement. `None` once it has ended.
    wait_until: Option<Instant>,
}

impl<I> Estimate<I> {
    /// Starts the first measurement.
    pub(super) const fn new(id: I, now: Instant, wait_until: Instant) -> Self {
        Self {
            id,
            samples: VecDeque::new(),
            pings_left: SAMPLES,
            has_failed: false,
            measured_at: now,
            wait_until: Some(wait_until),
        }
    }

    pub(super) fn rtt(&self) -> Option<Duration> {
        self.samples.iter().min().copied()
    }

    /// Returns whether callers should wait for more samples.
    pub(super) fn is_pending(&self, now: Instant) -> bool {
        self.wait_until.is_some_and(|until| now < until)
    }

    /// Starts a measurement of one ping per `interval` that has passed since the previous one, so
    /// that an estimate catches up after a pause in its use. Returns whether it did.
    pub(super) fn renew(&mut self, now: Instant, interval: Duration) -> bool {
        let age = now.duration_since(self.measured_at);
        if self.pings_left > 0 || age < interval {
            return false;
        }
        let outdated = age.div_duration_f32(interval) as usize;
        self.pings_left = outdated.clamp(SAMPLES - self.samples.len(), SAMPLES);
        self.measured_at = now;
        true
    }

    /// Records the result of a ping. Returns whether the measurement needs another.
    pub(super) fn record(&mut self, outcome: Outcome) -> bool {
        let had_failed = replace(&mut self.has_failed, matches!(outcome, Outcome::Failed));
        match outcome {
            Outcome::Sample(sample) => {
                self.samples.truncate(SAMPLES - 1);
                self.samples.push_front(sample);
                self.pings_left = self.pings_left.saturating_sub(1);
            }
            // Packet loss fails a ping now and then, so it is repeated once.
            Outcome::Failed if !had_failed => {}
            Outcome::Failed => {
                self.samples.clear();
                self.pings_left = 0;
            }
            Outcome::Skipped => self.pings_left = 0,
        }
        if self.pings_left == 0 {
            self.wait_until = None;
        }
        self.pings_left > 0
    }
}
