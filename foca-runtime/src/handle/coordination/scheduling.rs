//! The driver's reads of the elections, for periodic jobs and for counting a majority.

use std::sync::Arc;
use std::time::Duration;

use foca_core::{Broadcasts, Codec, Instant};

use crate::coordination::election::quorum::Quorum;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::election::state::ElectionState;
use crate::coordination::jobs::job::{Leader, Standing};
use crate::driver::shared::Shared;
use crate::engine::Engine;
use crate::{Addressable, Handle};

impl<I, C, B> Handle<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Makes the scheduler's next decision. The driver calls this without the node lock, because it
    /// runs the filters of the elections.
    pub(super) fn run_scheduler(shared: &Arc<Shared<I, C, B>>) {
        let node = Self::new(Arc::clone(shared));
        let (now, wall, specs, majorities) = shared.command(|state, now| {
            let engine = &mut state.engine;
            let specs = engine.coordination.scheduler.begin();
            let majorities = engine
                .election()
                .into_iter()
                .flat_map(ElectionState::majorities);
            let majorities: Vec<_> = majorities.cloned().collect();
            (now, engine.node.unix_time(), specs, majorities)
        });

        for spec in majorities {
            if !specs.iter().any(|with_jobs| with_jobs.ptr_eq(&spec))
                && let Some(spec) = spec.upgrade()
            {
                node.refresh_election(&spec);
            }
        }

        // The leaders are read after the clocks, so a pause cannot give an old leader a new tick.
        let mut elections = Vec::new();
        for spec in specs.iter().filter_map(|spec| spec.upgrade()) {
            elections.push((node.read_standing(&spec).unwrap_or_default(), spec));
        }

        if shared.command(|state, _| step(&mut state.engine, now, wall, &elections)) {
            shared.jobs.change(|_| ());
        }
    }

    /// Returns what an election says about its jobs, or `None` if this node is no longer a member.
    fn read_standing(&self, spec: &Arc<ElectionSpec<I>>) -> Option<Standing> {
        let (leader, _) = self.refresh_election(spec);
        let (mut receipts, mut superseded, is_relay) = self.shared().command(|state, _| {
            let view = state.engine.publisher()?.view().clone();
            state.engine.elect(|election, _| {
                let is_relay = election.is_relay(spec);
                (
                    election.receipts(&view),
                    election.superseded_receipts(),
                    is_relay,
                )
            })
        })?;

        // Another election may have a job of the same name.
        receipts.retain(|(member, _)| (spec.is_candidate)(member));
        superseded.retain(|(member, _)| (spec.is_candidate)(member));
        let has_successor = match spec.quorum {
            Quorum::Fixed(quorum) => receipts.len() >= quorum.max(1),
            Quorum::Majority => !receipts.is_empty(),
        };
        receipts.append(&mut superseded);

        let leader_id = leader.as_ref().map(|leader| &leader.id);
        let of_leader = receipts.iter().find(|(it, _)| Some(&it.id) == leader_id);
        Some(Standing {
            leader: match leader {
                Some(leader) if leader.is_me => Leader::Me,
                Some(_) => Leader::Peer,
                None => Leader::None,
            },
            leader_receipts: of_leader.map(|it| Arc::clone(&it.1)).unwrap_or_default(),
            receipts: receipts.into_iter().map(|it| it.1).collect(),
            is_relay,
            has_successor,
        })
    }
}

/// Advances the jobs, and carries out the decision. Returns whether to wake their tasks.
fn step<I: Addressable, C: Codec<I>, B: Broadcasts<I>>(
    engine: &mut Engine<I, C, B>,
    now: Instant,
    wall: Duration,
    elections: &[(Standing, Arc<ElectionSpec<I>>)],
) -> bool {
    if engine.coordination.scheduler.has_left() {
        return false;
    }
    let runs = engine.coordination.scheduler.runs();
    for (standing, spec) in elections {
        engine
            .coordination
            .scheduler
            .update(now, wall, spec, standing);
        if standing.leader == Leader::Me
            && let Some(is_new) = engine.coordination.scheduler.poll_check(spec)
        {
            let is_confirmed = engine.elect(|election, _| election.confirm_quorum(spec, is_new));
            engine
                .coordination
                .scheduler
                .on_check(spec, is_confirmed == Some(true));
        }
    }
    let decision = engine.coordination.scheduler.decide(now, wall);

    // The receipts are published first, so that no peer learns of a handover without them.
    let receipts = engine.coordination.scheduler.receipts();
    if engine.elect(|election, _| election.set_receipts(receipts)) == Some(true) {
        for (_, spec) in elections.iter().filter(|it| it.0.leader == Leader::Me) {
            let recipients = engine.elect(|election, _| election.recipients(spec));
            engine.node.push_meta(recipients.unwrap_or_default());
        }
    }
    if decision.step_down {
        engine.elect(ElectionState::step_down);
    }
    if decision.may_leave {
        engine.on_jobs_finished();
    }
    engine.coordination.scheduler.runs() != runs
}
