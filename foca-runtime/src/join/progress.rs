//! Join progress tracking, and warnings about unresponsive seeds.

use std::collections::BTreeSet;
use std::fmt::{Arguments, Display};
use std::time::Duration;

use foca_core::{Instant, Status};

use crate::Addressable;
use crate::config::CommonConfig;
use crate::join::metadata_wait::MetadataWait;

/// Maximum number of seeds listed in one message.
const SEEDS_LISTED_MAX: usize = 10;

/// Bounds of the interval between warnings about unresponsive seeds.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(600);

/// The progress of a node from startup to readiness.
pub(crate) struct JoinProgress {
    /// The configured seeds other than this node.
    pub(crate) seeds: Vec<String>,
    /// The addresses of the active members that were saved before a restart. Empty if the node has
    /// seeds, because it then joins through those.
    pub(super) saved: Vec<String>,
    /// How long to wait for unresponsive seeds. The first warning about them comes after the same
    /// time, and the interval between warnings then doubles.
    pub(super) join_timeout: Duration,
    pub(super) status: Status,
    /// When the node's membership status most recently changed.
    pub(super) since: Instant,
    /// When the next warning about unresponsive seeds is due.
    due: Option<Instant>,
    /// Whether to log the next join. Only the first join and those after a warning are logged,
    /// because unauthenticated senders can fake members that come and go.
    log_next_join: bool,
    /// The end of the join timeout. Set only while the node is a newcomer, which means that it has
    /// not met an established member and some seeds have not responded.
    pub(super) newcomer_until: Option<Instant>,
    /// Set when the join timeout expires, and cleared when the node becomes ready.
    pub(super) has_timed_out: bool,
    /// Deadline for the seeds to complete their join handshakes, set once all of them have
    /// responded. It has no timer of its own: the periodic readiness check tests it.
    pub(super) handshakes_until: Option<Instant>,
    /// Whether the node is ready. Once set, it stays set until the node leaves.
    pub(super) is_ready: bool,
    /// When the node found the established cluster. Until then, when it met its first peer.
    pub(super) contacted_at: Option<Instant>,
    /// Number of anti-entropy rounds that found a peer with the same member list.
    equal: u64,
    /// When an anti-entropy round most recently found a peer with the same member list.
    pub(super) agreed: Option<Instant>,
    /// Whether a peer has had the same member list since this node found the cluster.
    pub(super) has_agreed: bool,
    /// The wait for peers' metadata. Present only while all other conditions for readiness are met.
    pub(super) metadata: Option<MetadataWait>,
    pub(crate) metadata_timeouts: u64,
    /// Time of the next readiness check.
    pub(super) check_at: Option<Instant>,
}

/// Formats seeds for a message, abbreviating a long list. An empty list becomes "the saved
/// members", because a node without seeds joins through those.
pub(crate) fn list_seeds(seeds: &[String]) -> String {
    match seeds.len().checked_sub(SEEDS_LISTED_MAX) {
        None if seeds.is_empty() => "the saved members".to_owned(),
        None | Some(0) => seeds.join(", "),
        Some(others) => {
            let listed = seeds[..SEEDS_LISTED_MAX].join(", ");
            format!("{listed} and {others} others")
        }
    }
}

impl JoinProgress {
    pub(crate) fn new<I: Addressable, C>(now: Instant, config: &CommonConfig<I, C>) -> Self {
        let join_timeout = config.join_timeout;
        let mut seeds = config.remote_seeds();
        // An agent also passes its saved members as seeds, which can duplicate them.
        let mut seen = BTreeSet::new();
        seeds.retain(|seed| seen.insert(seed.clone()));
        let saved: Vec<String> = config
            .saved
            .iter()
            .filter(|member| seeds.is_empty() && member.state.is_active())
            .map(|member| member.id.endpoint().to_string())
            .collect();
        let expects_peers = !seeds.is_empty() || !saved.is_empty();
        Self {
            seeds,
            saved,
            join_timeout,
            status: Status::Alone,
            since: now,
            due: expects_peers.then(|| now + join_timeout),
            log_next_join: true,
            newcomer_until: expects_peers.then(|| now + join_timeout),
            has_timed_out: false,
            handshakes_until: None,
            is_ready: !expects_peers,
            contacted_at: None,
            equal: 0,
            agreed: None,
            has_agreed: false,
            metadata: None,
            metadata_timeouts: 0,
            check_at: None,
        }
    }

    /// Records the status of the node, and expires the join timeout.
    pub(crate) fn observe(&mut self, now: Instant, status: Status) {
        self.has_timed_out |= self.newcomer_until.take_if(|until| *until <= now).is_some();
        if status == self.status {
            return;
        }
        if !self.is_participating() && self.expects_peers() {
            self.newcomer_until = Some(now + self.join_timeout);
        }
        self.status = status;
        self.since = now;
        self.due =
            (status == Status::Alone && self.expects_peers()).then(|| now + self.join_timeout);
        if !self.is_ready {
            self.check_at = Some(now);
        }
        match status {
            Status::Alone => {}
            Status::Joined => {
                self.contacted_at.get_or_insert(now);
                if std::mem::take(&mut self.log_next_join) {
                    tracing::info!("joined the cluster");
                }
            }
            Status::Left | Status::Defunct => {
                self.newcomer_until = None;
                self.handshakes_until = None;
                self.is_ready = false;
                self.contacted_at = None;
                self.agreed = None;
                self.has_agreed = false;
                self.metadata = None;
                self.check_at = None;
            }
        }
    }

    /// Records `equal`, the total of anti-entropy rounds that found a peer with the same member
    /// list.
    pub(super) fn record_agreements(&mut self, now: Instant, equal: u64) {
        if equal > std::mem::replace(&mut self.equal, equal) {
            self.agreed = Some(now);
            self.has_agreed = true;
        }
    }

    /// Logs that no seed responds, if a warning is due, and returns whether it did. `addr` is the
    /// advertised address of this node, and `is_unresolved` tells which seeds have no address.
    pub(super) fn warn(
        &mut self,
        now: Instant,
        addr: impl Display,
        is_unresolved: &dyn Fn(&String) -> bool,
    ) -> bool {
        if self.due.is_none_or(|due| now < due) {
            return false;
        }
        let waited = now.duration_since(self.since);
        let (unresolved, contacted): (Vec<_>, Vec<_>) =
            self.seeds.iter().cloned().partition(is_unresolved);
        let warn = |seeds: &[String], cause: Arguments<'_>| {
            tracing::warn!(
                "no answer for {} s from {}: {cause}; if this is the first member, all is well",
                waited.as_secs(),
                list_seeds(seeds)
            );
        };
        // A node without seeds has contacted its saved members.
        if !contacted.is_empty() || self.seeds.is_empty() {
            warn(
                &contacted,
                format_args!(
                    "no member runs there, it has another secret or cluster name, it uses another transport, it runs \
                     version 0.1.0 and advertises another address, or it cannot send to our address {addr}"
                ),
            );
        }
        if !unresolved.is_empty() {
            warn(
                &unresolved,
                format_args!("name resolution has found no usable address"),
            );
        }
        self.due = Some(now + waited.clamp(INTERVAL_MIN, INTERVAL_MAX));
        self.log_next_join = true;
        true
    }

    /// Stops waiting for the seeds, because all of them turned out to be this node.
    pub(super) fn forget_seeds(&mut self, now: Instant) {
        self.seeds.clear();
        self.saved.clear();
        self.due = None;
        self.newcomer_until = None;
        self.check_at = Some(now);
    }

    pub(crate) const fn is_newcomer(&self) -> bool {
        self.newcomer_until.is_some()
    }

    /// Returns whether there are seeds or saved members to wait for.
    pub(crate) const fn expects_peers(&self) -> bool {
        !self.seeds.is_empty() || !self.saved.is_empty()
    }

    pub(super) const fn is_participating(&self) -> bool {
        matches!(self.status, Status::Alone | Status::Joined)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        [self.due, self.check_at, self.newcomer_until]
            .into_iter()
            .flatten()
            .min()
    }
}
