//! The error type of a graceful leave.

use std::fmt;

use foca_meta::FlushError;

use crate::macros::impl_error;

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
