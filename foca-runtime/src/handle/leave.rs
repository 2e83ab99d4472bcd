//! The graceful leave, and its error type.

use std::fmt;
use std::future::poll_fn;
use std::time::Duration;

use foca_core::{Broadcasts, Codec};
use foca_meta::FlushError;

use crate::macros::impl_error;
use crate::{Addressable, Handle};

/// # Leaving
impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Handle<I, C, B> {
    /// Flushes recent user events and metadata, leaves the cluster and stops the driver, which
    /// frees the port. It waits for the guards of [shards](crate::Shards) and for running
    /// [jobs](crate::Election::every), and then completes within `timeout`, provided that the driver
    /// is polled.
    ///
    /// Call it before the process exits, or peers report this node as failed. The flush waits until
    /// every active peer has acknowledged the data, for at most two thirds of `timeout`. It is
    /// skipped if there is nothing to flush.
    ///
    /// # Errors
    ///
    /// See [`LeaveError`]. A failed flush is also logged as a warning.
    ///
    /// # Cancel safety
    ///
    /// Nothing happens until the future is first polled. From then on the node shuts down even if
    /// the future is dropped, and rejects new user events once no job runs. Call it again to wait for
    /// the result.
    #[doc(alias("shutdown", "leave_cluster"))]
    pub async fn leave_gracefully(&self, timeout: Duration) -> Result<(), LeaveError> {
        let shared = self.shared();
        shared.command(|state, _| state.engine.shut_down(timeout));
        let events = shared.events.watch();
        poll_fn(|cx| events.poll_until(cx, |queue| queue.ended)).await;
        self.with_node(|node| match node.leaving.flush_error() {
            Some(error) => Err(LeaveError::Unflushed(error)),
            None if node.members().len() == 0 || node.leaving.recipients() > 0 => Ok(()),
            None => Err(LeaveError::NotSent),
        })
    }
}

/// An incomplete graceful leave. The node has stopped regardless.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum LeaveError {
    /// Recent user events or metadata of this node may not have reached every peer.
    Unflushed(FlushError),
    /// The leave notice could not be sent to any peer, so peers will report this node as failed.
    NotSent,
}

impl fmt::Display for LeaveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unflushed(error) => error.fmt(f),
            Self::NotSent => f.write_str("the leave could not be sent to any peer"),
        }
    }
}

impl_error!(LeaveError, TimedOut);
