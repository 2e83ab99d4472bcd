//! The ticks of a job that no receipt covers. Ticks and periods are in seconds.

use std::time::Duration;

/// Time after a tick for which its run may still begin, and by which clocks may differ.
pub(crate) const LATE_MAX: Duration = Duration::from_secs(30);

/// A clock that goes back by more than this was wrong, so its ticks run again.
const CLOCK_STEP_MAX: Duration = Duration::from_secs(3_600);

/// Consecutive ticks, from the first to the last.
pub(crate) type Span = (u64, u64);

pub(crate) struct Backlog {
    pub(crate) period: u64,
    /// The Unix time.
    wall: Duration,
    /// The latest tick that a leader is known to have begun or skipped.
    pub(crate) receipt: Option<u64>,
    /// The latest tick before the job was added. It stands in for an unknown receipt.
    added: u64,
    /// The latest tick that has been reported as too late.
    reported: u64,
}

impl Backlog {
    pub(crate) const fn new(period: u64, wall: Duration) -> Self {
        Self {
            period,
            wall,
            receipt: None,
            added: wall.as_secs() / period * period,
            reported: 0,
        }
    }

    /// Advances to the Unix time `wall`. Returns whether the clock went so far back that the
    /// backlog starts anew.
    pub(crate) fn set_clock(&mut self, wall: Duration) -> bool {
        let was_wrong = Duration::from_secs(self.covered()) > wall + CLOCK_STEP_MAX;
        if was_wrong {
            *self = Self::new(self.period, wall);
        }
        self.wall = wall;
        self.reported = self.reported.min(self.expired());
        was_wrong
    }

    /// Handles a receipt for the ticks up to the Unix time `until`.
    pub(crate) fn cover(&mut self, until: u64) {
        self.receipt = self.receipt.max(Some(until / self.period * self.period));
    }

    /// Returns the latest tick that this member will not run.
    pub(crate) fn covered(&self) -> u64 {
        self.receipt.unwrap_or(self.added)
    }

    /// Returns the latest tick that is due.
    pub(crate) const fn latest(&self) -> u64 {
        self.wall.as_secs() / self.period * self.period
    }

    /// Returns the ticks that a leader can still begin.
    pub(crate) fn pending(&self) -> Option<Span> {
        self.span(self.expired(), self.latest())
    }

    /// Returns the ticks that are too late to begin, and have not been reported.
    pub(crate) fn overdue(&self) -> Option<Span> {
        self.span(self.reported, self.expired())
    }

    /// Returns the ticks that are pending or overdue.
    pub(crate) fn held(&self) -> Option<Span> {
        self.span(self.reported, self.latest())
    }

    pub(crate) const fn on_reported(&mut self) {
        self.reported = self.expired();
    }

    const fn expired(&self) -> u64 {
        self.wall.saturating_sub(LATE_MAX).as_secs() / self.period * self.period
    }

    fn span(&self, after: u64, last: u64) -> Option<Span> {
        let after = after.max(self.covered());
        (after < last).then(|| (after + self.period, last))
    }
}
