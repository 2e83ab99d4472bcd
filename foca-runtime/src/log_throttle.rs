//! Rate limiting of repeated log lines.

use std::time::Duration;

use foca_core::Instant;

/// Minimum interval between repeated warnings of one kind.
pub const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Admits a fixed number of log lines per [`LOG_INTERVAL`], and counts the rest.
///
/// A window opens with the first line after the previous window has ended, so an isolated event is
/// logged immediately. The default admits one line per window.
#[derive(Clone, Debug)]
pub struct LogThrottle {
    lines_max: u32,
    lines: u32,
    suppressed: u64,
    window_end: Instant,
}

impl LogThrottle {
    /// Creates a throttle that admits `lines_max` lines per window.
    #[must_use]
    pub const fn new(lines_max: u32) -> Self {
        Self {
            lines_max,
            lines: 0,
            suppressed: 0,
            window_end: Instant::ZERO,
        }
    }

    /// Returns whether a line may be logged at `now`. If not, counts it as suppressed.
    pub fn admit(&mut self, now: Instant) -> bool {
        if now >= self.window_end {
            self.window_end = now + LOG_INTERVAL;
            self.lines = 0;
        }
        if self.lines == self.lines_max {
            self.suppressed += 1;
            return false;
        }
        self.lines += 1;
        true
    }

    /// Returns the number of suppressed lines, and resets it.
    pub fn take_suppressed(&mut self) -> u64 {
        std::mem::take(&mut self.suppressed)
    }

    /// Returns the end of the most recent rate limit window, after which lines are admitted again.
    #[must_use]
    pub const fn window_end(&self) -> Instant {
        self.window_end
    }

    /// Returns when to log a summary of the suppressed lines, if there are any.
    #[must_use]
    pub fn summary_due(&self) -> Option<Instant> {
        (self.suppressed > 0).then_some(self.window_end)
    }
}

impl Default for LogThrottle {
    fn default() -> Self {
        Self::new(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn second(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn first_line_is_admitted_and_then_one_per_minute() {
        let mut throttle = LogThrottle::default();
        assert!(throttle.admit(second(1)));
        for tenth in 10..610 {
            assert!(!throttle.admit(Instant::ZERO + Duration::from_millis(tenth * 100)));
        }
        assert!(throttle.admit(second(61)));
        assert_eq!(throttle.take_suppressed(), 600);
        assert!(!throttle.admit(second(62)));
    }

    #[test]
    fn summary_is_due_at_the_end_of_an_overfull_window() {
        let mut throttle = LogThrottle::new(2);
        assert!(throttle.admit(second(5)) && throttle.admit(second(6)));
        assert_eq!(throttle.summary_due(), None);
        assert!(!throttle.admit(second(7)));
        assert_eq!(throttle.summary_due(), Some(second(65)));
        assert_eq!(throttle.take_suppressed(), 1);
        assert_eq!(throttle.summary_due(), None);
    }
}
