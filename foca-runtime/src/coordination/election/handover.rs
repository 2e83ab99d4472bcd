//! The handover delay: the timers and recent view entries that keep two leaders from overlapping.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use foca_core::Instant;

use crate::Addressable;
use crate::coordination::election::Context;
use crate::coordination::election::member_key::MemberKey;
use crate::coordination::election::ranking::{Position, Superseded};

/// Maximum number of membership changes remembered during the handover delay.
pub(crate) const RECENT_CHANGES_MAX: usize = 1_024;

/// A view entry that is superseded sooner than this is not remembered. Its member cannot have
/// started to lead on it, and a member that changes constantly would exhaust
/// [`RECENT_CHANGES_MAX`].
const SHORT_LIVED: Duration = Duration::from_millis(50);

/// The time that peers get to fetch each kilobyte of a change, before the handover delay starts.
/// Every hop takes a round trip for ten kilobytes, and shares its sender's response rate limit.
const TRANSFER_PER_KILOBYTE: Duration = Duration::from_millis(100);

pub(crate) struct Handover<I: Addressable> {
    /// Superseded view entries, ordered by the start of their delay.
    recent: VecDeque<(Instant, Superseded<I>)>,
    /// Peers that appeared within the delay, whose election record may still be in flight.
    newcomers: VecDeque<(Instant, MemberKey)>,
    /// No leader is reported until the delay has passed since this time.
    restarted_at: Instant,
    /// The end of the current delay, if one is running.
    settles_at: Option<Instant>,
    is_settled: bool,
    /// Number of membership changes dropped because of [`RECENT_CHANGES_MAX`].
    pub(crate) changes_forgotten: u64,
}

impl<I: Addressable> Handover<I> {
    pub(crate) const fn new() -> Self {
        Self {
            recent: VecDeque::new(),
            newcomers: VecDeque::new(),
            restarted_at: Instant::ZERO,
            settles_at: None,
            is_settled: false,
            changes_forgotten: 0,
        }
    }

    pub(crate) const fn restart(&mut self, now: Instant) {
        self.restarted_at = now;
    }

    /// Keeps a superseded view entry until the delay has passed. `own` is this node's position.
    pub(crate) fn remember(&mut self, now: Instant, own: Position, was: Superseded<I>) {
        let transfer = |was: &Superseded<I>| TRANSFER_PER_KILOBYTE * (was.unsent_bytes / 1_000);
        let start = now + transfer(&was);
        let index = self.recent.partition_point(|(at, _)| *at <= start);
        let newest_first = self.recent.range(..index).rev();
        let mut latest = newest_first.take_while(|(at, _)| now < *at + SHORT_LIVED);
        let is_same = |(_, other): &(_, Superseded<I>)| {
            other.position == was.position && transfer(other).is_zero()
        };
        if start == now && latest.any(is_same) {
            return;
        }
        self.recent.insert(index, (start, was));
        if self.recent.len() <= RECENT_CHANGES_MAX {
            return;
        }
        // The members behind us do not affect whether we lead.
        self.recent.retain(|(_, was)| was.position <= own);
        if self.recent.len() > RECENT_CHANGES_MAX / 2 {
            // Without the dropped entries we cannot tell who was ahead of us, so restart the delay.
            self.recent.clear();
            self.restart(now);
        }
        self.changes_forgotten += (RECENT_CHANGES_MAX + 1 - self.recent.len()) as u64;
    }

    pub(crate) fn add_newcomer(&mut self, now: Instant, addr: MemberKey) {
        self.newcomers.push_back((now, addr));
        if self.newcomers.len() > RECENT_CHANGES_MAX {
            self.newcomers.pop_front();
        }
    }

    /// Expires the delays that have elapsed. Returns whether that can change an election's result.
    pub(crate) fn expire(&mut self, context: &Context<'_, I>) -> bool {
        let now = context.now;
        let delay = context.handover_delay;
        let state = |this: &Self| (this.recent.len(), this.newcomers.len(), this.is_settled);
        let before = state(self);
        while let Some((at, ..)) = self.recent.front()
            && *at + delay <= now
        {
            self.recent.pop_front();
        }
        while let Some((at, _)) = self.newcomers.front()
            && *at + delay <= now
        {
            self.newcomers.pop_front();
        }
        let settles_at = context
            .stability
            .ready_since
            .map(|since| since.max(self.restarted_at) + delay);
        self.is_settled = settles_at.is_some_and(|at| at <= now);
        self.settles_at = settles_at.filter(|_| !self.is_settled);
        state(self) != before
    }

    /// Returns whether this node may report a leader, as of the last [`expire`](Self::expire).
    pub(crate) const fn is_settled(&self) -> bool {
        self.is_settled
    }

    pub(crate) fn recent(&self) -> Vec<Superseded<I>> {
        self.recent.iter().map(|(_, was)| was.clone()).collect()
    }

    pub(crate) fn is_newcomer(&self, addr: MemberKey) -> bool {
        self.newcomers.iter().any(|(_, other)| *other == addr)
    }

    pub(crate) fn newcomers(&self) -> BTreeSet<MemberKey> {
        self.newcomers.iter().map(|(_, addr)| *addr).collect()
    }

    /// Returns the time at which the next delay ends.
    pub(crate) fn poll_timeout(&self, delay: Duration) -> Option<Instant> {
        let recent = self.recent.front().map(|(at, ..)| *at + delay);
        let newcomer = self.newcomers.front().map(|(at, _)| *at + delay);
        [recent, newcomer, self.settles_at]
            .into_iter()
            .flatten()
            .min()
    }
}
