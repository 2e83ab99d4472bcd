//! The wait of a graceful leave for the shards, and then for the jobs.

use std::time::Duration;

use foca_core::{Broadcasts, Codec};

use crate::Addressable;
use crate::coordination::shards::groups::{Groups, Leave};
use crate::engine::{Engine, Phase};

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Engine<I, C, B> {
    /// Starts a graceful leave once the shards allow it. The driver keeps running.
    pub(crate) fn leave(&mut self) {
        if !self.defer_to_shards(Leave::Only) {
            self.leave_now();
        }
    }

    /// Starts a graceful leave once the shards and then the jobs allow it, after which the driver
    /// stops. From then on it stops after `timeout` at the latest.
    pub(crate) fn shut_down(&mut self, timeout: Duration) {
        if self.is_shutting_down() || !self.defer_to_shards(Leave::AndStop(timeout)) {
            self.shut_down_after_jobs(timeout);
        }
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        let is_leaving = self.stop_by.is_some() || self.coordination.scheduler.is_leaving();
        is_leaving || self.phase != Phase::Running
    }

    /// Cancels a leave that waits for the shards, unless it is a shutdown. Returns whether it did.
    pub(in crate::engine) fn cancel_deferred_leave(&mut self) -> bool {
        self.shards_mut().is_some_and(Groups::cancel_leave)
    }

    fn defer_to_shards(&mut self, leave: Leave) -> bool {
        let (now, is_member) = (self.node.now(), self.is_member());
        let shards = self.shards_mut().filter(|_| is_member);
        shards.is_some_and(|shards| shards.defer_leave(now, leave))
    }

    pub(super) fn shut_down_after_jobs(&mut self, timeout: Duration) {
        let may_wait = self.stop_by.is_none() && self.phase == Phase::Running;
        if !may_wait
            || !self
                .coordination
                .scheduler
                .defer_leave(self.node.now(), timeout)
        {
            self.shut_down_now(timeout);
        }
    }

    /// Starts the graceful leave that has waited for the jobs.
    pub(crate) fn on_jobs_finished(&mut self) {
        if let Some(timeout) = self.coordination.scheduler.take_leave_timeout() {
            self.shut_down_now(timeout);
        }
    }
}
