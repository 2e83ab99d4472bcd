//! The addresses that the seed names have stopped listing.

use std::collections::VecDeque;

use crate::join::resolver::ADDRS_PER_NAME_MAX;

pub(crate) struct Dropped<A> {
    /// The most recent first, up to [`ADDRS_PER_NAME_MAX`].
    addrs: VecDeque<A>,
    /// Whether a name has listed one of them again. Its server may respond with only a part of the
    /// addresses, so a drop no longer shows that a member is gone.
    is_unreliable: bool,
}

impl<A: Clone + Eq> Dropped<A> {
    pub(crate) const fn new() -> Self {
        Self {
            addrs: VecDeque::new(),
            is_unreliable: false,
        }
    }

    /// Handles the addresses of a name before and after a lookup.
    pub(crate) fn on_lookup(&mut self, before: &[A], after: &[A]) {
        self.is_unreliable |= after.iter().any(|addr| self.addrs.contains(addr));
        for addr in before {
            if !after.contains(addr) && !self.addrs.contains(addr) {
                self.addrs.push_front(addr.clone());
            }
        }
        self.addrs.truncate(ADDRS_PER_NAME_MAX);
    }

    pub(crate) fn contains(&self, addr: &A) -> bool {
        !self.is_unreliable && self.addrs.contains(addr)
    }
}
