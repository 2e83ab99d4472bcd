//! The clock and timer of async-io.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{self, Duration};

use async_io::Timer;
use foca_runtime::io::{Clock, Instant, TimeSource};

/// A clock and timer backed by async-io. The clock starts when the value is created.
#[derive(Debug)]
pub struct SmolTime {
    origin: time::Instant,
    timer: Timer,
    armed: Option<Instant>,
}

impl SmolTime {
    /// Creates a timer.
    #[must_use]
    pub fn new() -> Self {
        Self {
            origin: time::Instant::now(),
            timer: Timer::never(),
            armed: None,
        }
    }
}

impl Default for SmolTime {
    fn default() -> Self {
        Self::new()
    }
}

impl TimeSource for SmolTime {
    fn now(&self) -> Instant {
        Instant::ZERO + self.origin.elapsed()
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        if self.armed != Some(deadline) {
            let since_origin = Duration::from_micros(deadline.as_micros());
            // A deadline that overflows the system clock never expires.
            match self.origin.checked_add(since_origin) {
                Some(at) => self.timer.set_at(at),
                None => self.timer = Timer::never(),
            }
            self.armed = Some(deadline);
        }
        Pin::new(&mut self.timer)
            .poll(cx)
            .map(|_| self.armed = None)
    }

    fn clock(&self) -> Clock {
        let origin = self.origin;
        Clock::new(move || Instant::ZERO + origin.elapsed())
            .with_suspended(foca_runtime::io::suspended)
            .with_wall_clock(time::SystemTime::now)
    }
}
