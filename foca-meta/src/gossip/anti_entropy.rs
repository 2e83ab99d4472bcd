//! Anti-entropy: periodic comparison of range digests with a random peer.

use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, Status};

use crate::meta::Meta;
use crate::outbox::{Message, Peer};
use crate::store::key::{Key, is_event};
use crate::wire::entry::Entry;
use foca_base::range_sums::Range;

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

impl<I: Identity> Meta<I> {
    /// Limits the average interval between anti-entropy rounds, so that lost updates are repaired
    /// sooner.
    pub fn limit_anti_entropy_interval(&mut self, interval: Duration) {
        self.anti_entropy_interval_max = interval.max(RETRY_MIN);
    }

    /// Brings the next anti-entropy round forward, because the store is probably out of date.
    pub(crate) fn expedite_anti_entropy(&mut self, now: Instant) {
        self.anti_entropy_at = self.anti_entropy_at.min(now + RETRY_MIN);
    }

    /// Returns the number of active members, including this node, for which no metadata is stored,
    /// because it has not arrived or they publish none.
    fn count_missing_values<C: Codec<I>, B: Broadcasts<I>>(&self, foca: &Foca<I, C, B>) -> usize {
        let values = self.store.visible().saturating_sub(self.events.len());
        (foca.members().len() + 1).saturating_sub(values)
    }

    /// Starts the next anti-entropy round early while this node is catching up: the current round
    /// has fetched many metadata values, there is room for more requests, and values are still
    /// missing.
    pub(crate) fn continue_catch_up<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        if self.missing_values <= CATCH_UP_MIN || self.pulls.is_window_full() {
            return;
        }
        let missing = self.count_missing_values(foca);
        if missing > 0 && missing + CATCH_UP_MIN <= self.missing_values {
            self.expedite_anti_entropy(now);
        }
    }

    /// Sends the digest of the whole store to a random peer, and schedules the next anti-entropy
    /// round.
    pub(crate) fn run_anti_entropy<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        self.anti_entropy_at = Instant::MAX;
        if foca.status() != Status::Joined {
            return;
        }
        let interval = foca
            .pace()
            .reconciliation
            .unwrap_or(INTERVAL_DEFAULT)
            .min(self.anti_entropy_interval_max);
        // Not in every round, because a joining member gets many values before their owners.
        if self.prune_at <= now {
            self.prune_at = now + interval / 2;
            self.store.prune_hidden(|id| {
                let member = foca.member(id.addr());
                member.is_some_and(|member| member.id == *id)
            });
        }
        let Some(id) = foca.draw_extended() else {
            let delay = RETRY_MIN.saturating_mul(1 << self.peerless_attempts.min(20));
            self.peerless_attempts += 1;
            self.anti_entropy_at = now + self.random.around(delay.min(interval));
            self.stop_gossiping_events(foca);
            return;
        };
        self.peerless_attempts = 0;
        self.schedule_gossip(now, foca);
        self.stats.comparisons += 1;
        let peer = Peer::unsolicited(id);
        self.outbox.push(&peer, Message::RootDigest);
        self.request_clock(&peer);
        // Members without a value may publish none, so back off unless values are arriving. Their
        // number alone also changes when such members join or leave.
        let missing = self.count_missing_values(foca);
        let has_changed = core::mem::replace(&mut self.missing_values, missing) != missing;
        if core::mem::take(&mut self.has_new_value) && has_changed {
            self.idle_rounds = 0;
        }
        let min_delay = foca.config().probe_period / 4;
        let delay = match missing > 0 {
            true => interval.min(min_delay.saturating_mul(1 << self.idle_rounds.min(20))),
            false => interval,
        };
        self.idle_rounds += 1;
        self.anti_entropy_at = now + self.random.around(delay);
    }

    /// Compares a peer's range digests with ours, and describes each range that differs to that
    /// peer.
    pub(crate) fn handle_digests(
        &mut self,
        now: Instant,
        from: &Peer<I>,
        range: Range,
        sums: &[u32],
    ) {
        for (number, sum) in sums.iter().enumerate() {
            let part = range.part(number, sums.len());
            if self.store.sum(part) != *sum {
                self.outbox.push(from, Message::Describe(part));
            } else if part == Range::ALL {
                self.note_equal_store(now);
            }
        }
    }

    /// Tells a peer about the metadata values and events that it lacks, within the hash ranges for
    /// which it listed all that it holds.
    pub(crate) fn report_unlisted(&mut self, from: &Peer<I>, entries: &[Entry<'_, I>]) {
        // Sorted for binary search.
        let mut listed: Vec<Key> = entries
            .iter()
            .filter_map(|entry| {
                let Entry::Have(version) = entry else {
                    return None;
                };
                Some(version.key)
            })
            .collect();
        listed.sort_unstable();
        let mut budget = SCANNED_MAX;
        let mut values = 0;
        for entry in entries {
            let Entry::Whole(range) = entry else {
                continue;
            };
            for (key, _) in self.store.list(*range).take(budget) {
                budget -= 1;
                if listed.binary_search(&key).is_ok() {
                    continue;
                }
                // Events are few, and must also reach a peer that has no room for more values.
                values += usize::from(!is_event(key));
                if values <= REPORTED_MAX || is_event(key) {
                    self.outbox.push(from, Message::Have(key));
                }
            }
        }
    }
}
