//! Access to the leader election state under the node lock.

use std::time::Duration;

use foca_core::{Broadcasts, Codec, Instant, Status};

use crate::Addressable;
use crate::driver::shared::{LockedState, Phase, Shared};
use crate::election::ranking::Standings;
use crate::election::stability::Stability;
use crate::election::state::ElectionState;
use crate::node::Node;

/// Minimum time by which the driver must be overdue before leader election treats it as stalled,
/// however short the probe period is.
const STALL_MIN: Duration = Duration::from_secs(1);

impl<I, C, B> Shared<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Brings the election state up to date, creating it on first use, and runs `command` on it.
    /// Returns `None` if this node is no longer a member.
    pub(crate) fn elect<R>(
        &self,
        command: impl FnOnce(&mut ElectionState<I>, Instant, &Node<I, C, B>, &Stability) -> R,
    ) -> Option<R> {
        self.latest();
        self.command(|state, now| {
            if !state.is_member() {
                return None;
            }
            if state.election_state().is_none() {
                // Starts the periodic readiness check.
                state.node.readiness(now);
                let publisher = state.publisher.as_mut()?;
                publisher.start_elections(&state.node, &state.stability);
            }
            state.drain_node();
            let election_state = state.publisher.as_mut()?.election_state()?;
            let output = command(election_state, now, &state.node, &state.stability);
            state.drain_node();
            Some(output)
        })
    }

    /// Returns a snapshot of the election state, or `None` while this node cannot tell who leads.
    pub(crate) fn standings(&self) -> Option<Standings<I>> {
        self.elect(|election_state, now, node, _| {
            // After a stall, the application may run before the driver has detected it.
            let tolerance = (2 * node.config().probe_period).max(STALL_MIN);
            if node
                .poll_timeout()
                .is_some_and(|due| now >= due + tolerance)
            {
                election_state.on_stall(now);
            }
        })?;
        let mut state = self.lock();
        let publisher = state.publisher.as_mut()?;
        let view = publisher.view().clone();
        let election_state = publisher.election_state()?;
        election_state
            .is_settled()
            .then(|| election_state.standings(view))
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> LockedState<I, C, B> {
    pub(crate) fn election_state(&mut self) -> Option<&mut ElectionState<I>> {
        self.publisher.as_mut()?.election_state()
    }

    /// Advances the election state after the node has reported changes.
    pub(crate) fn run_elections(&mut self, now: Instant) {
        let is_member = self.is_member();
        let is_ready = is_member && self.node.is_ready();
        self.stability.update(now, is_ready, self.stats.stalls);
        let Some(election_state) = self
            .publisher
            .as_mut()
            .and_then(|views| views.election_state())
        else {
            return;
        };
        if let Some(next) = election_state.run(now, &mut self.node, &self.stability)
            && is_member
        {
            let _ = self.set_identity(now, next);
        }
    }

    fn is_member(&self) -> bool {
        let is_active = matches!(self.node.status(), Status::Alone | Status::Joined);
        is_active && self.phase == Phase::Running && !self.is_flushing
    }
}
