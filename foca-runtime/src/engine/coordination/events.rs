//! The calls through which the engine and the driver keep coordination up to date.

use std::time::Duration;

use foca_core::{Broadcasts, Codec, Instant};
use foca_meta::{QueryError, UserEvent};

use crate::coordination::shards::groups::Groups;
use crate::engine::{Engine, Observers};
use crate::{Addressable, MemberView};

/// The calls of the engine.
impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Engine<I, C, B> {
    pub(in crate::engine) fn coordination_timeout(&self) -> Option<Instant> {
        let handover_delay = self.node.config().handover_delay;
        let timeouts = [
            self.election()
                .and_then(|it| it.poll_timeout(handover_delay)),
            self.coordination.scheduler.poll_timeout(),
            self.shards().and_then(Groups::poll_timeout),
        ];
        timeouts.into_iter().flatten().min()
    }

    /// Passes on the changes of the view.
    pub(in crate::engine) fn on_view_updated(&mut self) {
        if let Some(hooks) = &self.hooks {
            (hooks.feed)(self);
        }
    }

    pub(in crate::engine) fn on_user_event(&mut self, event: &UserEvent<I>) {
        if let Some(election) = self.election_mut() {
            election.on_user_event(event);
        }
    }

    /// Handles a completed query, which may be a ping of the election or of the shards.
    pub(in crate::engine) fn on_response(&mut self, query_id: u32, error: Option<&QueryError>) {
        let now = self.node.now();
        if let Some(election) = self.election_mut() {
            election.on_response(now, query_id, error);
        }
        if let Some(shards) = self.shards_mut() {
            shards.on_response(now, query_id, error);
        }
        self.coordination.scheduler.on_response(now);
    }

    /// Runs the election, once the node is drained.
    pub(in crate::engine) fn on_node_drained(&mut self) {
        let is_ready = self.is_member() && self.node.join_progress().may_elect();
        self.coordination
            .stability
            .update(self.node.now(), is_ready);
        if let Some(hooks) = &self.hooks {
            (hooks.run)(self);
        }
    }

    /// Passes the changes of the election to the jobs, the shards and the view. Returns whether the
    /// result of an election may have changed.
    pub(in crate::engine) fn propagate_election_changes(&mut self) -> bool {
        let now = self.node.now();
        let Some(observers) = Observers::of(&mut self.observers) else {
            return false;
        };
        let Some(election) = &mut observers.elections.state else {
            return false;
        };

        let has_changed = election.take_changed();
        if election.take_new_work() || has_changed {
            self.coordination.scheduler.on_change(now);
            observers.elections.shards.on_change(now);
        }
        if has_changed {
            observers.publisher.hold(election.awaited_voters());
            if election.majorities().next().is_some() {
                self.coordination.scheduler.wake(now);
            }
        }
        has_changed
    }

    pub(in crate::engine) fn on_forget(&mut self, is_meant: &impl Fn(&MemberView<I>) -> bool) {
        if let Some(election) = self.election_mut() {
            election.forget(is_meant);
        }
    }

    pub(in crate::engine) fn on_end(&mut self) {
        self.coordination.scheduler.clear();
    }
}

/// The calls of the driver.
impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Engine<I, C, B> {
    /// Handles a stall of the process that has just ended.
    pub(crate) fn on_stall(&mut self, now: Instant, length: Duration) {
        self.restart_handover_delay();
        self.coordination
            .stalls
            .on_stall(now, length, self.node.config());
        if let Some(election) = self.election_mut() {
            election.on_stall();
        }
    }

    /// Handles a system suspend that has just ended, and that the clock has skipped.
    pub(crate) fn on_suspension(&mut self, length: Duration) {
        let now = self.node.now();
        if let Some(shards) = self.shards_mut().filter(|_| !length.is_zero()) {
            shards.on_suspension(now, length);
        }
    }

    /// Steps down if this node keeps stalling while its peers run. A follower does so too, because
    /// it may be the next in line.
    pub(crate) fn on_refutation(&mut self) {
        let stalls = &mut self.coordination.stalls;
        if stalls.on_refutation(self.node.now(), self.node.config())
            && let Some(hooks) = &self.hooks
        {
            (hooks.step_down)(self);
        }
    }

    /// Handles the direct ack of a probe, which counts towards the leases.
    pub(crate) fn on_probe_ack(&mut self, rtt: Duration) {
        if let Some(observers) = Observers::of(&mut self.observers)
            && let Some(peer) = self.node.round_trip_peer()
        {
            observers
                .elections
                .shards
                .on_probe_ack(self.node.now(), peer, rtt);
        }
    }

    /// Handles the sending of all queued datagrams. Returns whether to wake the tasks of the jobs.
    pub(crate) fn on_sent(&mut self) -> bool {
        self.coordination.scheduler.on_sent()
    }

    pub(crate) fn are_jobs_due(&self, now: Instant) -> bool {
        self.coordination.scheduler.is_due(now)
    }

    pub(crate) fn are_shards_due(&self, now: Instant) -> bool {
        let due = self.shards().and_then(Groups::poll_timeout);
        due.is_some_and(|due| due <= now)
    }
}
