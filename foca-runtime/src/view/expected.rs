//! Peers that were active before an outage of this node, and have yet to reappear.
//!
//! A peer that does not return is listed as missing. That is never gossiped, because the saved
//! member list may be stale. A peer that kept running during the outage knows better, so a node
//! that meets one stops reporting missing members.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use foca_core::{Identity, Instant};

use crate::MemberView;

/// Time that a saved peer has to reappear. It allows for hosts that boot at different speeds, so it
/// does not follow the probe period.
const RETURN_TIMEOUT: Duration = Duration::from_secs(60);

/// Time that a node gets to meet its peers again, if it restarts just before the deadline.
const REJOIN_TIME: Duration = Duration::from_secs(10);

/// The peers of one outage. The node may restart again before they are all accounted for.
pub(crate) struct Expected<I> {
    /// The generation of this node's first process after the outage, or 0 if the clock has been set
    /// back since.
    pub(crate) first_start: u64,
    /// The processes that were active before the outage.
    pub(crate) saved: Vec<I>,
    /// The named ones that have neither reappeared nor been listed as missing.
    pub(crate) members: Vec<Arc<MemberView<I>>>,
    deadline: Instant,
    /// The generations of processes that started after the saved ones, and well before the outage
    /// ended.
    earlier: Range<u64>,
}

impl<I: Identity> Expected<I> {
    pub(crate) fn new(
        now: Instant,
        own: &I,
        mut first_start: u64,
        saved: Vec<I>,
        mut members: Vec<Arc<MemberView<I>>>,
    ) -> Self {
        // An unnamed member that returns at another address could not be recognised.
        members.retain(|member| !member.name().is_empty());
        // After the clock is set back, processes that started after the outage would seem earlier.
        if own.generation() < first_start {
            first_start = 0;
        }
        let waited = Duration::from_millis(own.generation() - first_start);
        // If this node was stopped at the deadline, its peers may have been stopped too.
        let remaining = RETURN_TIMEOUT.checked_sub(waited).unwrap_or(RETURN_TIMEOUT);
        let newest = saved.iter().map(Identity::generation).max();
        let margin = RETURN_TIMEOUT.as_millis() as u64;
        Self {
            first_start,
            saved,
            members,
            deadline: now + remaining.max(REJOIN_TIME),
            earlier: newest.unwrap_or(u64::MAX)..first_start.saturating_sub(margin),
        }
    }

    /// Returns whether the peer `id` ran during the outage. It then knows better who has failed,
    /// left or been forgotten.
    pub(crate) fn is_witness(&self, id: &I) -> bool {
        self.saved.contains(id) || self.earlier.contains(&id.generation())
    }

    /// Stops waiting for the active `member`, even if it has another address now.
    pub(crate) fn on_identified(&mut self, member: &MemberView<I>) {
        self.members.retain(|saved| saved.name() != member.name());
    }

    /// Removes and returns the members whose time has passed.
    pub(crate) fn take_overdue(&mut self, now: Instant) -> Vec<Arc<MemberView<I>>> {
        if now < self.deadline {
            Vec::new()
        } else {
            std::mem::take(&mut self.members)
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        (!self.members.is_empty()).then_some(self.deadline)
    }
}
