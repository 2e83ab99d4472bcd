//! The ticks of a periodic job.

use std::mem;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use foca_runtime_tokio::Ticks;
use pyo3::prelude::*;

use crate::EndedError;
use crate::election::Election;
use crate::lifecycle::Lifecycle;
use crate::wake_queue::Waker;

#[pyclass(frozen, module = "foca_cluster._native")]
pub(crate) struct Job {
    /// It is `None` only during `drop`.
    ticks: Option<Ticks>,
    lifecycle: Arc<Lifecycle>,
}

impl Job {
    fn with<T>(&self, call: impl FnOnce(&Ticks) -> T) -> PyResult<T> {
        let _log = self.lifecycle.enter()?;
        let output = self.ticks.as_ref().map(call);
        output.ok_or_else(|| EndedError::new_err("the job was dropped"))
    }
}

#[pymethods]
impl Job {
    #[new]
    fn new(election: &Election, name: &str, period: u64, timeout: f64) -> PyResult<Self> {
        let (period, timeout) = (Duration::from_secs(period), saturated(timeout));
        let ticks = election.with(|election| Ticks::new(election, name, period, timeout))?;
        let ticks =
            ticks.ok_or_else(|| EndedError::new_err("this member is leaving the cluster"))?;
        Ok(Self {
            ticks: Some(ticks),
            lifecycle: Arc::clone(&election.lifecycle),
        })
    }

    /// Returns the tick to run now, or an empty list once the node has stopped. `None` means that no
    /// tick is due: call again once `waker` has been called.
    fn poll(&self, waker: &Waker) -> PyResult<Option<Vec<u64>>> {
        self.with(
            |ticks| match ticks.poll_next(&mut Context::from_waker(&waker.0)) {
                Poll::Ready(tick) => Some(Vec::from_iter(tick)),
                Poll::Pending => None,
            },
        )
    }

    fn finish(&self, has_failed: bool) -> PyResult<()> {
        self.with(|ticks| ticks.finish(has_failed))
    }

    fn detach(&self) -> PyResult<()> {
        self.with(Ticks::detach)
    }

    fn reconfigure(&self, election: &Election, timeout: f64) -> PyResult<()> {
        election
            .with(|election| self.with(|ticks| ticks.reconfigure(election, saturated(timeout))))?
    }

    fn remove(&self) -> PyResult<()> {
        self.with(Ticks::remove)
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        // Leak it after a fork, because a thread of the parent may have held a lock that its
        // destructor needs.
        if !self.lifecycle.is_here() {
            mem::forget(self.ticks.take());
        }
    }
}

fn saturated(seconds: f64) -> Duration {
    let time = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
    time.max(Duration::from_nanos(1))
}
