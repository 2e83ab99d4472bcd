//! Readiness: the node has found the cluster, has the same member list as a peer, and has the
//! metadata of those members.

use std::fmt;
use std::time::Duration;

use foca_core::{Broadcasts, Codec, Instant, Status, Wire};

use crate::Addressable;
use crate::join::metadata_wait::{META_WAIT, MetadataWait};
use crate::join::progress::{JoinProgress, list_seeds};
use crate::node::Node;

/// Maximum time that a joining node waits for a peer with the same member list. After that, it can
/// become ready without one.
const AGREEMENT_WAIT: Duration = Duration::from_secs(60);

/// Interval between readiness checks. They run once the node has a peer or a caller is waiting for
/// readiness.
const CHECK_PERIOD: Duration = Duration::from_millis(50);

/// Whether a node is ready, or what it is waiting for. Returned by
/// [`Handle::readiness`](crate::Handle::readiness).
///
/// `Display` gives a one-line explanation, suitable for the body of a readiness probe.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Readiness {
    /// The node has caught up with the cluster, or appears to be its first member.
    Ready,
    /// No peer has responded yet.
    AwaitingPeer {
        /// The configured seeds. Empty if the node has only saved members to join through.
        seeds: Vec<String>,
    },
    /// Only peers that are themselves still joining have responded.
    AwaitingSeeds {
        /// The seeds that have not responded. Empty if all have, but one has yet to send its member
        /// list.
        seeds: Vec<String>,
    },
    /// No anti-entropy round has found a peer with the same member list yet.
    AwaitingMembers,
    /// The metadata of some members may still be in flight.
    AwaitingMetadata,
    /// A graceful leave is flushing user events and metadata.
    Leaving,
    /// The node has left the cluster.
    Left,
    /// Peers have permanently declared the node down.
    Defunct,
    /// The driver has stopped, or is about to.
    Stopped,
}

impl Readiness {
    /// Returns whether this is [`Ready`](Self::Ready).
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        matches!(self, Self::Ready)
    }
}

impl fmt::Display for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready => f.write_str("ready"),
            Self::AwaitingPeer { seeds } => write!(f, "no answer yet from {}", list_seeds(seeds)),
            Self::AwaitingSeeds { seeds } if seeds.is_empty() => {
                f.write_str("waiting for the member list of a seed")
            }
            Self::AwaitingSeeds { seeds } => write!(
                f,
                "only other newcomers have answered; waiting for {}",
                list_seeds(seeds)
            ),
            Self::AwaitingMembers => f.write_str("waiting for a peer with the same member list"),
            Self::AwaitingMetadata => f.write_str("waiting for the metadata of some members"),
            Self::Leaving => f.write_str("this member is leaving"),
            Self::Left => f.write_str("this member has left the cluster"),
            Self::Defunct => f.write_str("this member was permanently declared down"),
            Self::Stopped => f.write_str("this member has ended"),
        }
    }
}

/// The condition that keeps a node from being ready.
#[derive(Clone, Copy, Eq, PartialEq)]
enum Missing {
    Left,
    Defunct,
    Response,
    Seeds,
    Agreement,
    Meta,
}

impl JoinProgress {
    /// Returns the first unmet readiness condition, ignoring metadata.
    fn waits_for(&self, now: Instant, has_anti_entropy: bool) -> Option<Missing> {
        let contacted_at = self.contacted_at.unwrap_or(now);
        match self.status {
            Status::Left => Some(Missing::Left),
            Status::Defunct => Some(Missing::Defunct),
            _ if self.is_ready => None,
            Status::Alone => {
                let is_first = !self.expects_peers() || now >= self.since + self.join_timeout;
                (!is_first).then_some(Missing::Response)
            }
            Status::Joined if self.is_newcomer() => Some(Missing::Seeds),
            Status::Joined if self.has_agreed || now >= contacted_at + AGREEMENT_WAIT => None,
            Status::Joined => has_anti_entropy.then_some(Missing::Agreement),
        }
    }
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Re-evaluates readiness, and starts the periodic check if the node is not ready.
    pub(crate) fn readiness(&mut self, now: Instant) -> Readiness {
        self.sync_status(now);
        self.joining.check_at = Some(now);
        match self.update_readiness(now) {
            None => Readiness::Ready,
            Some(Missing::Left) => Readiness::Left,
            Some(Missing::Defunct) => Readiness::Defunct,
            Some(Missing::Response) => Readiness::AwaitingPeer {
                seeds: self.joining.seeds.clone(),
            },
            Some(Missing::Seeds) => Readiness::AwaitingSeeds {
                seeds: self.unresponsive_seeds(),
            },
            Some(Missing::Agreement) => Readiness::AwaitingMembers,
            Some(Missing::Meta) => Readiness::AwaitingMetadata,
        }
    }

    /// Returns the addresses that the node tries to join through (its seeds, or else its saved
    /// members) as long as no peer has responded.
    pub(crate) fn unreachable_seeds(&mut self, now: Instant) -> Vec<String> {
        self.sync_status(now);
        let joining = &self.joining;
        if !joining.is_participating() || joining.contacted_at.is_some() {
            return Vec::new();
        }
        joining
            .seeds
            .iter()
            .chain(&joining.saved)
            .cloned()
            .collect()
    }

    /// Returns the most recent time at which a peer had the same member list as this node.
    pub(crate) fn agreed(&mut self, now: Instant) -> Option<Instant> {
        self.joining
            .record_agreements(now, self.foca.stats().comparisons_equal);
        self.joining.agreed
    }

    pub(crate) const fn is_ready(&self) -> bool {
        self.joining.is_ready
    }

    /// Runs the readiness check and join warnings that are due. `equal` is the total of
    /// anti-entropy rounds that found a peer with the same member list.
    pub(crate) fn handle_join_timeout(&mut self, now: Instant, equal: u64) {
        self.joining.record_agreements(now, equal);
        if !self.joining.is_ready {
            self.update_readiness(now);
        }
        let is_unresolved = |seed: &String| self.seeds.unresolved().any(|name| name == seed);
        if self
            .joining
            .warn(now, self.foca.identity().endpoint(), &is_unresolved)
        {
            self.warn_about_aliases();
        }
        if self.joining.check_at.is_some_and(|at| at <= now) {
            self.joining.check_at = self.joining.is_participating().then(|| now + CHECK_PERIOD);
        }
    }

    /// Records that this node has found the cluster, through `peer` if there is one.
    pub(crate) fn establish(&mut self, now: Instant, peer: Option<I>) {
        self.joining.newcomer_until = None;
        self.joining.has_timed_out = false;
        self.joining.contacted_at = Some(now);
        // Agreement with other newcomers says nothing about the members that `peer` knows.
        let stats = self.foca.stats();
        self.joining.record_agreements(now, stats.comparisons_equal);
        self.joining.has_agreed = false;
        if stats.comparisons > 0 {
            self.foca.reconcile_now(now, peer);
        }
    }

    fn update_readiness(&mut self, now: Instant) -> Option<Missing> {
        let config = self.foca.config();
        let has_anti_entropy = config.wire == Wire::Native && config.reconciliation.is_some();
        self.joining
            .record_agreements(now, self.foca.stats().comparisons_equal);
        let mut missing = self.joining.waits_for(now, has_anti_entropy);
        if missing.is_none() && !self.joining.is_ready && self.joining.status == Status::Joined {
            // Without anti-entropy nothing proves the list complete, so allow time for gossip.
            let contacted_at = self.joining.contacted_at.unwrap_or(now);
            let is_settled = has_anti_entropy || now >= contacted_at + META_WAIT;
            missing = (!self.poll_metadata(now) || !is_settled).then_some(Missing::Meta);
        }
        if missing != Some(Missing::Meta) {
            self.joining.metadata = None;
        }
        if missing.is_none()
            && std::mem::take(&mut self.joining.has_timed_out)
            && self.joining.status == Status::Joined
        {
            self.warn_if_only_newcomers();
        }
        self.joining.is_ready = missing.is_none();
        self.joining.check_at = self.joining.check_at.filter(|_| missing.is_some());
        missing
    }

    fn warn_if_only_newcomers(&self) {
        let seeds = self.unresponsive_seeds();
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
