//! The progress of a graceful leave.

use std::collections::BTreeSet;
use std::time::Duration;

use foca_core::Instant;
use foca_meta::FlushError;

/// The stages of a graceful leave, in order.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Stage {
    /// The node has not started to leave under its current identity.
    Staying,
    /// Peers have yet to acknowledge recent user events and metadata.
    Flushing,
    /// The leave notice is being retransmitted.
    Notifying,
    /// The last leave notice has been handed out, but may still wait for the socket.
    Notified,
    Complete,
}

pub(crate) struct Leave<A> {
    pub(super) stage: Stage,
    /// Whether the current outgoing datagram is a leave notice. Every datagram is one once the node
    /// has left.
    pub(super) is_sending_notice: bool,
    /// The addresses that a leave notice was sent to.
    recipients: BTreeSet<A>,
    /// Set if peers did not acknowledge all events and metadata before the most recent leave.
    flush_error: Option<FlushError>,
}

impl<A: Ord> Leave<A> {
    pub(super) const fn new() -> Self {
        Self {
            stage: Stage::Staying,
            is_sending_notice: false,
            recipients: BTreeSet::new(),
            flush_error: None,
        }
    }

    /// Moves from one stage to another. Returns `false` if the leave is not at `from`.
    pub(crate) fn advance(&mut self, from: Stage, to: Stage) -> bool {
        let is_at = self.stage == from;
        if is_at {
            self.stage = to;
        }
        is_at
    }

    pub(super) fn on_flushed(&mut self, result: Result<(), FlushError>) {
        self.stage = Stage::Notifying;
        self.flush_error = result.err();
        if let Err(error) = result {
            tracing::warn!("graceful leave is incomplete: {error}");
        }
    }

    /// Records that the current outgoing datagram was sent to `to`.
    pub(crate) fn on_sent(&mut self, to: A) {
        if self.is_sending_notice {
            self.recipients.insert(to);
        }
    }

    pub(crate) fn forget_recipients(&mut self) {
        self.recipients.clear();
    }

    pub(crate) const fn stage(&self) -> Stage {
        self.stage
    }

    pub(crate) fn is_flushing(&self) -> bool {
        self.stage == Stage::Flushing
    }

    pub(crate) fn recipients(&self) -> usize {
        self.recipients.len()
    }

    pub(crate) const fn flush_error(&self) -> Option<FlushError> {
        self.flush_error
    }
}

/// How long [`Handle::leave`](crate::Handle::leave) waits for peers to acknowledge recent user
/// events and metadata, in probe periods.
pub(crate) const FLUSH_PERIODS: u32 = 2;

/// Returns the deadline for peers to acknowledge user events and metadata, in a graceful leave that
/// must finish within `timeout`. The final third of `timeout` is reserved for the leave notice.
pub(crate) fn flush_deadline(now: Instant, timeout: Duration) -> Instant {
    now + timeout / 3 * 2
}
