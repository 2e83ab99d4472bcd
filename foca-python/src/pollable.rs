//! Futures and streams that Python polls.

use std::mem;
use std::sync::Arc;
use std::task::{Context, Poll};

use pyo3::prelude::*;

use crate::EndedError;
use crate::lifecycle::Lifecycle;
use crate::wake_queue::Waker;

type Source<T> = Box<dyn FnMut(&mut Context<'_>) -> Poll<T> + Send + Sync>;

/// A future or stream of a node, which only the process that started the node may poll or drop.
pub(crate) struct Pollable<T> {
    /// The function that polls the future or stream. It is `None` only during `drop`.
    source: Option<Source<T>>,
    lifecycle: Arc<Lifecycle>,
}

impl<T> Pollable<T> {
    pub(crate) fn new(
        lifecycle: &Arc<Lifecycle>,
        source: impl FnMut(&mut Context<'_>) -> Poll<T> + Send + Sync + 'static,
    ) -> PyResult<Self> {
        lifecycle.enter()?;
        Ok(Self {
            source: Some(Box::new(source)),
            lifecycle: Arc::clone(lifecycle),
        })
    }

    /// Polls the future or stream, and returns its value. `None` means that the value is not ready:
    /// call again once `waker` has been called.
    pub(crate) fn poll(&mut self, waker: &Waker) -> PyResult<Option<T>> {
        let _log = self.lifecycle.enter()?;
        let poll = self.source.as_mut();
        let poll = poll.map(|source| source(&mut Context::from_waker(&waker.0)));
        Ok(match poll {
            Some(Poll::Ready(value)) => Some(value),
            Some(Poll::Pending) | None => None,
        })
    }
}

impl<T> Pollable<Option<Vec<T>>> {
    /// Returns the stream's next batch of values, or `None` if none is ready. An empty batch means
    /// that the node has left the cluster.
    pub(crate) fn next(&mut self, waker: &Waker) -> PyResult<Option<Vec<T>>> {
        match self.poll(waker)? {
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
        // Leak it after a fork, because a thread of the parent may have held a lock that its
        // destructor needs.
        if !self.lifecycle.is_here() {
            mem::forget(self.source.take());
        }
    }
}
