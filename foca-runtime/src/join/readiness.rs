//! Readiness: the node has found the cluster, has the same member list as a peer, and has the
//! metadata of those members.

use std::time::Duration;

use foca_core::{Broadcasts, Codec, Instant, Status, Wire};

use crate::join::metadata_wait::{META_WAIT, MetadataWait};
use crate::join::progress::{Joining, list_seeds};
use crate::{Node, Peer};

/// Maximum time that readiness waits for a peer with the same member list.
const AGREEMENT_WAIT: Duration = Duration::from_secs(60);

/// Interval of the readiness check, which runs once the node has a peer or a caller is waiting.
const CHECK_PERIOD: Duration = Duration::from_millis(50);

/// The condition that keeps a node from being ready.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Missing {
    Left,
    Defunct,
    Answer,
    Seeds,
    Agreement,
    Meta,
}

impl Joining {
    /// Returns the first unmet readiness condition, ignoring metadata.
    fn waits_for(&self, now: Instant, compares: bool) -> Option<Missing> {
        let answered = self.answered.unwrap_or(now);
        match self.status {
            Status::Left => Some(Missing::Left),
            Status::Defunct => Some(Missing::Defunct),
            _ if self.is_ready => None,
            Status::Alone => {
                let is_first = !self.has_others() || now >= self.since + self.patience;
                (!is_first).then_some(Missing::Answer)
            }
            Status::Joined if self.is_newcomer() => Some(Missing::Seeds),
            Status::Joined if self.has_agreed || now >= answered + AGREEMENT_WAIT => None,
            Status::Joined => compares.then_some(Missing::Agreement),
        }
    }
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Re-evaluates readiness, and starts the periodic check if the node is not ready.
    pub(crate) fn not_ready(&mut self, now: Instant) -> Option<String> {
        self.follow_status(now);
        self.joining.check_at = Some(now);
        let reason = match self.update_readiness(now)? {
            Missing::Left => "this member has left the cluster",
            Missing::Defunct => "the others have declared this member down for good",
            Missing::Answer => return Some(format!("no answer yet from {}", self.joining.seeds)),
            Missing::Seeds if self.seeds.have_all_answered() => {
                "a seed has not sent its members yet"
            }
            Missing::Seeds => {
                let seeds = list_seeds(&self.silent_seeds());
                return Some(format!(
                    "only other newcomers have answered; waiting for {seeds}"
                ));
            }
            Missing::Agreement => "no other member has the same list of members yet",
            Missing::Meta => "the metadata of some members may still arrive",
        };
        Some(reason.to_owned())
    }

    /// Returns whether there are seeds or saved members and no peer has responded yet.
    pub(crate) fn unanswered(&mut self, now: Instant) -> Option<String> {
        self.follow_status(now);
        let joining = &self.joining;
        let waits = joining.takes_part() && joining.answered.is_none() && joining.has_others();
        waits.then(|| joining.seeds.clone())
    }

    /// Returns when a peer last had the same member list.
    pub(crate) fn agreed(&mut self, now: Instant) -> Option<Instant> {
        self.joining
            .compared(now, self.foca.stats().comparisons_equal);
        self.joining.agreed
    }

    pub(crate) const fn is_ready(&self) -> bool {
        self.joining.is_ready
    }

    /// Runs the readiness check and join warnings that are due. `equal` is the total of
    /// anti-entropy rounds that found a peer with the same member list.
    pub(crate) fn serve_joining(&mut self, now: Instant, equal: u64) {
        self.joining.compared(now, equal);
        if !self.joining.is_ready {
            self.update_readiness(now);
        }
        if self.joining.warn(now, self.foca.identity().peer_addr()) {
            self.warn_about_aliases();
        }
        if self.joining.check_at.is_some_and(|at| at <= now) {
            self.joining.check_at = self.joining.takes_part().then(|| now + CHECK_PERIOD);
        }
    }

    /// Records that this node has found the cluster, through `peer` if there is one.
    pub(crate) fn establish(&mut self, now: Instant, peer: Option<I>) {
        self.joining.newcomer_until = None;
        self.joining.has_timed_out = false;
        self.joining.answered = Some(now);
        // Agreement with other newcomers says nothing about the members that `peer` knows.
        let stats = self.foca.stats();
        self.joining.compared(now, stats.comparisons_equal);
        self.joining.has_agreed = false;
        if stats.comparisons > 0 {
            self.foca.reconcile_now(now, peer);
        }
    }

    fn update_readiness(&mut self, now: Instant) -> Option<Missing> {
        let config = self.foca.config();
        let compares = config.wire == Wire::Native && config.reconciliation.is_some();
        self.joining
            .compared(now, self.foca.stats().comparisons_equal);
        let mut missing = self.joining.waits_for(now, compares);
        if missing.is_none() && !self.joining.is_ready && self.joining.status == Status::Joined {
            // Without anti-entropy nothing proves the list complete, so allow time for gossip.
            let answered = self.joining.answered.unwrap_or(now);
            let is_settled = compares || now >= answered + META_WAIT;
            missing = (!self.poll_metadata(now) || !is_settled).then_some(Missing::Meta);
        }
        if missing != Some(Missing::Meta) {
            self.joining.metadata = None;
        }
        if missing.is_none()
            && std::mem::take(&mut self.joining.has_timed_out)
            && self.joining.status == Status::Joined
        {
            self.warn_about_island();
        }
        self.joining.is_ready = missing.is_none();
        self.joining.check_at = self.joining.check_at.filter(|_| missing.is_some());
        missing
    }

    fn warn_about_island(&self) {
        let seeds = self.silent_seeds();
        if !seeds.is_empty() {
            tracing::warn!(
                "the join timeout has ended with only other newcomers, and no answer from {}; if a cluster runs there, this \
                 member is cut off from it",
                list_seeds(&seeds)
            );
        }
    }

    /// Returns whether the wait for the metadata of peers is over.
    fn poll_metadata(&mut self, now: Instant) -> bool {
        let Some(meta) = &mut self.meta else {
            return true;
        };
        let wait = self
            .joining
            .metadata
            .get_or_insert_with(|| MetadataWait::new(now));
        let is_over = wait.poll(now, meta, &mut self.foca);
        self.joining.metadata_timeouts += u64::from(wait.has_timed_out);
        is_over
    }
}
