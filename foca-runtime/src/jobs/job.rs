//! The ticks and runs of one job on one member.

use std::collections::VecDeque;
use std::sync::Weak;
use std::time::Duration;

use foca_core::Instant;
use tracing::{error, warn};

use crate::Addressable;
use crate::election::spec::ElectionSpec;

/// Time after a tick for which its run may still start, and by which a clock may go back.
const LATE_MAX: Duration = Duration::from_secs(30);

/// Time for which a follower must see one leader before it leaves a tick to that leader.
const CONFIRM_AFTER: Duration = Duration::from_millis(500);

/// Time for which a leader stays after a tick. It ends before the next tick of any job.
const HOLD_FOR: Duration = Duration::from_millis(900);

/// Time after which a leader cannot pass a tick on, because followers are about to forget it.
const OWED_AFTER: Duration = Duration::from_millis(100);

/// Time for which a job may fail before its leader steps down. This limits the elections.
const FAILING_MAX: Duration = Duration::from_secs(30);

/// A clock that goes back by more than this was wrong, so its ticks run again.
const CLOCK_STEP_MAX: Duration = Duration::from_secs(3_600);

/// The member that is responsible for a job's ticks.
#[derive(Clone, Eq, PartialEq)]
pub(crate) enum Leader<I> {
    None,
    Me,
    Peer(I),
}

/// A multiple of the period.
#[derive(Clone, Copy)]
struct Tick {
    unix_time: u64,
    /// When the wall clock reached it.
    due: Instant,
}

/// A call of a job that has not returned.
#[derive(Clone, Copy)]
pub(crate) struct Run {
    pub(crate) tick: u64,
    started: Instant,
    /// Whether the application has been given the tick.
    pub(crate) is_taken: bool,
    pub(crate) has_timed_out: bool,
    /// Whether a leave waits for it.
    pub(crate) is_awaited: bool,
}

/// In its methods, `now` is the monotonic time, and `wall` the Unix time.
pub(crate) struct Job<I> {
    pub(crate) name: String,
    /// In seconds.
    period: u64,
    pub(crate) timeout: Duration,
    /// It is weak, so that no filter is dropped under the node lock.
    pub(crate) election: Weak<ElectionSpec<I>>,
    pub(crate) has_seen_leader: bool,
    pub(crate) leader: Leader<I>,
    leader_since: Instant,
    pub(crate) run: Option<Run>,
    pending: VecDeque<Tick>,
    /// The most recent tick that became pending.
    latest: u64,
    wall_max: Duration,
    hold_until: Instant,
    failing_since: Option<Instant>,
    /// The most recent tick that was left to a peer.
    left_to: Option<(I, Tick)>,
    pub(crate) keeps_failing: bool,
    pub(crate) clock_went_back: bool,
    /// Number of ticks skipped since the schedule last counted them.
    pub(crate) skipped: u64,
}

impl<I: Addressable> Job<I> {
    pub(crate) fn new(name: String, period: u64, timeout: Duration, wall: Duration) -> Self {
        Self {
            name,
            period,
            timeout,
            election: Weak::new(),
            has_seen_leader: false,
            leader: Leader::None,
            leader_since: Instant::ZERO,
            run: None,
            pending: VecDeque::new(),
            latest: wall.as_secs() / period * period,
            wall_max: wall,
            hold_until: Instant::ZERO,
            failing_since: None,
            left_to: None,
            keeps_failing: false,
            clock_went_back: false,
            skipped: 0,
        }
    }

    /// Advances to the current time and leader.
    pub(crate) fn update(&mut self, now: Instant, wall: Duration, leader: Leader<I>) {
        if leader != self.leader {
            (self.leader, self.leader_since) = (leader, now);
            self.clock_went_back = false;
            self.reset_failures();
        }
        self.follow_clock(now, wall);
        self.check_clock(wall);
        self.check_run(now);

        while let Leader::Peer(peer) = &self.leader
            && let Some(&tick) = self.pending.front()
            && now >= self.led_since(tick) + CONFIRM_AFTER
        {
            self.left_to = Some((peer.clone(), tick));
            self.pending.pop_front();
        }

        // The monotonic clock may stand still during a suspend.
        while let Some(tick) = self.pending.front()
            && wall > Duration::from_secs(tick.unix_time) + LATE_MAX
        {
            match self.leader {
                Leader::None => self.skip("there was no leader for 30 s"),
                Leader::Me | Leader::Peer(_) => self.skip("it is too late"),
            }
        }
    }

    /// Starts a run, if one is due on this member.
    pub(crate) fn start(&mut self, now: Instant) {
        if self.leader == Leader::Me
            && self.run.is_none()
            && let Some(tick) = self.pending.pop_front()
        {
            self.hold_until = self.led_since(tick) + HOLD_FOR;
            self.run = Some(Run {
                tick: tick.unix_time,
                started: now,
                is_taken: false,
                has_timed_out: false,
                is_awaited: true,
            });
        }
    }

    /// Handles the end of the current run.
    pub(crate) fn on_finished(&mut self, now: Instant, has_failed: bool) {
        self.check_run(now);
        match self.run.take() {
            Some(run) if has_failed || run.has_timed_out => self.on_failure(now, run),
            Some(_) | None => self.reset_failures(),
        }
    }

    /// Warns if a peer has failed that was recently trusted with a tick.
    pub(crate) fn on_departed(&mut self, now: Instant, peer: &I, has_failed: bool) {
        if let Some((_, tick)) = self.left_to.take_if(|(leader, _)| leader == peer)
            && has_failed
            && now < tick.due + LATE_MAX + self.timeout
        {
            warn!(
                "job {} may have skipped ticks up to {}: its leader {} has failed",
                self.name,
                tick.unix_time,
                peer.endpoint()
            );
        }
    }

    /// Returns whether it has a run that a leave waits for.
    pub(crate) fn is_awaited(&self) -> bool {
        self.run.is_some_and(|run| run.is_awaited)
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.run.is_some() || !self.pending.is_empty()
    }

    /// Returns whether a successor would run exactly the ticks that this member has not.
    pub(crate) fn can_hand_over(&self, now: Instant) -> bool {
        now >= self.hold_until && !self.owes_tick(now)
    }

    /// Gives up the ticks that keep this member from handing over.
    pub(crate) fn skip_owed(&mut self, now: Instant, reason: &str) {
        while self.owes_tick(now) {
            self.skip(reason);
        }
    }

    fn owes_tick(&self, now: Instant) -> bool {
        let is_owed = |tick: &Tick| now > self.led_since(*tick) + OWED_AFTER;
        self.leader == Leader::Me && self.pending.front().is_some_and(is_owed)
    }

    fn led_since(&self, tick: Tick) -> Instant {
        tick.due.max(self.leader_since)
    }

    fn follow_clock(&mut self, now: Instant, wall: Duration) {
        let (name, tick) = (&self.name, wall.as_secs() / self.period * self.period);
        if Duration::from_secs(self.latest) > wall + CLOCK_STEP_MAX {
            warn!("job {name} continues after tick {tick}: the clock went back");
            self.latest = tick;
            self.pending.clear();
        }
        if tick <= self.latest {
            return;
        }

        // Only the latest tick counts, so that a step of the clock causes no burst of runs.
        let missed = (tick - self.latest) / self.period - 1;
        if missed > 0 && !matches!(self.leader, Leader::Peer(_)) {
            self.skipped += missed;
            warn!(
                "job {name} skipped {missed} ticks before {tick}: the process stalled or the clock \
                 jumped"
            );
        }

        let late = (wall - Duration::from_secs(tick)).as_micros() as u64;
        self.latest = tick;
        self.pending.push_back(Tick {
            unix_time: tick,
            due: Instant::from_micros(now.as_micros().saturating_sub(late)),
        });
    }

    fn check_clock(&mut self, wall: Duration) {
        self.wall_max = self.wall_max.max(wall);
        let step = self.wall_max - wall;
        if self.leader == Leader::Me && step > LATE_MAX {
            warn!(
                "job {} has its next tick here in {} s: the clock went back by {} s",
                self.name,
                (self.latest + self.period).saturating_sub(wall.as_secs()),
                step.as_secs()
            );
            // A successor may have a better clock. Once is enough, because all may have gone back.
            self.clock_went_back = true;
            self.wall_max = wall;
        }
    }

    fn check_run(&mut self, now: Instant) {
        let Some(mut run) = self.run else {
            return;
        };
        let elapsed = now.duration_since(run.started);
        if !run.is_taken && elapsed >= self.timeout.min(LATE_MAX) {
            // If it started now, it could run beside a successor's.
            self.run = None;
            self.count_skipped(run.tick, "the application did not start it in time");
            return self.on_failure(now, run);
        }
        if elapsed >= self.timeout && !run.has_timed_out {
            error!(
                "job {} timed out after {} s for tick {}",
                self.name,
                self.timeout.as_secs_f64(),
                run.tick
            );
            (run.has_timed_out, run.is_awaited) = (true, false);
            self.run = Some(run);
            self.on_failure(now, run);
        }

        // A run that only started late is no overrun, so the next tick waits for it.
        let is_overrun = self.leader == Leader::Me && elapsed.as_secs() >= self.period;
        while is_overrun && !self.pending.is_empty() {
            let tick = run.tick;
            self.skip(&format!(
                "the run for tick {tick} takes longer than the period"
            ));
            if run.has_timed_out {
                self.on_failure(now, run);
            }
        }
    }

    fn on_failure(&mut self, now: Instant, run: Run) {
        if self.leader == Leader::Me {
            // Only this term counts, or members with hung threads would pass the lead around.
            let started = run.started.max(self.leader_since);
            let since = *self.failing_since.get_or_insert(started);
            self.keeps_failing = now + Duration::from_secs(self.period) >= since + FAILING_MAX;
        }
    }

    const fn reset_failures(&mut self) {
        self.failing_since = None;
        self.keeps_failing = false;
    }

    fn skip(&mut self, reason: &str) {
        if let Some(tick) = self.pending.pop_front() {
            self.count_skipped(tick.unix_time, reason);
        }
    }

    fn count_skipped(&mut self, tick: u64, reason: &str) {
        self.skipped += 1;
        warn!("job {} skipped tick {tick}: {reason}", self.name);
    }
}
