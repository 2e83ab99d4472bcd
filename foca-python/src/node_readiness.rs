//! A pollable object with which Python waits until the node has synchronized with the cluster.

use std::sync::Arc;

use foca_runtime_tokio::Handle;
use foca_runtime_tokio::error::ReadyError;
use pyo3::exceptions::PyConnectionError;
use pyo3::prelude::*;

use crate::lifecycle::Lifecycle;
use crate::pollable::Pollable;
use crate::wake_queue::Waker;

#[pyclass(module = "foca_cluster._native")]
pub(crate) struct Ready(Pollable<Result<(), ReadyError>>);

impl Ready {
    pub(crate) fn new(node: Handle, lifecycle: &Arc<Lifecycle>) -> PyResult<Self> {
        let mut ready = Box::pin(async move { node.ready().await.map(drop) });
        Pollable::new(lifecycle, move |cx| ready.as_mut().poll(cx)).map(Self)
    }
}

#[pymethods]
impl Ready {
    /// Returns `true` once the node is ready, or `false` if it stopped first, and must not be
    /// called again after either result. `None` means that the node is still joining: call again
    /// once `waker` has been called. Raises `ConnectionError` if the node is isolated.
    fn poll(&mut self, waker: &Waker) -> PyResult<Option<bool>> {
        match self.0.poll(waker)? {
            Some(Err(error @ ReadyError::Isolated { .. })) => {
                Err(PyConnectionError::new_err(error.to_string()))
            }
            result => Ok(result.map(|result| result.is_ok())),
        }
    }
}
