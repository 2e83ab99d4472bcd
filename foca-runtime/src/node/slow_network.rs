//! The warning that round trips are too long for the timing settings.

use std::time::Duration;

use foca_core::{Config, Instant};

use crate::log_throttle::LogThrottle;

/// Number of probes that are judged together.
const SAMPLES: usize = 32;

/// Number of those that must be late. A paused process delays only one.
const LATE_MIN: usize = SAMPLES / 4;

#[derive(Default)]
pub(super) struct SlowNetwork {
    samples: usize,
    /// The round trips among `samples` that exceeded the ack timeout.
    late: Vec<Duration>,
    log: LogThrottle,
}

impl SlowNetwork {
    pub(super) fn on_sample(&mut self, now: Instant, rtt: Duration, config: &Config) {
        self.samples += 1;
        if rtt > config.probe_rtt {
            self.late.push(rtt);
        }
        if self.late.len() == LATE_MIN && self.log.admit(now) {
            self.late.sort_unstable();
            // Neither the longest, which may be a pause, nor the median, which may be a nearer region.
            let rtt = self.late[LATE_MIN - 2];
            tracing::warn!(
                "round trips to some members take {} ms, but acks time out after {} ms, which causes false \
                 suspicions and extra traffic: use {} on all members",
                rtt.as_millis(),
                config.probe_rtt.as_millis(),
                remedy(rtt)
            );
        }
        if self.samples == SAMPLES || self.late.len() == LATE_MIN {
            self.samples = 0;
            self.late.clear();
        }
    }
}

/// Names the quickest preset that tolerates `rtt` with some margin.
fn remedy(rtt: Duration) -> &'static str {
    let fits = |preset: Config| rtt + rtt / 4 <= preset.probe_rtt;
    if fits(Config::lan()) {
        "the preset `lan` (the agent's --profile lan) with its own probe period"
    } else if fits(Config::wan()) {
        "the preset `wan` (the agent's --profile wan) with its own probe period"
    } else {
        "the preset `wan` with a longer probe period (the agent's --probe-interval)"
    }
}
