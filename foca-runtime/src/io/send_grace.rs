//! Grace period for send errors of the local host.
//!
//! A probe that never left says nothing about its target, so it should cause no suspicion. But a
//! queue or filter can drop packets indefinitely, and then no crashed peer would ever be detected.
//! After the grace period such errors count as packet loss, which is how they look on a socket
//! without `IP_RECVERR`.

use std::time::Duration;

use foca_core::Instant;

/// How long local send errors may persist before they count as packet loss, in probe periods.
const GRACE_PERIODS: u32 = 10;

/// Number of probe periods without a local send error after which the next error starts a new grace
/// period.
///
/// A successful send does not reset the grace period, because a packet filter may affect only some
/// destinations. The value far exceeds the time between two probes, even on a node that has slowed
/// its probing because of poor local health, so a persistent error causes no reset.
const RESET_PERIODS: u32 = 60;

/// Tracks the current burst of local send errors.
#[derive(Default)]
pub(crate) struct SendGrace {
    first: Instant,
    last: Option<Instant>,
}

impl SendGrace {
    /// Records a local send error. Returns whether it falls within the grace period, in which it
    /// must not count as packet loss.
    pub(crate) fn on_error(&mut self, now: Instant, probe_period: Duration) -> bool {
        let reset = probe_period.saturating_mul(RESET_PERIODS);
        let previous = self.last.replace(now);
        if previous.is_none_or(|at| now.duration_since(at) >= reset) {
            self.first = now;
        }
        now.duration_since(self.first) < probe_period.saturating_mul(GRACE_PERIODS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grace_period_restarts_only_after_a_quiet_interval() {
        let mut grace = SendGrace::default();
        let errors = [
            (100, true),
            (109, true),
            (110, false),
            (169, false),
            (229, true),
            (239, false),
        ];
        for (second, is_excused) in errors {
            let now = Instant::ZERO + Duration::from_secs(second);
            let probe_period = Duration::from_secs(1);
            assert_eq!(grace.on_error(now, probe_period), is_excused, "{second}");
        }
    }
}
