//! Detection of a process stall or system suspend, once the driver runs again.
//!
//! A stall can begin while the driver sleeps, or inside a poll: in a system call, a page fault, a
//! callback or a log subscriber. Either way, the start of the next poll measures it.

use std::time::Duration;

use foca_core::{Config, Instant};

use crate::config::stall_min;
use crate::log_throttle::LogThrottle;

pub(crate) struct StallDetector {
    state: State,
    /// Shorter delays are ignored.
    delay_min: Duration,
    /// The total time that the machine had been suspended as of the previous [`Delay`].
    suspended: Duration,
    log: LogThrottle,
}

#[derive(Clone, Copy)]
enum State {
    /// The driver waits for input, or until its timer fires.
    Sleeping { until: Option<Instant> },
    /// The driver has had work since the start of its latest poll.
    Running { since: Instant },
    /// Like `Running`, but the timers were postponed and have not run yet.
    CatchingUp { since: Instant },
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
            state: State::Sleeping { until: None },
            delay_min: stall_min(config),
            suspended,
            log: LogThrottle::default(),
        }
    }

    pub(crate) fn set_config(&mut self, config: &Config) {
        self.delay_min = stall_min(config);
    }

    /// Returns the time from which the driver counts as late, unless it only waits for input.
    pub(crate) const fn due(&self) -> Option<Instant> {
        match self.state {
            State::Sleeping { until } => until,
            State::Running { since } | State::CatchingUp { since } => Some(since),
        }
    }

    /// Records the start of a poll, and returns the delay during or since the previous one.
    /// `suspended` is the total time that the machine has been suspended.
    pub(crate) fn on_poll(&mut self, now: Instant, suspended: Duration) -> Option<Delay> {
        let newly_suspended = suspended.saturating_sub(self.suspended);
        let total = now.duration_since(self.due().unwrap_or(now)) + newly_suspended;
        self.state = match self.state {
            State::Sleeping { .. } | State::Running { .. } => State::Running { since: now },
            State::CatchingUp { .. } => State::CatchingUp { since: now },
        };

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
        if let State::CatchingUp { since } = self.state {
            self.state = State::Running { since };
            return false;
        }
        let Some(since) = self.due().filter(|due| now >= *due + self.delay_min) else {
            return false;
        };
        self.state = State::CatchingUp { since };
        true
    }

    /// Records that the driver has nothing to do before `until`.
    pub(crate) const fn on_sleep(&mut self, until: Option<Instant>) {
        self.state = State::Sleeping { until };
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
