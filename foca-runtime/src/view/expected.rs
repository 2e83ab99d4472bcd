//! Peers that were active before this node restarted, and have yet to reappear.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use foca_core::{Identity, Instant};

use crate::MemberView;

/// Time that a saved peer has to reappear. It allows for hosts that boot at different speeds, so it
/// does not follow the probe period.
const RETURN_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Expected<I> {
    /// The saved peers that have neither reappeared nor been listed as missing.
    pub(crate) members: Vec<Arc<MemberView<I>>>,
    deadline: Instant,
    saved: Vec<I>,
    /// The generations of processes that started after the saved ones, and well before this node.
    earlier: Range<u64>,
}

impl<I: Identity> Expected<I> {
    pub(crate) fn new(now: Instant, own: &I, members: Vec<Arc<MemberView<I>>>) -> Self {
        let saved = Vec::from_iter(members.iter().map(|member| member.id.clone()));
        let newest = saved.iter().map(Identity::generation).max();
        let margin = RETURN_TIMEOUT.as_millis() as u64;
        Self {
            members,
            deadline: now + RETURN_TIMEOUT,
            saved,
            earlier: newest.unwrap_or(u64::MAX)..own.generation().saturating_sub(margin),
        }
    }

    /// Returns whether the peer `id` ran while this node did not. It then knows better who has
    /// failed, left or been forgotten.
    pub(crate) fn is_witness(&self, id: &I) -> bool {
        self.saved.contains(id) || self.earlier.contains(&id.generation())
    }

    /// Stops waiting for the active `member`, even if it has another address now.
    pub(crate) fn on_identified(&mut self, member: &MemberView<I>) {
        self.members.retain(|saved| {
            let has_name = !saved.name().is_empty() && saved.name() == member.name();
            !has_name && !member.continues(saved)
        });
    }

    /// Removes and returns the members whose time has passed.
    pub(crate) fn take_overdue(&mut self, now: Instant) -> Vec<Arc<MemberView<I>>> {
        match now < self.deadline {
            true => Vec::new(),
            false => std::mem::take(&mut self.members),
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        (!self.members.is_empty()).then_some(self.deadline)
    }
}
