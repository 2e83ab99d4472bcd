//! The engine's part in elections: it feeds their state, and carries out its actions.

use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use foca_core::{Accept, Broadcasts, Codec, Instant, Wire};
use foca_meta::{MetaError, PING_QUERY};

use crate::Addressable;
use crate::config::stall_threshold;
use crate::coordination::election::ranking::Standings;
use crate::coordination::election::record::Record;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::election::stability::Stability;
use crate::coordination::election::state::ElectionState;
use crate::coordination::election::{ANTI_ENTROPY_PERIODS, Action, Context, Probes};
use crate::engine::{Engine, Hooks, Observers};
use crate::node::Node;

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Engine<I, C, B> {
    pub(crate) fn election(&self) -> Option<&ElectionState<I>> {
        self.observers
            .as_deref()?
            .borrow()
            .elections
            .state
            .as_deref()
    }

    pub(super) fn election_mut(&mut self) -> Option<&mut ElectionState<I>> {
        Observers::of(&mut self.observers)?
            .elections
            .state
            .as_deref_mut()
    }

    /// Brings the election state up to date, creating it on first use, and runs `command` on it.
    /// Returns `None` if this node has no view, or is no longer a member.
    pub(crate) fn elect<R>(
        &mut self,
        command: impl FnOnce(&mut ElectionState<I>, &Context<'_, I>) -> R,
    ) -> Option<R> {
        if !self.is_member() {
            return None;
        }
        let observers = Observers::of(&mut self.observers)?;
        if observers.elections.state.is_none() {
            // Starts the periodic readiness check.
            let now = self.node.now();
            self.node.readiness(now);
            let participants = observers.publisher.report_changes(&self.node);
            let election = ElectionState::new(now, self.node.identity(), participants);
            observers.elections.state = Some(Box::new(election));
            self.hooks = Some(Hooks {
                feed: Self::feed_election,
                run: Self::run_election,
                step_down: Self::step_down_after_stalls,
            });
        }

        self.update();
        let election = Observers::of(&mut self.observers)?
            .elections
            .state
            .as_mut()?;
        let output = command(election, &context(&self.node, &self.coordination.stability));
        self.update();
        Some(output)
    }

    /// Returns the inputs to an election, or `None` while a read would be of no use.
    /// `suspended` is the total time that the machine has been suspended.
    pub(crate) fn standings(
        &mut self,
        spec: &Arc<ElectionSpec<I>>,
        suspended: Duration,
    ) -> Option<Standings<I>> {
        // After a stall, the application may run before the driver has detected it. Only the driver
        // records it, or one stall would count as two.
        let now = self.node.now();
        let overdue = now.duration_since(self.node.poll_timeout().unwrap_or(now));
        let known = self.suspended.max(self.coordination.suspended_at_read);
        if overdue + suspended.saturating_sub(known) >= stall_threshold(self.node.config()) {
            self.coordination.suspended_at_read = suspended;
            self.restart_handover_delay();
        }

        // The node may not have been a member when the election was created.
        self.elect(|election, _| _ = election.campaigns.get_or_start(spec))?;
        let config = self.node.config();
        let accepts_foca2 = config.wire == Wire::Foca2 || config.accept == Accept::Both;
        let view = self.publisher()?.view().clone();
        self.election_mut()?.standings(spec, view, accepts_foca2)
    }

    /// Describes a quorum that has been too small for its candidates for a while.
    pub(crate) fn small_quorum(&self, now: Instant) -> Option<String> {
        let mut campaigns = self.election()?.campaigns.iter();
        campaigns.find_map(|campaign| campaign.small_quorum(now))
    }

    /// Restarts the handover delay, because the view may be stale after a stall of the process.
    pub(super) const fn restart_handover_delay(&mut self) {
        self.coordination.stability.ready_since = None;
    }
}

/// The [`Hooks`]. A direct call from membership would link them into every program.
impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Engine<I, C, B> {
    fn feed_election(&mut self) {
        if let Some(observers) = Observers::of(&mut self.observers)
            && let Some(election) = &mut observers.elections.state
        {
            for change in observers.publisher.drain_changes(&self.node) {
                election.on_change(self.node.now(), change);
            }
        }
    }

    fn run_election(&mut self) {
        let (now, is_member) = (self.node.now(), self.is_member());
        let (node, coordination) = (&mut self.node, &mut self.coordination);
        let observers = Observers::of(&mut self.observers);
        let Some(election) = observers.and_then(|it| it.elections.state.as_mut()) else {
            return;
        };

        let probes = Probes {
            has_failed: node.take_probe_failure(),
            is_indirect: node.core().is_probing_indirectly(),
            seems_cut_off: node.diagnostics().probe_failures.seems_cut_off(),
        };
        election.on_probes(now, probes, node.config());
        election.run(&context(node, &coordination.stability));

        while let Some(action) = election.poll_action() {
            match action {
                Action::Ping(peer) => {
                    let (timeout, is_slow) = election.ping_timeout(now, &peer, node.config());
                    let sent = node.query(now, &peer, (PING_QUERY, &[]), timeout);
                    election.on_ping(now, peer, is_slow, &sent);
                }
                Action::Publish(record) => match publish_record(node, record) {
                    Ok(is_whole) => {
                        election.on_published();
                        coordination.receipts_omitted += u64::from(!is_whole);
                        if !is_whole && coordination.record_log.admit(now) {
                            tracing::warn!(
                                "a change of leader can lose or repeat ticks, because this \
                                 member's metadata has no room for receipts: make it smaller"
                            );
                        }
                    }
                    Err(error) => {
                        election.on_publish_failed();
                        if node.config().wire == Wire::Native && coordination.record_log.admit(now)
                        {
                            tracing::warn!(
                                %error,
                                "this member cannot lead until its metadata has room for the \
                                 election record"
                            );
                        }
                    }
                },
                Action::Flush => node.publish_meta_now(now),
                Action::Renew(next) if is_member => drop(node.set_identity(now, next)),
                Action::Renew(_) => {}
            }
        }
    }

    fn step_down_after_stalls(&mut self) {
        self.elect(ElectionState::step_down);
        if self.coordination.step_down_log.admit(self.node.now()) {
            tracing::warn!(
                "stepping down in all elections, because this process keeps stalling; it leads \
                 again only after the other candidates"
            );
        }
    }
}

fn context<'a, I: Addressable, C: Codec<I>, B: Broadcasts<I>>(
    node: &'a Node<I, C, B>,
    stability: &'a Stability,
) -> Context<'a, I> {
    Context {
        now: node.now(),
        members: node,
        handover_delay: node.config().handover_delay,
        probe_period: node.config().probe_period,
        stability,
    }
}

/// Writes the election record to the node's metadata. Returns whether its receipts fit too: the
/// election must work without them.
fn publish_record<I: Addressable, C: Codec<I>, B: Broadcasts<I>>(
    node: &mut Node<I, C, B>,
    mut record: Record,
) -> Result<bool, MetaError> {
    let now = node.now();
    let repair_interval = node.config().probe_period * ANTI_ENTROPY_PERIODS;
    let result = node.set_election_record(now, record.to_string(), repair_interval);
    if result.is_ok() || take(&mut record.receipts).is_empty() {
        return result.map(|()| true);
    }
    node.set_election_record(now, record.to_string(), repair_interval)?;
    Ok(false)
}
