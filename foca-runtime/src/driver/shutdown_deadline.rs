//! The time budget and error type of a graceful leave.

use std::fmt;
use std::time::Duration;

use foca_core::Instant;
use foca_meta::FlushError;

use crate::macros::impl_error;

/// How long [`Handle::leave`](crate::Handle::leave) waits for peers to acknowledge recent user
/// events and metadata, in probe periods.
pub(crate) const FLUSH_PERIODS: u32 = 2;

/// Returns the deadline for peers to acknowledge user events and metadata, in a graceful leave that
/// must finish within `timeout`. The final third of `timeout` is reserved for the leave notice.
pub(crate) fn flush_deadline(now: Instant, timeout: Duration) -> Instant {
    now + timeout / 3 * 2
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
