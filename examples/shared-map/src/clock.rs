// SPDX-License-Identifier: CC0-1.0
//! Clocks and timers.

use std::time::{Duration, Instant, SystemTime};

use futures_util::future::BoxFuture;

/// The source of time. An executor's sleep function is one, such as `tokio::time::sleep` or
/// `smol::Timer::after`. A simulation implements all three methods.
pub trait Clock: Send + Sync + 'static {
    /// Waits for `duration`.
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()>;

    /// Reads the monotonic clock.
    fn now(&self) -> Instant {
        Instant::now()
    }

    /// Reads the wall clock.
    fn wall(&self) -> SystemTime {
        SystemTime::now()
    }
}

impl<S, F> Clock for S
where
    S: Fn(Duration) -> F + Send + Sync + 'static,
    F: Future + Send + 'static,
{
    fn sleep(&self, duration: Duration) -> BoxFuture<'static, ()> {
        let timer = self(duration);
        Box::pin(async { drop(timer.await) })
    }
}
