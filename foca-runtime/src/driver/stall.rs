//! Detection of a process stall or system suspend, once the driver runs again.
//!
//! A stall can begin while the driver sleeps, or inside a poll: in a system call, a page fault, a
//! callback or a log subscriber. Either way, the start of the next poll measures it.

use std::time::Duration;

use foca_core::{Config, Instant};

use crate::config::stall_min;
use crate::log_throttle::LogThrottle;

pub(crate) struct StallDetector {
    /// The time from which the driver counts as late: the start of its latest poll while it has
    /// work, and its next timer while it sleeps. `None` if it only waits for input.
    pub(super) due: Option<Instant>,
    /// Whether the timers were postponed and have not run yet.
    is_catching_up: bool,
    /// Shorter delays are ignored.
    delay_min: Duration,
    /// The total time that the machine had been suspended as of the previous [`Delay`].
    suspended: Duration,
    log: LogThrottle,
}

/// A time during which the driver should have run, but did not.
pub(crate) struct Delay {
    pub(crate) total: Duration,
    /// The part for which the machine was suspended.
    pub(crate) suspended: Duration,
}

impl StallDetector {
    pub(crate) fn new(config: &Config, suspended: Duration) -> Self {
        Self {
            due: None,
            is_catching_up: false,
            delay_min: stall_min(config),
            suspended,
            log: LogThrottle::default(),
        }
    }

    pub(crate) fn set_config(&mut self, config: &Config) {
        self.delay_min = stall_min(config);
    }

    /// Records the start of a poll, and returns the delay during or since the previous one.
    /// `suspended` is the total time that the machine has been suspended.
    pub(crate) fn on_poll(&mut self, now: Instant, suspended: Duration) -> Option<Delay> {
        let newly_suspended = suspended.saturating_sub(self.suspended);
        let due = self.due.replace(now).unwrap_or(now);
        let total = now.duration_since(due) + newly_suspended;

        if total < self.delay_min {
            return None;
        }
        self.suspended = suspended;
        Some(Delay {
            total,
            suspended: newly_suspended,
        })
    }

    /// Returns whether the timers, which are about to run, must wait for the next poll.
    ///
    /// They wait after a stall in this poll, because responses may have arrived since the socket
    /// was read (TIME-6). Until the stall is recorded, overdue timers are also what tells another
    /// thread that this node may have lost its lead. They wait only once, or a transport whose
    /// every read is that slow would never probe.
    pub(crate) fn postpone_timers(&mut self, now: Instant) -> bool {
        let is_late = self.due.is_some_and(|due| now >= due + self.delay_min);
        self.is_catching_up = is_late && !self.is_catching_up;
        self.is_catching_up
    }

    /// Records that the driver has nothing to do before `until`.
    pub(crate) const fn on_sleep(&mut self, until: Option<Instant>) {
        self.due = until;
        self.is_catching_up = false;
    }

    pub(crate) fn warn(&mut self, now: Instant, length: Duration) {
        if self.log.admit(now) {
            tracing::warn!(
                "this process was stalled for at least {:.1} s, so peers may have declared it \
                 down: it was stopped or suspended, its executor was overloaded, or a task, \
                 callback or log subscriber blocked it; run blocking code in `spawn_blocking` or \
                 on a thread, give the node a runtime of its own if tasks queue, and allow for \
                 other pauses with a pause tolerance",
                length.as_secs_f32()
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Instant {
        Instant::from_micros(milliseconds * 1_000)
    }

    #[test]
    fn timers_are_postponed_once_for_each_stall_of_a_second() {
        let mut detector = StallDetector::new(&Config::lan(), Duration::ZERO);
        for start in [10_000, 20_000] {
            detector.on_poll(at(start), Duration::ZERO);
            assert!(!detector.postpone_timers(at(start + 999)));
            assert!(detector.postpone_timers(at(start + 1_000)));
            detector.on_poll(at(start + 1_000), Duration::ZERO);
            assert!(!detector.postpone_timers(at(start + 5_000)));
        }
    }

    #[test]
    fn limit_follows_a_quicker_failover() {
        let mut detector = StallDetector::new(&Config::lan(), Duration::ZERO);
        let quick = Config::lan().with(|it| {
            it.handover_delay = Duration::from_millis(300);
            it.pause_tolerance = Duration::ZERO;
        });
        detector.set_config(&quick.expect("valid"));
        let mut is_late = |now| detector.on_poll(at(now), Duration::ZERO).is_some();
        assert_eq!(
            [5_000, 5_299, 5_599].map(&mut is_late),
            [false, false, true]
        );
    }
}
