//! Fork detection and the exit status of a node.

use std::process;
use std::sync::OnceLock;

use pyo3::prelude::*;

use crate::EndedError;

pub(crate) struct Lifecycle {
    process: u32,
    /// The error that stopped the node, or `None` after a normal shutdown. Set when the node's
    /// thread exits.
    pub(crate) failure: OnceLock<Option<String>>,
}

impl Lifecycle {
    pub(crate) fn new() -> Self {
        Self {
            process: process::id(),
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

    pub(crate) fn check_process(&self) -> PyResult<()> {
        if self.is_here() {
            return Ok(());
        }
        Err(EndedError::new_err(format!(
            "this node belongs to process {}: call join again after a fork",
            self.process
        )))
    }
}
