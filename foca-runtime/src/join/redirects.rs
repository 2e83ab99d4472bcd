//! Tracking of join redirects. A member sends a redirect, which names its advertised address, when
//! a join request reaches it at a different address.

use std::collections::VecDeque;

use foca_core::Instant;

use crate::join::schedule::SEEDS_PER_ROUND_MAX;
use crate::log_throttle::LogThrottle;

/// The state for following join redirects, and for noticing peers that ignore this node's
/// redirects.
pub(crate) struct Redirects<A> {
    /// The addresses to which the application recently sent join requests. A redirect in response
    /// to one of those requests is followed.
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
