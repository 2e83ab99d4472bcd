//! The public API of periodic jobs.

use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Broadcasts, Codec, Instant, NoBroadcasts};

use crate::driver::shared::Shared;
use crate::election::spec::ElectionSpec;
use crate::election::state::ElectionState;
use crate::jobs::job::{Job, Leader, Run};
use crate::jobs::scheduler::Scheduler;
use crate::notify::Watch;
use crate::{Addressable, Election, Handle, NodeId};

impl<I, C, B> Election<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Returns a task that runs `job(tick)` on the leader once per `period`, until the node stops.
    /// Spawn it on every candidate, right after the start. `name` is for the log.
    ///
    /// A *tick* is a Unix time in seconds that is a multiple of `period`, so a daily job runs at
    /// midnight UTC. A tick that falls into a handover runs on the next leader, up to 30 s late. One
    /// is lost if the leader has failed unnoticed, and skipped while a run takes longer than the
    /// period. A partition, a crash or clocks that differ by over 0.25 s can repeat one. To rule that
    /// out, store the tick under a unique key in the job's transaction.
    ///
    /// A run fails if it returns an error, panics, or is cancelled at its `timeout`. It is logged and
    /// not retried, and the leader steps down once the failed periods add up to 30 s. Losing the
    /// leadership does not stop a run, but the end of the driver does.
    ///
    /// [`leave_gracefully`](Handle::leave_gracefully) first waits until no job is running, for at
    /// most twice the longest `timeout` plus two seconds. So a job that leaves must not await that.
    ///
    /// The driver runs the election's filter for a job, so the filter must neither block nor panic.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use foca_runtime::Handle;
    ///
    /// async fn report(tick: u64) -> std::io::Result<()> {
    ///     println!("the report for {tick}");
    ///     Ok(())
    /// }
    ///
    /// fn hourly(node: &Handle) -> impl Future<Output = ()> + Send + 'static {
    ///     let election = node.election(|member| member.tag("role") == "worker").quorum(2);
    ///     election.every("report", Duration::from_secs(3600), Duration::from_secs(10), report)
    /// }
    /// ```
    ///
    /// # Panics
    ///
    /// Panics unless `period` is a positive, whole number of seconds, and `timeout` is positive.
    ///
    /// # Cancel safety
    ///
    /// Dropping the task cancels a run and removes the job at once, which can lose or repeat a tick.
    /// So let it run until the leave has ended.
    #[doc(alias("cron", "interval", "schedule"))]
    #[must_use = "the job runs while this task is polled: spawn it"]
    pub fn every<J, F, E>(
        &self,
        name: &str,
        period: Duration,
        timeout: Duration,
        mut job: J,
    ) -> impl Future<Output = ()> + use<I, C, B, J, F, E>
    where
        J: FnMut(u64) -> F,
        F: Future<Output = Result<(), E>>,
        E: fmt::Display,
    {
        let ticks = Ticks::new(self, name, period, timeout);
        let (election, name) = (self.clone(), name.to_owned());
        async move {
            let Some(ticks) = ticks else {
                return;
            };
            while let Some(tick) = poll_fn(|cx| ticks.poll_next(cx)).await {
                let run = async { job(tick).await };
                let has_failed = !supervise(&ticks, &name, tick, run).await;
                ticks.finish(has_failed);
            }
            // The node is a candidate only while it holds the election.
            drop(election);
        }
    }
}

/// Polls a run until it ends or has to be cancelled. Returns whether it succeeded.
async fn supervise<I: Addressable, C: Codec<I>, B: Broadcasts<I>>(
    ticks: &Ticks<I, C, B>,
    name: &str,
    tick: u64,
    run: impl Future<Output = Result<(), impl fmt::Display>>,
) -> bool {
    let mut run = pin!(run);
    poll_fn(|cx| {
        let error = match catch_unwind(AssertUnwindSafe(|| run.as_mut().poll(cx))) {
            Ok(Poll::Pending) => return ticks.poll_cancelled(cx).map(|()| false),
            Ok(Poll::Ready(Ok(()))) => return Poll::Ready(true),
            Ok(Poll::Ready(Err(error))) => error.to_string(),
            Err(_) => "it panicked".to_owned(),
        };
        tracing::error!("job {name} failed for tick {tick}: {error}");
        Poll::Ready(false)
    })
    .await
}

/// The ticks of a job, for a caller that runs them itself and holds their election. Dropping it
/// removes the job.
pub struct Ticks<
    I: Addressable = NodeId,
    C: Codec<I> = PostcardCodec,
    B: Broadcasts<I> = NoBroadcasts,
> {
    node: Handle<I, C, B>,
    id: u64,
    has_ended: Watch<bool>,
}

impl<I, C, B> Ticks<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Adds a job as [`Election::every`] does. Returns `None` if the node is leaving or has stopped.
    pub fn new(
        election: &Election<I, C, B>,
        name: &str,
        period: Duration,
        timeout: Duration,
    ) -> Option<Self> {
        assert!(
            period.as_secs() > 0 && period.subsec_nanos() == 0,
            "a job's period must be a positive, whole number of seconds, not {period:?}"
        );
        assert!(!timeout.is_zero(), "a job's timeout must be positive");

        let shared = election.node.shared();
        let id = shared.command(|state, now| {
            if state.engine.is_shutting_down() {
                return None;
            }
            let wall = state.engine.node.unix_time();
            let mut job = Job::new(name.to_owned(), period.as_secs(), timeout, wall);
            job.election = Arc::downgrade(&election.spec);
            state.run_scheduler = Some(run_scheduler);
            state.engine.scheduler.due = Some(now);
            Some(state.engine.scheduler.add(job))
        })?;
        Some(Self {
            node: election.node.clone(),
            id,
            has_ended: shared.jobs.watch(),
        })
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Ticks<I, C, B> {
    /// Returns the tick of a run that must start now, or `None` once the node has stopped. No further
    /// run starts until [`finish`](Self::finish) is called.
    pub fn poll_next(&self, cx: &mut Context<'_>) -> Poll<Option<u64>> {
        if self.has_ended.poll_until(cx, |ended| *ended).is_ready() {
            return Poll::Ready(None);
        }
        match self.with_run(|run| (!std::mem::replace(&mut run.is_taken, true)).then_some(run.tick))
        {
            Some(Some(tick)) => Poll::Ready(Some(tick)),
            Some(None) | None => Poll::Pending,
        }
    }

    /// Reports the end of the current run.
    pub fn finish(&self, has_failed: bool) {
        self.command(|scheduler, now| {
            if let Some(job) = scheduler.schedule.jobs.get_mut(&self.id) {
                job.on_finished(now, has_failed);
            }
        });
    }

    /// Lets a leave proceed without waiting for the current run.
    pub fn detach(&self) {
        self.with_run(|run| run.is_awaited = false);
    }

    /// Changes the job's election and timeout. It remembers which ticks have run.
    pub fn reconfigure(&self, election: &Election<I, C, B>, timeout: Duration) {
        self.command(|scheduler, _| {
            if let Some(job) = scheduler.schedule.jobs.get_mut(&self.id) {
                job.timeout = timeout;
                job.election = Arc::downgrade(&election.spec);
            }
        });
    }

    /// Removes the job, so that no run starts, and a leave waits for none.
    pub fn remove(&self) {
        self.command(|scheduler, _| drop(scheduler.schedule.jobs.remove(&self.id)));
    }

    /// Is ready once the current run has timed out, or the node has stopped.
    fn poll_cancelled(&self, cx: &mut Context<'_>) -> Poll<()> {
        let ended = self.has_ended.poll_until(cx, |ended| *ended);
        if self.with_run(|run| run.has_timed_out) == Some(true) {
            return Poll::Ready(());
        }
        ended
    }

    fn with_run<R>(&self, access: impl FnOnce(&mut Run) -> R) -> Option<R> {
        let mut state = self.node.shared().lock();
        let job = state.engine.scheduler.schedule.jobs.get_mut(&self.id)?;
        job.run.as_mut().map(access)
    }

    /// Changes the scheduler, and has the driver decide again.
    fn command(&self, command: impl FnOnce(&mut Scheduler<I>, Instant)) {
        self.node.shared().command(|state, now| {
            command(&mut state.engine.scheduler, now);
            state.engine.scheduler.due = Some(now);
        });
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Drop for Ticks<I, C, B> {
    fn drop(&mut self) {
        self.remove();
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Ticks<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticks").finish_non_exhaustive()
    }
}

/// Makes the scheduler's next decision. The driver calls this without the node lock, because it runs
/// the filters of the elections.
fn run_scheduler<I, C, B>(shared: &Arc<Shared<I, C, B>>)
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    let node = Handle::new(Arc::clone(shared));
    let (now, wall, elections) = shared.command(|state, now| {
        let engine = &mut state.engine;
        engine.scheduler.due = None;
        let jobs = engine.scheduler.schedule.jobs.iter();
        let elections: Vec<_> = jobs.map(|(id, job)| (*id, job.election.clone())).collect();
        (now, engine.node.unix_time(), elections)
    });

    // The leaders are read after the clocks, so a pause cannot give an old leader a new tick.
    let mut leaders = Vec::new();
    for (id, election) in elections {
        let leader = election.upgrade().map(|spec| job_leader(&node, id, &spec));
        leaders.push((id, leader.unwrap_or(Leader::None)));
    }

    let mut state = shared.lock();
    let runs = state.engine.scheduler.runs();
    let decision = state.engine.scheduler.step(now, wall, leaders);
    let must_wake = state.engine.scheduler.runs() != runs;
    drop(state);

    if decision.step_down {
        node.elect(ElectionState::step_down);
    }
    if decision.may_leave {
        shared.command(|state, _| state.engine.on_jobs_finished());
    }
    if must_wake {
        shared.jobs.change(|_| ());
    }
}

/// Returns the member that is responsible for the ticks of the job `id`.
fn job_leader<I, C, B>(node: &Handle<I, C, B>, id: u64, spec: &Arc<ElectionSpec<I>>) -> Leader<I>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    let (leader, _) = node.evaluate_election(spec);
    let mut state = node.shared().lock();
    let Some(job) = state.engine.scheduler.schedule.jobs.get_mut(&id) else {
        return Leader::None;
    };
    job.has_seen_leader |= leader.is_some();
    match leader {
        Some(leader) if leader.is_me => return Leader::Me,
        Some(leader) => return Leader::Peer(leader.id),
        None if job.has_seen_leader => return Leader::None,
        None => drop(state),
    }

    // A new member sees no leader for its first seconds, even if there is one. If it kept those
    // ticks, it would repeat them when it replaces that leader in a deploy.
    let view = node.view();
    let candidates = view.iter().filter(|member| (spec.is_candidate)(member));
    match candidates.min_by_key(|member| member.id.generation()) {
        Some(oldest) if !oldest.is_me => Leader::Peer(oldest.id.clone()),
        Some(_) | None => Leader::None,
    }
}
