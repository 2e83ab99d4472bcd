//! Tracking of join redirects, with which a member that was contacted at another address names its
//! advertised one.

use std::collections::VecDeque;

use foca_core::Instant;

use crate::join::schedule::SEEDS_PER_ROUND_MAX;
use crate::log_throttle::LogThrottle;

/// The state for following join redirects, and for noticing peers that ignore this node's
/// redirects.
pub(crate) struct Redirects<A> {
    /// Targets of recent explicit join requests, from which a redirect is accepted.
    pub(super) joins: VecDeque<A>,
    /// A peer that sends join requests to an address of this node other than the advertised one,
    /// and when it first did.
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
