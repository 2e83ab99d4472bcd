//! Detection of a stalled driver, independent of the node lock.

use std::sync::Mutex;
use std::task::Waker;
use std::time::Duration;

use foca_core::{Config, Instant};

use crate::io::clock::Clock;
use crate::notify::lock;

/// Number of probe periods by which a driver must be late to count as stalled. Peers have started
/// to suspect the node by then.
const STALL_PERIODS: u32 = 5;

/// Lower limit of the stall timeout, so that a scheduling delay does not fail a health check if
/// probes are frequent.
const STALL_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Returns the time by which a driver must be late to count as stalled.
pub(crate) fn stall_timeout(config: &Config) -> Duration {
    let periods = config.probe_period.saturating_mul(STALL_PERIODS);
    periods
        .max(STALL_TIMEOUT_MIN)
        .saturating_add(config.pause_tolerance)
}

/// The result of the driver health check, [`Handle::liveness`](crate::Handle::liveness).
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Liveness {
    /// The driver is responsive. The node may still be partitioned, alone, or have left.
    Live,
    /// The driver is overdue by this long. Its executor is blocked, or it is stuck in a callback.
    Stalled(Duration),
    /// The driver has stopped, failed, or been dropped.
    Ended,
}

/// Tracks when the driver is next due to run.
///
/// It has a lock of its own because a driver can get stuck while it holds the node lock, for
/// example in a `tracing` subscriber that writes to a full pipe.
pub(crate) struct Watchdog {
    clock: Option<Clock>,
    state: Mutex<State>,
}

struct State {
    /// When the driver should run next. `None` while it waits for input without a timer.
    due: Option<Instant>,
    timeout: Duration,
    driver: Option<Waker>,
    has_ended: bool,
}

impl Watchdog {
    pub(crate) const fn new(now: Instant, clock: Option<Clock>, timeout: Duration) -> Self {
        let state = State {
            due: Some(now),
            timeout,
            driver: None,
            has_ended: false,
        };
        Self {
            clock,
            state: Mutex::new(state),
        }
    }

    /// Records the start of a poll. Until the driver goes idle, its delay is measured from `now`.
    pub(crate) fn on_poll(&self, now: Instant) {
        lock(&self.state).due = Some(now);
    }

    /// Records that the driver waits for input, or until `timer`.
    pub(crate) fn on_park(&self, timer: Option<Instant>, timeout: Duration, waker: &Waker) {
        // Wakers are foreign code, so they are cloned and dropped outside the lock.
        let waker = waker.clone();
        let mut state = lock(&self.state);
        state.due = timer;
        state.timeout = timeout;
        let replaced = state.driver.replace(waker);
        drop(state);
        drop(replaced);
    }

    pub(crate) fn on_end(&self) {
        let mut state = lock(&self.state);
        state.has_ended = true;
        let driver = state.driver.take();
        drop(state);
        drop(driver);
    }

    pub(crate) fn check(&self) -> Liveness {
        let now = self.clock.as_ref().map(Clock::now);
        let mut state = lock(&self.state);
        if state.has_ended {
            return Liveness::Ended;
        }
        let Some(now) = now else {
            return Liveness::Live;
        };
        let timeout = state.timeout;
        match state.due {
            Some(due) if now >= due + timeout => Liveness::Stalled(now.duration_since(due)),
            Some(due) if due <= now + timeout => Liveness::Live,
            // An idle driver looks like a stalled one until it has work. Waking it on demand avoids
            // a periodic timer on nodes without health checks.
            Some(_) | None => {
                state.due = Some(now);
                let driver = state.driver.take();
                drop(state);
                if let Some(driver) = driver {
                    driver.wake();
                }
                Liveness::Live
            }
        }
    }
}
