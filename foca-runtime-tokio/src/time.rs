//! The clock and timer of tokio.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use foca_runtime::io::{Clock, Instant, TimeSource};
use tokio::runtime;
use tokio::task::yield_now;
use tokio::time::{self, Sleep};

/// A clock and timer backed by tokio. The clock starts when the value is created.
#[derive(Debug)]
pub struct TokioTime {
    origin: time::Instant,
    sleep: Pin<Box<Sleep>>,
}

impl TokioTime {
    /// Creates a timer on the current runtime.
    ///
    /// # Errors
    ///
    /// Fails if called outside a tokio runtime.
    ///
    /// # Panics
    ///
    /// Panics if the runtime was built without time enabled.
    pub fn new() -> io::Result<Self> {
        current_runtime()?;
        let origin = time::Instant::now();
        Ok(Self {
            origin,
            sleep: Box::pin(time::sleep_until(origin)),
        })
    }
}

pub(crate) fn current_runtime() -> io::Result<runtime::Handle> {
    runtime::Handle::try_current().map_err(|_| {
        io::Error::other("no tokio runtime: call this from within one, e.g. under #[tokio::main]")
    })
}

impl TimeSource for TokioTime {
    fn now(&self) -> Instant {
        Instant::ZERO + self.origin.elapsed()
    }

    fn poll_sleep(&mut self, cx: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        let since_origin = Duration::from_micros(deadline.as_micros());
        // A deadline that overflows the system clock never expires.
        if let Some(deadline) = self.origin.checked_add(since_origin)
            && deadline != self.sleep.deadline()
        {
            self.sleep.as_mut().reset(deadline);
        }
        self.sleep.as_mut().poll(cx)
    }

    /// Yields so that tokio checks for I/O first. A task that only wakes itself is polled up to 61
    /// times before that check.
    fn give_way(&mut self, cx: &mut Context<'_>) {
        // One poll is enough: it hands the waker to the scheduler.
        let _ = pin!(yield_now()).poll(cx);
    }

    fn clock(&self) -> Clock {
        let origin = self.origin;
        Clock::new(move || Instant::ZERO + origin.elapsed())
            .with_suspended(foca_runtime::io::suspended)
            .with_wall_clock(std::time::SystemTime::now)
    }
}
