//! One log line for many troubles of one kind.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::Instant;

use crate::node::reject_log::NOTICE_INTERVAL;

/// Decides when to log errors of a socket, and why others miss this member: the first time at once, and then at most one
/// line per [`NOTICE_INTERVAL`].
#[derive(Default)]
pub(crate) struct Outage {
    unreported: u64,
    quiet_until: Instant,
}

impl Outage {
    /// Records that a datagram could not be sent.
    pub(crate) fn of_sending(&mut self, now: Instant, to: SocketAddr, error: &io::Error) {
        if let Some(datagrams) = self.take_due(now) {
            tracing::warn!(datagrams, %to, %error, "datagrams could not be sent; this is the last error");
        }
    }

    /// Records an error of unknown meaning on receiving.
    pub(crate) fn of_receiving(&mut self, now: Instant, error: &io::Error) {
        if let Some(errors) = self.take_due(now) {
            tracing::warn!(errors, %error, "receiving failed; this is the last error");
        }
    }

    /// Records that this process did not run for a while.
    pub(crate) fn of_process(&mut self, now: Instant, time: Duration) {
        if self.take_due(now).is_some() {
            tracing::warn!(
                "this process stood still for at least {:.1} s, so others may have declared it down: it was stopped or suspended, or \
                 a task blocked its executor",
                time.as_secs_f32()
            );
        }
    }

    /// Records that other members suspected this one.
    pub(crate) fn of_suspicion(&mut self, now: Instant) {
        if self.take_due(now).is_some() {
            tracing::warn!(
                "other members suspected this one, because its answers came late or not at all"
            );
        }
    }

    /// Counts one error. Returns the number to report, if a line is due.
    fn take_due(&mut self, now: Instant) -> Option<u64> {
        self.unreported += 1;
        if now < self.quiet_until {
            return None;
        }
        self.quiet_until = now + NOTICE_INTERVAL;
        Some(std::mem::take(&mut self.unreported))
    }
}

/// Logs the remedy for an [`Event::Conflict`](foca_core::Event::Conflict). With the `tracing` feature the core does that.
#[cfg(not(feature = "tracing"))]
pub(crate) fn log_conflict<I: foca_core::Identity>(event: &foca_core::Event<I>) {
    if let foca_core::Event::Conflict(theirs) = event {
        tracing::warn!(
            generation = theirs.generation(),
            "peers know a later generation of our address, and `Identity::outrank` found none above it; its default \
             gives up after {} renewals, so a custom identity may need to implement it",
            foca_core::RENEWALS_MAX
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn errors_are_logged_at_once_and_then_every_minute() {
        let mut outage = Outage::default();
        let second = |seconds| Instant::ZERO + Duration::from_secs(seconds);
        assert_eq!(outage.take_due(second(1)), Some(1));
        for tenth in 10..610 {
            let now = Instant::ZERO + Duration::from_millis(tenth * 100);
            assert_eq!(outage.take_due(now), None);
        }
        assert_eq!(outage.take_due(second(61)), Some(601));
        assert_eq!(outage.take_due(second(62)), None);
    }
}
