//! Flushing: acknowledged delivery of this node's events and metadata before a graceful leave.
//!
//! Every peer has to acknowledge every recent item (an event or the metadata value). A quorum is
//! not enough, because its members may be leaving too and would then relay nothing.
//!
//! Acknowledgements use ordinary anti-entropy messages, so peers of all versions send them:
//! [`Message::Check`] makes a peer list what it holds at an item's position in the hash space.

pub(crate) mod state;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, State, Status};

use crate::error::FlushError;
use crate::flush::state::Flush;
use crate::meta::Meta;
use crate::outbox::{Message, Peer};
use crate::store::key::{Key, is_event};
use crate::wire::entry::Version;

/// Maximum number of datagrams that a leaving node sends at once to request acknowledgements. The
/// requests are paced so that the responses fit into the socket's receive buffer.
const DATAGRAMS_PER_BATCH: usize = 64;
const BATCH_INTERVAL: Duration = Duration::from_millis(5);

/// A conservative estimate of how many acknowledgement requests fit into one datagram.
const ITEMS_PER_DATAGRAM: usize = 32;

/// Number of times per `probe_rtt` that a leaving node asks peers again to acknowledge its events
/// and metadata.
const RETRIES_PER_RTT: u32 = 10;

/// Number of probe periods for which a leaving node still waits for all peers to acknowledge an
/// event, counted from the first acknowledgement. An older event is left to gossip and
/// anti-entropy. The period for metadata is shorter, because peers hide a member's metadata after
/// it leaves anyway.
const EVENT_SETTLE_PERIODS: u32 = 30;
const VALUE_SETTLE_PERIODS: u32 = 2;

/// Flushing before a graceful leave.
impl<I: Identity> Meta<I> {
    /// Starts delivering this node's recent events and metadata to every active member, until
    /// `deadline` at the latest.
    ///
    /// Drive the node while [`is_flushing`](Self::is_flushing), then call
    /// [`finish_flush`](Self::finish_flush) and [`Foca::leave`]. Until then new events are rejected
    /// and new metadata is held back. A second call can only bring the deadline forward.
    ///
    /// A node without active peers keeps trying to deliver its events until the deadline if it
    /// considers some members down, or if [`expect_peers`](Self::expect_peers) was called.
    pub fn start_flush<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        deadline: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        if let Some(flush) = &mut self.flush {
            flush.deadline = flush.deadline.min(deadline);
            if flush.due != Instant::MAX {
                flush.due = flush.due.min(deadline);
            }
            return;
        }
        self.refresh_identity(now, foca);
        self.local.reset_delay();
        self.publish_value(now, foca);
        self.publish_events(now, foca);
        let period = foca.config().probe_period;
        self.local_items.retain(|key, seen| {
            let periods = match is_event(*key) {
                true => EVENT_SETTLE_PERIODS,
                false => VALUE_SETTLE_PERIODS,
            };
            seen.is_none_or(|seen| now < seen + period.saturating_mul(periods))
        });
        self.flush = Some(Flush {
            deadline,
            due: now,
            acks: BTreeMap::new(),
            waiting: BTreeSet::new(),
            queue: Vec::new(),
        });
        self.continue_flush(now, foca);
    }

    /// Declares that this node is meant to join a cluster. If it then leaves without ever having
    /// met a peer, flushing its events fails instead of succeeding trivially.
    pub const fn expect_peers(&mut self) {
        self.expects_peers = true;
    }

    /// Returns whether the node is still delivering its events and metadata before a leave, that
    /// is, `start_flush` was called and the delivery has neither succeeded nor timed out.
    #[must_use]
    pub fn is_flushing(&self) -> bool {
        self.flush
            .as_ref()
            .is_some_and(|flush| flush.due != Instant::MAX)
    }

    /// Ends the delivery that `start_flush` began, whether or not it is complete. The node then
    /// accepts new events and metadata again.
    ///
    /// # Errors
    ///
    /// Fails if an event or the metadata may not have reached every member.
    pub fn finish_flush<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        foca: &Foca<I, C, B>,
    ) -> Result<(), FlushError> {
        if self.flush.is_none() {
            return Ok(());
        }
        let peers = self.lagging_peers(foca).len();
        let is_stranded = self.is_stranded(foca);
        self.flush = None;
        self.local.is_frozen = false;
        if peers == 0 && !is_stranded {
            return Ok(());
        }
        Err(FlushError {
            events: self.unflushed_events(),
            metadata: self.local_items.contains_key(&self.local_key),
            peers,
        })
    }

    /// Asks the next batch of peers to acknowledge this node's events and metadata, or ends the
    /// flush if it is complete or has timed out.
    pub(crate) fn continue_flush<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        // Hold back new metadata, or a constantly changing value would never finish flushing.
        self.local.is_frozen = true;
        let starts_pass = self
            .flush
            .as_ref()
            .is_some_and(|flush| flush.queue.is_empty());
        let lagging = starts_pass.then(|| self.lagging_peers(foca));
        let is_done = lagging.as_ref().is_some_and(Vec::is_empty)
            && !self.is_stranded(foca)
            && !self.may_miss_peers(foca);
        let Some(flush) = &mut self.flush else {
            return;
        };
        let has_stopped = matches!(foca.status(), Status::Left | Status::Defunct);
        if is_done || has_stopped || now >= flush.deadline {
            flush.due = Instant::MAX;
            return;
        }
        if let Some(lagging) = lagging {
            flush.waiting = lagging.iter().map(|id| id.addr().clone()).collect();
            flush.queue = lagging;
        }
        let datagrams_per_peer = 1 + self.local_items.len() / ITEMS_PER_DATAGRAM;
        let batch = DATAGRAMS_PER_BATCH.div_ceil(datagrams_per_peer);
        let batch = flush
            .queue
            .split_off(flush.queue.len().saturating_sub(batch));
        let pause = match flush.queue.is_empty() {
            true => BATCH_INTERVAL.max(foca.config().probe_rtt / RETRIES_PER_RTT),
            false => BATCH_INTERVAL,
        };
        flush.due = flush.deadline.min(now + pause);
        for id in batch {
            self.request_acks(now, id, foca);
        }
    }

    /// Announces the local events and metadata that a peer has not acknowledged, and requests an
    /// acknowledgement of each.
    fn request_acks<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        id: I,
        foca: &mut Foca<I, C, B>,
    ) {
        match foca.is_extended(&id) {
            Some(true) => {}
            Some(false) => return,
            None => return foca.greet(now, &id),
        }
        let missing: Vec<Key> = self.unacknowledged(&id).collect();
        let to = Peer::unsolicited(id);
        for key in missing {
            self.outbox.push(&to, Message::Announce(key));
            self.outbox.push(&to, Message::Check(key));
        }
        self.request_clock(&to);
    }

    /// Records that a peer holds this version of an event or metadata value, if this node published
    /// it.
    pub(crate) fn note_holder(&mut self, now: Instant, from: &I, version: Version) {
        let Some(seen) = self.local_items.get_mut(&version.key) else {
            return;
        };
        let item = self.store.any(version.key);
        if item.is_none_or(|item| item.digest != version.digest) {
            return;
        }
        seen.get_or_insert(now);
        let Some(flush) = &mut self.flush else {
            return;
        };
        let peer = (from.addr().clone(), from.generation());
        flush.acks.entry(peer).or_default().insert(version.digest);
        if !self.lags(from)
            && let Some(flush) = &mut self.flush
        {
            flush.release(now, from.addr());
        }
    }

    /// Records that a peer holds all events and metadata that this node published, because the
    /// digest of the peer's whole store equals ours.
    pub(crate) fn note_equal_store(&mut self, now: Instant) {
        for seen in self.local_items.values_mut() {
            seen.get_or_insert(now);
        }
    }

    fn unacknowledged(&self, id: &I) -> impl Iterator<Item = Key> {
        let peer = (id.addr().clone(), id.generation());
        let acks = self.flush.as_ref().and_then(|flush| flush.acks.get(&peer));
        self.local_items.keys().copied().filter(move |key| {
            self.store
                .any(*key)
                .is_some_and(|item| acks.is_none_or(|acks| !acks.contains(&item.digest)))
        })
    }

    fn lags(&self, id: &I) -> bool {
        self.events.unpublished() > 0 || self.unacknowledged(id).next().is_some()
    }

    fn lagging_peers<C: Codec<I>, B: Broadcasts<I>>(&self, foca: &Foca<I, C, B>) -> Vec<I> {
        peers(foca).filter(|id| self.lags(id)).cloned().collect()
    }

    fn unflushed_events(&self) -> usize {
        let published = self.local_items.keys().filter(|key| is_event(**key));
        published.count() + self.events.unpublished()
    }

    /// Returns whether there are events to flush but no active peer, although the cluster may have
    /// other members.
    fn is_stranded<C: Codec<I>, B: Broadcasts<I>>(&self, foca: &Foca<I, C, B>) -> bool {
        if self.unflushed_events() == 0 || peers(foca).next().is_some() {
            return false;
        }
        let never_joined = self.expects_peers && foca.all_members().next().is_none();
        never_joined || foca.all_members().any(|member| member.state == State::Down)
    }

    /// Returns whether the member list may still be incomplete after a recent join, so that events
    /// could miss some members.
    fn may_miss_peers<C: Codec<I>, B: Broadcasts<I>>(&self, foca: &Foca<I, C, B>) -> bool {
        self.unflushed_events() > 0
            && foca.status() == Status::Joined
            && foca.pace().reconciliation.is_some()
            && foca.stats().comparisons_equal == 0
    }
}

/// Returns the active peers, except those known not to support metadata and events.
fn peers<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
    foca: &Foca<I, C, B>,
) -> impl Iterator<Item = &I> {
    foca.members()
        .map(|member| &member.id)
        .filter(|id| foca.is_extended(id) != Some(false))
}
