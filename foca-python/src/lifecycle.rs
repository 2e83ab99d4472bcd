//! Fork detection, the log and the exit status of a node, for the threads that call it.

use std::process;
use std::sync::OnceLock;

use pyo3::prelude::*;
use tracing::dispatcher::{DefaultGuard, WeakDispatch, set_default};

use crate::EndedError;

pub(crate) struct Lifecycle {
    process: u32,
    /// Weak, because the log ends when the node's thread drops it.
    log: WeakDispatch,
    /// The error that stopped the node, or `None` after a normal shutdown. Set when the node's
    /// thread exits.
    pub(crate) failure: OnceLock<Option<String>>,
}

impl Lifecycle {
    pub(crate) fn new(log: WeakDispatch) -> Self {
        Self {
            process: process::id(),
            log,
            failure: OnceLock::new(),
        }
    }

    /// Returns the error that stopped the node, if any. Blocks until the node's thread finishes.
    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.wait().clone()
    }

    /// Returns whether this process started the node. A forked child does not have the node's
    /// thread.
    pub(crate) fn is_here(&self) -> bool {
        self.process == process::id()
    }

    /// Starts a call to the node, whose warnings go to its log until the guard is dropped. Fails in
    /// a forked child.
    pub(crate) fn enter(&self) -> PyResult<Option<DefaultGuard>> {
        if self.is_here() {
            return Ok(self.log.upgrade().as_ref().map(set_default));
        }
        Err(EndedError::new_err(format!(
            "this node belongs to process {}: call join again after a fork",
            self.process
        )))
    }
}
