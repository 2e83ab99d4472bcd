//! In which process a member runs, and why it ended.

use std::process;
use std::sync::OnceLock;

use pyo3::prelude::*;

use crate::EndedError;

pub(crate) struct Lifecycle {
    process: u32,
    /// Set at its end.
    pub(crate) failure: OnceLock<Option<String>>,
}

impl Lifecycle {
    /// For a member that begins in this process.
    pub(crate) fn new() -> Self {
        Self {
            process: process::id(),
            failure: OnceLock::new(),
        }
    }

    /// Why the member ended, if it was not asked to. Call it only after its end, because it waits
    /// for the thread to finish.
    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.wait().clone()
    }

    /// Whether this process runs the member. A forked process has only a copy without a thread.
    pub(crate) fn is_here(&self) -> bool {
        self.process == process::id()
    }

    pub(crate) fn check_process(&self) -> PyResult<()> {
        if self.is_here() {
            return Ok(());
        }
        Err(EndedError::new_err(format!(
            "this member belongs to process {}, from which this one was forked: join again in this one",
            self.process
        )))
    }
}
