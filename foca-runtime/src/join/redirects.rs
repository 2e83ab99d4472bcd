//! Tracking of redirected join requests.

use std::collections::VecDeque;

use foca_core::Instant;

use crate::join::schedule::SEEDS_PER_ROUND_MAX;
use crate::log_throttle::LogThrottle;

/// The state for following redirects, and for noticing peers that do not follow ours.
pub(crate) struct Redirects<A> {
    /// Targets of recent explicit join requests, from which a redirect is accepted.
    pub(super) joins: VecDeque<A>,
    /// A peer that announces to an alias of this node, and when it first did.
    pub(super) watched: Option<(A, Instant)>,
    pub(super) throttle: LogThrottle,
}

impl<A> Redirects<A> {
    pub(crate) const fn new() -> Self {
        Self {
            joins: VecDeque::new(),
            watched: None,
            throttle: LogThrottle::new(1),
        }
    }

    pub(crate) fn expect_from(&mut self, addr: A) {
        self.joins.truncate(SEEDS_PER_ROUND_MAX - 1);
        self.joins.push_front(addr);
    }
}
