//! Clocks and timers.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use foca_core::Instant;

/// A shareable function that reads the time of an [`Io`](crate::io::Io) from any thread.
#[derive(Clone)]
pub struct Clock {
    now: Arc<dyn Fn() -> Instant + Send + Sync>,
    suspended: fn() -> Duration,
    pub(crate) wall_clock: Option<fn() -> SystemTime>,
}

impl Clock {
    /// Creates a clock that calls `now`, which must agree with [`Io::now`](crate::io::Io::now).
    pub fn new(now: impl Fn() -> Instant + Send + Sync + 'static) -> Self {
        Self {
            now: Arc::new(now),
            suspended: || Duration::ZERO,
            wall_clock: None,
        }
    }

    /// Sets the function behind [`Io::suspended`](crate::io::Io::suspended), usually
    /// [`suspended`](crate::io::suspended()). Without it, a leader whose machine resumes still leads
    /// until its driver has run.
    #[must_use]
    pub fn with_suspended(self, suspended: fn() -> Duration) -> Self {
        Self { suspended, ..self }
    }

    /// Sets the wall clock that runs in step with this one. Without it, a node with a fixed random
    /// seed assumes virtual time, and ignores jumps of the system's clock.
    #[doc(hidden)]
    #[must_use]
    pub fn with_wall_clock(mut self, wall_clock: fn() -> SystemTime) -> Self {
        self.wall_clock = Some(wall_clock);
        self
    }

    pub(crate) fn suspended(&self) -> Duration {
        (self.suspended)()
    }

    /// Returns the current time.
    #[must_use]
    pub fn now(&self) -> Instant {
        (self.now)()
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Clock").field(&self.now()).finish()
    }
}

/// The clock and timer of an executor, which [`TransportIo`](crate::io::TransportIo) combines with
/// a transport. Each method has the contract of the [`Io`](crate::io::Io) method of the same name.
pub trait TimeSource {
    /// Returns the current time.
    fn now(&self) -> Instant;

    /// Returns `Ready` once `deadline` has passed.
    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()>;

    /// Returns the clock behind [`now`](Self::now), for use on other threads.
    fn clock(&self) -> Clock;

    /// Returns the total time that the machine has spent suspended.
    fn suspended(&self) -> Duration {
        crate::io::suspended()
    }

    /// Yields to the executor.
    fn give_way(&mut self, cx: &mut Context<'_>) {
        cx.waker().wake_by_ref();
    }
}
