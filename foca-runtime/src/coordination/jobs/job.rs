//! The ticks and runs of one job on one member.

use std::mem::replace;
use std::sync::{Arc, Weak};
use std::time::Duration;

use foca_core::Instant;
use siphasher::sip::SipHasher13;
use tracing::{error, info, warn};

use crate::coordination::election::record::Receipts;
use crate::coordination::election::spec::ElectionSpec;
use crate::coordination::jobs::backlog::{Backlog, LATE_MAX, Span};
use crate::log_throttle::LogThrottle;

/// Time for which a job may fail before its leader steps down. This limits the elections.
const FAILING_MAX: Duration = Duration::from_secs(30);

/// Time for which a run waits for a socket that does not accept its receipt.
const SEND_WAIT_MAX: Duration = Duration::from_secs(1);

/// Time for which a follower waits for the receipt of an overdue tick, before it reports the tick.
/// After a start or a stall, it may know only old receipts.
const REPORT_AFTER: Duration = Duration::from_secs(5);

/// The member that is responsible for a job's ticks.
#[derive(Clone, Copy, Default, Eq, PartialEq)]
pub(crate) enum Leader {
    #[default]
    None,
    Me,
    Peer,
}

/// What an election says about its jobs.
#[derive(Default)]
pub(crate) struct Standing {
    pub(crate) leader: Leader,
    /// The receipts of the other candidates, and of those that have just ceased to be one.
    pub(crate) receipts: Vec<Receipts>,
    /// Those of the leader, if it is a peer.
    pub(crate) leader_receipts: Receipts,
    /// Whether this member is among the first candidates, which stand in for a missing leader.
    pub(crate) is_relay: bool,
    /// Whether the other candidates make a quorum.
    pub(crate) has_successor: bool,
}

/// A tick that this member has begun, until the call of the job returns.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) struct Run {
    tick: u64,
    pub(super) progress: Progress,
    /// When the application took it, or else when it was begun.
    since: Instant,
    /// Whether a leave does not wait for it.
    is_detached: bool,
}

#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Progress {
    /// Its receipt has yet to be sent. If the job killed the process now, the successor would run
    /// the tick too.
    Announcing,
    /// The application has yet to take it.
    Offered,
    Running,
    TimedOut,
}

/// In its methods, `now` is the monotonic time, and `wall` the Unix time.
pub(crate) struct Job<I> {
    pub(super) name: String,
    /// Identifies its receipts.
    pub(super) key: u32,
    pub(super) timeout: Duration,
    /// It is weak, so that no filter is dropped under the node lock.
    pub(super) election: Weak<ElectionSpec<I>>,
    pub(super) leader: Leader,
    leader_since: Instant,
    is_relay: bool,
    has_successor: bool,
    pub(super) backlog: Backlog,
    /// The Unix time beyond which a peer's receipt is ignored.
    horizon: u64,
    /// The receipt in this member's record. It stands still on a follower, to save traffic.
    published: u64,
    /// Whether ticks are being left to a leader without a usable receipt.
    is_trusting: bool,
    overdue_since: Option<Instant>,
    /// Limits the warnings about a leader whose receipts lag.
    clock_log: LogThrottle,
    /// The latest tick for which this member has pinged its quorum.
    pinged: u64,
    /// Whether this member leads, and its quorum has responded to those pings.
    pub(super) is_confirmed: bool,
    pub(super) run: Option<Run>,
    succeeded: u64,
    wall_max: Duration,
    failing_since: Option<Instant>,
    pub(super) keeps_failing: bool,
    pub(super) clock_went_back: bool,
    /// Number of ticks skipped since the schedule last counted them.
    pub(super) skipped: u64,
    /// Number of runs that failed since then.
    pub(super) failed: u64,
}

/// The ticks.
impl<I> Job<I> {
    pub(crate) fn new(name: String, period: u64, timeout: Duration, wall: Duration) -> Self {
        Self {
            key: SipHasher13::new().hash(format!("{period} {name}").as_bytes()) as u32,
            name,
            timeout,
            election: Weak::new(),
            leader: Leader::None,
            leader_since: Instant::ZERO,
            is_relay: false,
            has_successor: false,
            backlog: Backlog::new(period, wall),
            horizon: 0,
            published: 0,
            is_trusting: false,
            overdue_since: None,
            clock_log: LogThrottle::default(),
            pinged: 0,
            is_confirmed: false,
            run: None,
            succeeded: 0,
            wall_max: wall,
            failing_since: None,
            keeps_failing: false,
            clock_went_back: false,
            skipped: 0,
            failed: 0,
        }
    }

    /// Sets the election that runs this job, and the timeout of a run.
    pub(crate) fn configure(&mut self, election: &Arc<ElectionSpec<I>>, timeout: Duration) {
        self.election = Arc::downgrade(election);
        self.timeout = timeout;
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn election(&self) -> Weak<ElectionSpec<I>> {
        self.election.clone()
    }

    /// Returns the period in seconds.
    pub(crate) const fn period(&self) -> u64 {
        self.backlog.period
    }

    /// Returns the latest tick whose run succeeded on this member, or zero.
    pub(crate) const fn succeeded(&self) -> u64 {
        self.succeeded
    }

    /// Advances to the current time and standing.
    pub(crate) fn update(&mut self, now: Instant, wall: Duration, standing: &Standing) {
        // The horizon does not advance during a term, so no peer can hold up a leader for longer.
        let horizon = (wall + LATE_MAX).as_secs();
        self.horizon = match self.leader {
            Leader::Me => horizon.min(self.horizon),
            Leader::None | Leader::Peer => horizon,
        };

        if standing.leader != self.leader {
            (self.leader, self.leader_since) = (standing.leader, now);
            self.clock_went_back = false;
            self.overdue_since = None;
            self.reset_failures();
        }
        self.is_relay = standing.is_relay;
        self.has_successor = standing.has_successor;
        self.is_confirmed = false;

        self.follow_clock(wall);
        self.read_receipts(wall, standing);
        self.report_overdue(now);
        self.check_run(now);
    }

    /// Returns whether a tick has become due since this last returned `true`.
    pub(crate) const fn needs_pings(&mut self) -> bool {
        let latest = self.backlog.latest();
        replace(&mut self.pinged, latest) != latest
    }

    /// Returns the receipt for this member's record. Zero says only that it has the job.
    pub(crate) fn publish(&mut self) -> u64 {
        if self.leader == Leader::Me || self.leader == Leader::None && self.is_relay {
            self.published = self.backlog.receipt.unwrap_or(0);
        }
        self.published
    }

    /// Logs what remains undone, when the job is removed or the node stops.
    pub(crate) fn abandon(mut self) {
        match self.run {
            Some(run) if run.progress < Progress::Running => self.skip_run("this member stops"),
            Some(run) if !run.is_detached => warn!(
                "job {} is still running for tick {}, but this member no longer waits for it",
                self.name, run.tick
            ),
            Some(_) | None => {}
        }

        if let Some(span) = self.backlog.held().filter(|_| self.leader != Leader::Peer) {
            let (name, ticks) = (&self.name, self.describe(span));
            if self.has_successor {
                info!("job {name} leaves {ticks} to the next leader");
            } else {
                warn!("job {name} may lose {ticks}: too few candidates remain to elect a leader");
            }
        }
    }

    fn follow_clock(&mut self, wall: Duration) {
        let name = &self.name;
        if self.backlog.set_clock(wall) {
            let tick = self.backlog.latest();
            warn!("job {name} continues after tick {tick}: the clock went back");
        }

        self.wall_max = self.wall_max.max(wall);
        let step = self.wall_max - wall;
        if self.leader == Leader::Me && step > LATE_MAX {
            warn!(
                "job {name} has its next tick here in {} s: the clock went back by {} s",
                (self.backlog.covered() + self.backlog.period).saturating_sub(wall.as_secs()),
                step.as_secs()
            );
            // A successor may have a better clock. Once is enough, because all may have gone back.
            self.clock_went_back = true;
            self.wall_max = wall;
        }
    }

    fn read_receipts(&mut self, wall: Duration, standing: &Standing) {
        for receipts in &standing.receipts {
            if let Some(tick @ 1..) = self.usable_receipt(receipts) {
                self.backlog.cover(tick);
            }
        }

        // No receipt will come from such a leader, so a successor would repeat all its ticks.
        if self.leader != Leader::Peer || self.usable_receipt(&standing.leader_receipts).is_some() {
            self.is_trusting = false;
        } else if let Some((first, last)) = self.backlog.held() {
            self.backlog.cover(last);
            if !replace(&mut self.is_trusting, true) {
                let cause = match standing.leader_receipts.get(&self.key) {
                    Some(tick) => format!(
                        "whose clock is at least {} s ahead; synchronize the clocks, or a handover \
                         can repeat ticks",
                        tick.saturating_sub(wall.as_secs())
                    ),
                    None => "without a receipt for it; if that lasts, compare its name and period \
                             on all candidates"
                        .to_owned(),
                };
                info!(
                    "job {} leaves the ticks from {first} on to a leader {cause}",
                    self.name
                );
            }
        }
    }

    /// Returns this job's receipt, unless it comes from a clock that is far ahead.
    fn usable_receipt(&self, receipts: &Receipts) -> Option<u64> {
        let tick = *receipts.get(&self.key)?;
        (tick <= self.horizon).then_some(tick)
    }

    fn report_overdue(&mut self, now: Instant) {
        if let Some(span) = self.backlog.overdue() {
            let since = *self.overdue_since.get_or_insert(now);
            if self.leader != Leader::Me && now < since + REPORT_AFTER {
                return;
            }
            // The leader reports what it skips. By its clock, these ticks may not be late at all.
            if self.leader == Leader::Peer {
                if self.clock_log.admit(now) {
                    warn!(
                        "job {} has no receipt for tick {} after 30 s: this member's clock is that \
                         far ahead of the leader's, or the leader is stalled or out of reach",
                        self.name, span.0
                    );
                }
                return;
            }
            self.backlog.on_reported();
            let reason =
                "no leader is known to have begun a run within 30 s by this member's clock";
            self.count_skipped(span, reason);
        }
        self.overdue_since = None;

        // With a long period, newcomers would otherwise report the tick again until the next one.
        let latest = self.backlog.latest();
        let is_idle = self.leader == Leader::Me && self.backlog.pending().is_none();
        if is_idle && self.backlog.covered() < latest {
            self.issue_receipt(latest);
        }
    }

    /// Takes the responsibility for all ticks up to `tick`.
    fn issue_receipt(&mut self, tick: u64) {
        if self.backlog.receipt.is_none() {
            let (name, added) = (&self.name, self.backlog.covered());
            info!("job {name} starts after tick {added}, because no candidate has a receipt");
        }
        self.backlog.cover(tick);
    }

    fn count_skipped(&mut self, span: Span, reason: &str) {
        self.skipped += self.count(span);
        warn!(
            "job {} skipped {}: {reason}",
            self.name,
            self.describe(span)
        );
    }

    const fn count(&self, (first, last): Span) -> u64 {
        (last - first) / self.backlog.period + 1
    }

    fn describe(&self, span: Span) -> String {
        match self.count(span) {
            1 => format!("tick {}", span.0),
            count => format!("{count} ticks, {} to {}", span.0, span.1),
        }
    }
}

/// The runs.
impl<I> Job<I> {
    /// Begins a run, if one is due on this member.
    pub(crate) fn start(&mut self, now: Instant) {
        if self.is_confirmed
            && self.run.is_none()
            && let Some((tick, _)) = self.backlog.pending()
        {
            self.issue_receipt(tick);
            self.run = Some(Run {
                tick,
                progress: Progress::Announcing,
                since: now,
                is_detached: false,
            });
        }
    }

    /// Offers the run to the application, because its receipt has been sent.
    pub(crate) fn offer(&mut self) {
        if let Some(run) = &mut self.run {
            run.progress = run.progress.max(Progress::Offered);
        }
    }

    /// Gives the offered tick to the application. The timeout counts from here.
    pub(crate) fn take(&mut self, now: Instant) -> Option<u64> {
        let run = self.run.as_mut()?;
        if run.progress != Progress::Offered {
            return None;
        }
        (run.progress, run.since) = (Progress::Running, now);
        Some(run.tick)
    }

    /// Handles the end of the current run.
    pub(crate) fn on_finished(&mut self, now: Instant, has_failed: bool) {
        self.check_run(now);
        let Some(run) = self.run.take() else {
            return;
        };
        if has_failed || run.progress == Progress::TimedOut {
            self.failed += u64::from(run.progress != Progress::TimedOut);
            self.on_failure(now, run);
        } else {
            self.succeeded = run.tick;
            self.reset_failures();
        }
    }

    /// Lets a leave proceed without the current run.
    pub(crate) const fn detach(&mut self) {
        if let Some(run) = &mut self.run {
            run.is_detached = true;
        }
    }

    pub(crate) fn has_timed_out(&self) -> bool {
        self.run
            .is_some_and(|run| run.progress == Progress::TimedOut)
    }

    /// Returns whether it has a run that a leave waits for.
    pub(crate) fn is_awaited(&self) -> bool {
        self.run
            .is_some_and(|run| run.progress != Progress::TimedOut && !run.is_detached)
    }

    /// Gives up a run that the application has not taken within `limit`.
    pub(crate) fn expire_offer(&mut self, now: Instant, limit: Duration) {
        if let Some(run) = self.run
            && run.progress < Progress::Running
            && now >= run.since + limit
        {
            self.skip_run("the application did not start it in time");
            self.on_failure(now, run);
        }
    }

    fn skip_run(&mut self, reason: &str) {
        if let Some(run) = self.run.take() {
            self.count_skipped((run.tick, run.tick), reason);
        }
    }

    fn check_run(&mut self, now: Instant) {
        let Some(mut run) = self.run else {
            return;
        };
        let elapsed = now.duration_since(run.since);
        if run.progress < Progress::Running {
            if elapsed >= SEND_WAIT_MAX {
                self.offer();
            }
            return self.expire_offer(now, LATE_MAX);
        }

        if elapsed >= self.timeout && run.progress == Progress::Running {
            error!(
                "job {} timed out after {} s for tick {}",
                self.name,
                self.timeout.as_secs_f64(),
                run.tick
            );
            run.progress = Progress::TimedOut;
            self.run = Some(run);
            self.failed += 1;
            self.on_failure(now, run);
        }

        // A run that only started late is no overrun, so the next tick waits for it.
        let is_overrun = self.leader == Leader::Me && elapsed.as_secs() >= self.backlog.period;
        if let Some(span) = self.backlog.pending().filter(|_| is_overrun) {
            self.issue_receipt(span.1);
            let reason = format!("the run for tick {} takes longer than the period", run.tick);
            self.count_skipped(span, &reason);
            if run.progress == Progress::TimedOut {
                self.on_failure(now, run);
            }
        }
    }

    fn on_failure(&mut self, now: Instant, run: Run) {
        if self.leader == Leader::Me {
            // Only this term counts, or members with hung threads would pass the lead around.
            let started = run.since.max(self.leader_since);
            let since = *self.failing_since.get_or_insert(started);
            let period = Duration::from_secs(self.backlog.period);
            self.keeps_failing = now + period >= since + FAILING_MAX;
        }
    }

    const fn reset_failures(&mut self) {
        self.failing_since = None;
        self.keeps_failing = false;
    }
}
