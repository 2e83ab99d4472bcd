//! Members whose metadata has not arrived yet.
//!
//! Nothing on the wire says that a member has no metadata, so this is the one place that decides
//! when to stop waiting. No consumer of views needs a timer of its own.
//!
//! Until the name of a new process arrives, a restart looks the same as another member reusing the
//! address. A pending entry therefore keeps a link to the previous entry at its address.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::{Broadcasts, Codec, Instant};

use crate::Addressable;
use crate::node::Node;

const CHECK_PERIOD: Duration = Duration::from_millis(500);

/// Number of periodic checks after which a member's metadata stops being pending, if that member is
/// not expected to publish any.
const CHECKS_MIN: u8 = 2;

/// Number of periodic checks after which the node gives up waiting for metadata that a member was
/// expected to publish. Counting checks instead of time keeps a process stall from using up the
/// wait.
const CHECKS_MAX: u8 = 30;

pub(crate) struct Pending<I: Addressable> {
    /// The number of periodic checks so far, for each active member whose metadata has not arrived.
    checks: BTreeMap<I::Addr, u8>,
    check_at: Instant,
    was_ready: bool,
    /// Number of members whose metadata had not arrived after [`CHECKS_MAX`] checks.
    pub(crate) timeouts: u64,
}

impl<I: Addressable> Pending<I> {
    pub(crate) const fn new() -> Self {
        Self {
            checks: BTreeMap::new(),
            check_at: Instant::ZERO,
            was_ready: false,
            timeouts: 0,
        }
    }

    pub(crate) fn insert(&mut self, now: Instant, addr: &I::Addr) {
        if self.checks.is_empty() {
            self.check_at = now + CHECK_PERIOD;
        }
        self.checks.insert(addr.clone(), 0);
    }

    pub(crate) fn remove(&mut self, addr: &I::Addr) {
        self.checks.remove(addr);
    }

    pub(crate) fn contains(&self, addr: &I::Addr) -> bool {
        self.checks.contains_key(addr)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        (!self.checks.is_empty()).then_some(self.check_at)
    }

    /// Removes and returns the members that are now assumed to have no metadata.
    pub(crate) fn expire<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        node: &Node<I, C, B>,
    ) -> Vec<I::Addr> {
        // Unless it timed out, readiness means that a peer confirmed having no more metadata than
        // we do.
        let progress = node.join_progress();
        let became_ready = !std::mem::replace(&mut self.was_ready, progress.is_ready())
            && self.was_ready
            && !progress.has_missed_metadata();
        let is_due = self.check_at <= now;
        if self.checks.is_empty() || !(is_due || became_ready) {
            return Vec::new();
        }
        if is_due {
            self.check_at = now + CHECK_PERIOD;
        }
        let is_in_use = node.meta_bytes(node.identity().addr()).is_some()
            || node.meta().is_some_and(|meta| meta.peers_with_value() > 0);
        let mut expired = Vec::new();
        self.checks.retain(|addr, checks| {
            *checks += u8::from(is_due);
            let is_supported = node
                .member(addr)
                .and_then(|member| node.core().is_extended(&member.id));
            let is_expected = is_in_use && !became_ready && is_supported != Some(false);
            let is_pending = *checks < if is_expected { CHECKS_MAX } else { CHECKS_MIN };
            if !is_pending {
                self.timeouts += u64::from(is_expected);
                expired.push(addr.clone());
            }
            is_pending
        });
        expired
    }
}
