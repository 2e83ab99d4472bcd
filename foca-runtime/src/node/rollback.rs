//! Signs that the process may have been restored from a snapshot of its virtual machine.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use foca_core::Instant;

/// Watches for stalls and for jumps of the wall clock.
pub(super) struct RollbackDetector {
    /// The longest time for which the node has not run, since the previous check.
    longest_pause: Duration,
    /// `None` in a simulation, whose runs must be reproducible.
    wall_clock: Option<fn() -> SystemTime>,
    /// The node's time and the wall clock at the previous check.
    checked: (Instant, SystemTime),
}

impl RollbackDetector {
    pub(super) fn new(now: Instant, wall_clock: Option<fn() -> SystemTime>) -> Self {
        Self {
            longest_pause: Duration::ZERO,
            wall_clock,
            checked: (now, wall_clock.map_or(UNIX_EPOCH, |read| read())),
        }
    }

    /// Returns the Unix time. In a simulation, that is `now`.
    pub(super) fn unix_time(&self, now: Instant) -> Duration {
        match self.wall_clock {
            Some(read) => distance(read(), UNIX_EPOCH),
            None => now.duration_since(Instant::ZERO),
        }
    }

    pub(super) fn on_pause(&mut self, pause: Duration) {
        self.longest_pause = self.longest_pause.max(pause);
    }

    /// Returns a value that differs between copies of the process, if there was a pause or a jump
    /// of at least `tolerance` since the previous check.
    pub(super) fn check(&mut self, now: Instant, tolerance: Duration) -> Option<u64> {
        let has_stalled = std::mem::take(&mut self.longest_pause) >= tolerance;
        let Some(wall) = self.wall_clock.map(|read| read()) else {
            return has_stalled.then_some(0);
        };
        let (then, wall_then) = std::mem::replace(&mut self.checked, (now, wall));
        let expected = wall_then.checked_add(now.duration_since(then));
        let has_jumped = expected.is_none_or(|expected| distance(wall, expected) >= tolerance);
        (has_stalled || has_jumped).then(|| distance(wall, UNIX_EPOCH).as_nanos() as u64)
    }
}

fn distance(a: SystemTime, b: SystemTime) -> Duration {
    a.duration_since(b).unwrap_or_else(|error| error.duration())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    thread_local!(static WALL_SECONDS: Cell<u64> = const { Cell::new(1_000) });

    #[test]
    fn wall_clock_jumps_are_reported_once_in_either_direction() {
        let wall_clock = || UNIX_EPOCH + Duration::from_secs(WALL_SECONDS.get());
        let mut detector = RollbackDetector::new(Instant::ZERO, Some(wall_clock));
        let times = [
            (10, 1_011),
            (20, 1_100),
            (30, 1_110),
            (40, 1_050),
            (900, 1_910),
        ];
        let signs = times.map(|(seconds, wall_seconds)| {
            WALL_SECONDS.set(wall_seconds);
            let now = Instant::ZERO + Duration::from_secs(seconds);
            detector.check(now, Duration::from_secs(2))
        });
        assert_eq!(
            signs.map(|sign| sign.is_some()),
            [false, true, false, true, false]
        );
        assert_ne!(signs[1], signs[3]);
    }
}
