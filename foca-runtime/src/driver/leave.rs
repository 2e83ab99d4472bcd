//! The outcome and the time budget of a graceful leave.

use std::fmt;
use std::time::Duration;

use foca_core::Instant;
use foca_meta::FlushError;

use crate::macros::plain_error;

/// Probe periods that [`Handle::leave`](crate::Handle::leave), which has no timeout, allows for the flush.
pub(crate) const FLUSH_PERIODS: u32 = 2;

/// The end of the flush for a leave that has to finish within `timeout`. The last third is kept for the leave itself.
pub(crate) fn flush_deadline(now: Instant, timeout: Duration) -> Instant {
    now + timeout / 3 * 2
}

/// Why a graceful leave was incomplete. The member has stopped all the same.
#[derive(Clone, Copy, Eq, PartialEq)]
#[non_exhaustive]
pub enum LeaveError {
    /// Events or metadata of this member may not have reached every peer.
    Unflushed(FlushError),
    /// The leave could not be sent to any peer, so they will report a crash.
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

plain_error!(LeaveError, TimedOut);
