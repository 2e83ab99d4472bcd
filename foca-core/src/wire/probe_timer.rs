//! Round-trip samples that include acks which arrive after their probe has ended.

use core::time::Duration;

use crate::Instant;

/// Probe periods after which a timed `Ping` counts as lost.
const LOST_PERIODS: u32 = 10;

/// Times one `Ping` at a time, as TCP does with segments.
#[derive(Default)]
pub(crate) struct ProbeTimer(Option<(u32, Instant)>);

impl ProbeTimer {
    pub(crate) fn on_ping(&mut self, now: Instant, number: u32, probe_period: Duration) {
        let is_awaited = |(_, sent)| now < sent + probe_period.saturating_mul(LOST_PERIODS);
        if !self.0.is_some_and(is_awaited) {
            self.0 = Some((number, now));
        }
    }

    /// Returns the round-trip time, if this acks the timed `Ping`.
    pub(crate) fn on_ack(&mut self, now: Instant, number: u32) -> Option<Duration> {
        let (_, sent) = self.0.take_if(|(timed, _)| *timed == number)?;
        Some(now.duration_since(sent))
    }
}
