//! Anti-entropy: periodic comparison of range digests with a random peer.
//!
//! A new member catches up over several rounds, and so pulls from several peers. If one peer sent
//! everything, the burst would overflow the socket buffer, and that peer might fail midway.

use alloc::collections::BTreeSet;
use core::mem::{replace, take};
use core::time::Duration;

use foca_base::random::Random;
use foca_base::range_sums::Range;
use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::outbox::{Message, Outbox, Peer};
use crate::store::Store;
use crate::store::key::{Key, is_event};
use crate::wire::entry::{Entry, Version};

/// Interval between anti-entropy rounds for metadata and events if anti-entropy of the member list
/// is disabled.
const INTERVAL_DEFAULT: Duration = Duration::from_secs(10);

/// Initial delay before an anti-entropy round is retried while no peer is known to support
/// metadata.
const RETRY_MIN: Duration = Duration::from_millis(20);

/// Maximum number of metadata values that this node reports to a peer as missing, in response to
/// one datagram.
///
/// That many take twelve datagrams, which fit into any socket receive buffer. A peer that lacks
/// more gets the rest from other members in later anti-entropy rounds, so no single member has to
/// send them all.
const REPORTED_MAX: usize = 1_024;

/// Minimum number of missing metadata values that an anti-entropy round must fetch for the next
/// round to start without delay.
const CATCH_UP_MIN: usize = REPORTED_MAX / 4;

/// Maximum number of stored values and events compared with the listings in one incoming datagram.
/// The peer cannot queue requests for more than this many anyway.
const SCANNED_MAX: usize = 16_384;

/// The node considers itself alone after this many failed attempts to find a peer that supports
/// metadata. The attempts take about five seconds in total.
const PEERLESS_ATTEMPTS_MAX: u32 = 8;

/// The schedule of anti-entropy rounds.
pub(crate) struct AntiEntropy {
    /// When the next round starts; [`Instant::MAX`] while there is none.
    pub(super) due: Instant,
    interval_max: Duration,
    /// The number of active members whose metadata was unknown when the latest round started.
    missing_values: usize,
    /// Whether a member's first value has arrived since the latest round started.
    has_new_value: bool,
    /// Number of rounds since new values changed `missing_values`. The delay between rounds doubles
    /// with each.
    idle_rounds: u32,
    /// Number of consecutive rounds skipped because no peer with metadata support was known.
    peerless_attempts: u32,
    /// The earliest time for the next cleanup of metadata whose owner is not a known member.
    prune_at: Instant,
}

impl AntiEntropy {
    pub(super) const fn new() -> Self {
        Self {
            due: Instant::MAX,
            interval_max: Duration::MAX,
            missing_values: 0,
            has_new_value: false,
            idle_rounds: 0,
            peerless_attempts: 0,
            prune_at: Instant::ZERO,
        }
    }

    pub(crate) fn limit_interval(&mut self, interval: Duration) {
        self.interval_max = interval.max(RETRY_MIN);
    }

    /// Starts the next round at `due` at the latest.
    pub(crate) fn schedule(&mut self, due: Instant) {
        self.due = self.due.min(due);
    }

    /// Brings the next round forward, because the store is probably out of date.
    pub(crate) fn expedite(&mut self, now: Instant) {
        self.schedule(now + RETRY_MIN);
    }

    pub(crate) fn on_joined(&mut self, now: Instant) {
        self.peerless_attempts = 0;
        self.expedite(now);
    }

    pub(crate) const fn on_first_value(&mut self) {
        self.has_new_value = true;
    }

    /// Returns whether the node has not joined, or has repeatedly found no peer that supports
    /// metadata.
    pub(crate) fn is_alone(&self, status: Status) -> bool {
        status != Status::Joined || self.peerless_attempts >= PEERLESS_ATTEMPTS_MAX
    }

    /// Starts the next round early while this node is catching up: the current round has fetched
    /// many metadata values, and some are still missing.
    pub(crate) fn continue_catch_up<I>(&mut self, now: Instant, peers: usize, store: &Store<I>) {
        let missing = count_missing_values(peers, store);
        if missing > 0 && missing + CATCH_UP_MIN <= self.missing_values {
            self.expedite(now);
        }
    }

    /// Schedules the round after the one that is due, and returns the peer to send the root digest
    /// to.
    pub(super) fn start_round<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        store: &mut Store<I>,
        random: &mut Random,
        foca: &mut Foca<I, C, B>,
    ) -> Option<Peer<I>> {
        let interval = foca.pace().reconciliation.unwrap_or(INTERVAL_DEFAULT);
        let interval = interval.min(self.interval_max);
        // Not in every round, because a joining member gets many values before their owners.
        if self.prune_at <= now {
            self.prune_at = now + interval / 2;
            store.prune_hidden(|id| foca.member(id.addr()).is_some_and(|known| known.id == *id));
        }
        let backoff = |min: Duration, times: u32| min.saturating_mul(1 << times.min(20));
        let Some(id) = foca.draw_extended() else {
            let delay = backoff(RETRY_MIN, self.peerless_attempts);
            self.peerless_attempts += 1;
            self.due = now + random.around(delay.min(interval));
            return None;
        };
        self.peerless_attempts = 0;
        // Members without a value may publish none, so back off unless values are arriving. Their
        // number alone also changes when such members join or leave.
        let missing = count_missing_values(foca.members().len(), store);
        let has_changed = replace(&mut self.missing_values, missing) != missing;
        if take(&mut self.has_new_value) && has_changed {
            self.idle_rounds = 0;
        }
        let delay = if missing > 0 {
            backoff(foca.config().probe_period / 4, self.idle_rounds)
        } else {
            interval
        };
        self.idle_rounds += 1;
        self.due = now + random.around(delay.min(interval));
        Some(Peer::unsolicited(id))
    }
}

/// Returns the number of active members, including this node, for which no metadata is stored,
/// because it has not arrived or they publish none.
const fn count_missing_values<I>(peers: usize, store: &Store<I>) -> usize {
    (peers + 1).saturating_sub(store.values())
}

/// Returns the versions that a datagram lists.
fn listed<'a, I>(entries: &'a [Entry<'_, I>]) -> impl Iterator<Item = &'a Version> {
    entries.iter().filter_map(|entry| {
        let Entry::Have(version) = entry else {
            return None;
        };
        Some(version)
    })
}

/// Returns the digest of the sender's whole store, if a datagram describes all of it.
pub(crate) fn root_digest<I>(entries: &[Entry<'_, I>]) -> Option<u32> {
    if let Entry::Sums { range, sums } = entries.first()? {
        return (*range == Range::ALL).then(|| sums.iter().copied().fold(0, u32::wrapping_add));
    }
    let digests = listed(entries).map(|version| version.digest);
    matches!(entries[0], Entry::Whole(Range::ALL)).then(|| digests.fold(0, u32::wrapping_add))
}

/// Tells a peer about the metadata values and events that it lacks, within the hash ranges for
/// which it listed all that it holds.
pub(crate) fn report_unlisted<I: Identity>(
    from: &Peer<I>,
    entries: &[Entry<'_, I>],
    store: &Store<I>,
    outbox: &mut Outbox<I>,
) {
    let listed: BTreeSet<Key> = listed(entries).map(|version| version.key).collect();
    let mut budget = SCANNED_MAX;
    let mut values = 0;
    for entry in entries {
        let Entry::Whole(range) = entry else {
            continue;
        };
        for (key, _) in store.list(*range).take(budget) {
            budget -= 1;
            // Events are few, and must also reach a peer that has no room for more values.
            if !listed.contains(&key) && (is_event(key) || values < REPORTED_MAX) {
                values += usize::from(!is_event(key));
                outbox.push(from, Message::Have(key));
            }
        }
    }
}
