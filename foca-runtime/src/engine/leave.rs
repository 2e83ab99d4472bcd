//! Leaving and stopping.

use std::time::Duration;

use foca_core::{Broadcasts, Codec, IdentityError, Instant, Status};

use super::{Engine, Phase};
use crate::Addressable;
use crate::node::leave::{FLUSH_PERIODS, Stage, flush_deadline};

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Engine<I, C, B> {
    pub(crate) const fn phase(&self) -> Phase {
        self.phase
    }

    pub(super) fn is_member(&self) -> bool {
        let is_active = matches!(self.node.status(), Status::Alone | Status::Joined);
        is_active && self.phase == Phase::Running && !self.node.leaving.is_flushing()
    }

    pub(super) fn leave_now(&mut self) {
        let period = self.node.config().probe_period;
        self.start_leave(self.node.now() + period.saturating_mul(FLUSH_PERIODS));
    }

    /// Starts a graceful leave, which first flushes user events and metadata until `flush_by` at
    /// the latest.
    fn start_leave(&mut self, flush_by: Instant) {
        if self.node.status() == Status::Left {
            return;
        }
        let deadline = match self.phase {
            Phase::Running => flush_by,
            Phase::Stopping | Phase::Ended => self.node.now(),
        };
        // The flush must not wait for members that have already departed.
        self.update();
        self.node.start_flush(deadline);
        self.leave_if_flushed();
    }

    /// Starts sending the leave notice if the flush is over. Returns whether it did.
    pub(crate) fn leave_if_flushed(&mut self) -> bool {
        let has_left = self.node.leave_if_flushed();
        if let Some(publisher) = self.publisher_mut().filter(|_| has_left) {
            publisher.invalidate();
        }
        has_left
    }

    /// Completes a leave whose notices have all reached the network, and returns whether there was
    /// one. This ends a shutdown.
    pub(crate) fn finish_leave(&mut self) -> bool {
        let is_complete = self.node.leaving.advance(Stage::Notified, Stage::Complete);
        if is_complete && self.stop_by.is_some() {
            self.stop();
        }
        is_complete
    }

    pub(super) fn shut_down_now(&mut self, timeout: Duration) {
        let now = self.node.now();
        let by = now + timeout;
        self.start_leave(flush_deadline(now, timeout));
        // If an earlier leave is complete, report it again so that the driver stops.
        self.node.leaving.advance(Stage::Complete, Stage::Notified);
        self.stop_by = Some(self.stop_by.map_or(by, |earlier| earlier.min(by)));
    }

    /// Rejoins the cluster as `next`. This cancels a leave, but a shutdown leaves again.
    pub(crate) fn rejoin(&mut self, next: I) -> Result<(), IdentityError> {
        let now = self.node.now();
        if self.cancel_deferred_leave() && next == *self.node.identity() {
            return Ok(());
        }
        if self.node.leaving.is_flushing() && next == *self.node.identity() {
            // The core accepts the current identity again only after a leave.
            self.node.leave(now);
        }
        self.update();
        self.node.set_identity(now, next)?;
        if self.phase == Phase::Running {
            self.node.leaving.forget_recipients();
        }
        if let Some(by) = self.stop_by {
            self.start_leave(flush_deadline(now, by.duration_since(now)));
        }
        Ok(())
    }

    /// Makes the driver stop at its next poll.
    pub(crate) fn stop(&mut self) {
        if self.phase == Phase::Running {
            self.phase = Phase::Stopping;
        }
    }

    /// Records that the driver has stopped.
    pub(crate) fn end(&mut self) {
        self.phase = Phase::Ended;
        self.node.finish_flush();
        self.node.release_events();
        self.on_end();
    }
}
