//! The public API of periodic jobs.

use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::{Broadcasts, Codec, Instant, NoBroadcasts};

use crate::coordination::election::record::JOB_RECEIPTS_MAX;
use crate::coordination::jobs::job::Job;
use crate::coordination::jobs::scheduler::Scheduler;
use crate::notify::Watch;
use crate::{Addressable, Election, Handle, NodeId};

impl<I, C, B> Election<I, C, B>
where
    I: Addressable<Addr: Send + Sync> + Send + Sync + 'static,
    C: Codec<I>,
    B: Broadcasts<I>,
{
    /// Returns a task that runs `job(tick)` on the leader once per `period`, until the node stops.
    /// Spawn it on every candidate, right after the start. Members recognise a job by its `name` and
    /// `period`, and jobs that share both by their order.
    ///
    /// A *tick* is a Unix time in seconds that is a multiple of `period`, so a daily job runs at
    /// midnight UTC. The leader tells its peers each tick that it begins. After a handover or a
    /// failure, the next leader runs the others in a burst, up to 30 s late. Ticks are skipped while
    /// a run takes longer than the period. One can repeat if its leader crashes or is cut off as it
    /// begins it. To rule that out, store the tick under a unique key in the job's transaction.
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
    /// Dropping the task cancels a run and removes the job at once, so let it run until the leave
    /// has ended.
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
            job.configure(&election.spec, timeout);
            state.run_scheduler = Some(Handle::run_scheduler);
            state.engine.coordination.scheduler.wake(now);
            if state.engine.coordination.scheduler.jobs().len() >= JOB_RECEIPTS_MAX {
                state.stats.job_receipts_omitted += 1;
                tracing::warn!(
                    "a change of leader can lose or repeat ticks of job {name}, because this member \
                     has over {JOB_RECEIPTS_MAX} jobs: combine those that have the same period"
                );
            }
            Some(state.engine.coordination.scheduler.add(job))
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
        match self.with_job(Job::take).flatten() {
            Some(tick) => Poll::Ready(Some(tick)),
            None => Poll::Pending,
        }
    }

    /// Reports the end of the current run.
    pub fn finish(&self, has_failed: bool) {
        self.command(|scheduler, now| {
            if let Some(job) = scheduler.job_mut(self.id) {
                job.on_finished(now, has_failed);
            }
        });
    }

    /// Lets a leave proceed without waiting for the current run.
    pub fn detach(&self) {
        self.with_job(|job, _| job.detach());
    }

    /// Changes the job's election and timeout. It remembers which ticks have run.
    pub fn reconfigure(&self, election: &Election<I, C, B>, timeout: Duration) {
        self.command(|scheduler, _| {
            if let Some(job) = scheduler.job_mut(self.id) {
                job.configure(&election.spec, timeout);
            }
        });
    }

    /// Removes the job, so that no run starts, and a leave waits for none.
    pub fn remove(&self) {
        self.command(|scheduler, _| scheduler.remove(self.id));
    }

    /// Is ready once the current run has timed out, or the node has stopped.
    fn poll_cancelled(&self, cx: &mut Context<'_>) -> Poll<()> {
        let ended = self.has_ended.poll_until(cx, |ended| *ended);
        if self.with_job(|job, _| job.has_timed_out()) == Some(true) {
            return Poll::Ready(());
        }
        ended
    }

    fn with_job<R>(&self, access: impl FnOnce(&mut Job<I>, Instant) -> R) -> Option<R> {
        let shared = self.node.shared();
        let (mut state, now) = shared.lock_at(shared.now());
        Some(access(
            state.engine.coordination.scheduler.job_mut(self.id)?,
            now,
        ))
    }

    /// Changes the scheduler, and has the driver decide again.
    fn command(&self, command: impl FnOnce(&mut Scheduler<I>, Instant)) {
        self.node.shared().command(|state, now| {
            command(&mut state.engine.coordination.scheduler, now);
            state.engine.coordination.scheduler.wake(now);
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
