//! What Python waits for, through a file descriptor.

use std::mem;
use std::sync::Arc;
use std::task::{Context, Poll};

use pyo3::prelude::*;

use crate::EndedError;
use crate::lifecycle::Lifecycle;
use crate::wakeup::WakeupFd;

type Source<T> = Box<dyn FnMut(&mut Context<'_>) -> Poll<T> + Send + Sync>;

/// Something that is there now or later.
pub(crate) struct Pollable<T> {
    /// `None` only while it is dropped.
    source: Option<Source<T>>,
    lifecycle: Arc<Lifecycle>,
    wakeup: WakeupFd,
}

impl<T> Pollable<T> {
    pub(crate) fn new(
        lifecycle: &Arc<Lifecycle>,
        source: impl FnMut(&mut Context<'_>) -> Poll<T> + Send + Sync + 'static,
    ) -> PyResult<Self> {
        lifecycle.check_process()?;
        Ok(Self {
            source: Some(Box::new(source)),
            lifecycle: Arc::clone(lifecycle),
            wakeup: WakeupFd::new()?,
        })
    }

    /// Returns it if it is there. After `None`, `fileno` becomes readable when it is.
    pub(crate) fn poll(&mut self) -> PyResult<Option<T>> {
        self.lifecycle.check_process()?;
        let waker = self.wakeup.rearm();
        let poll = self.source.as_mut();
        let poll = poll.map(|source| source(&mut Context::from_waker(&waker)));
        Ok(match poll {
            Some(Poll::Ready(value)) => Some(value),
            Some(Poll::Pending) | None => None,
        })
    }

    pub(crate) fn fileno(&self) -> i32 {
        self.wakeup.fileno()
    }
}

impl<T> Pollable<Option<Vec<T>>> {
    /// The next items. An empty list means that the member has left.
    pub(crate) fn next(&mut self) -> PyResult<Option<Vec<T>>> {
        match self.poll()? {
            None => Ok(None),
            Some(Some(items)) => Ok(Some(items)),
            Some(None) => match self.lifecycle.failure() {
                Some(failure) => Err(EndedError::new_err(failure)),
                None => Ok(Some(Vec::new())),
            },
        }
    }
}

impl<T> Drop for Pollable<T> {
    fn drop(&mut self) {
        // In a forked process a lock may be held for ever by a thread that exists only in the parent.
        if !self.lifecycle.is_here() {
            mem::forget(self.source.take());
        }
    }
}
