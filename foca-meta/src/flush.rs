//! Flushing: acknowledged delivery of this node's events and metadata before a graceful leave.
//!
//! Every peer has to acknowledge every recent item (an event or the metadata value). A quorum is
//! not enough, because its members may be leaving too and would then relay nothing.
//!
//! Acknowledgements use ordinary anti-entropy messages, so peers of all versions send them:
//! [`Message::Check`] makes a peer list what it holds at an item's position in the hash space.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem::replace;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Foca, Identity, Instant, State, Status};

use crate::error::FlushError;
use crate::gossip::Replica;
use crate::outbox::{Message, Outbox, Peer};
use crate::store::key::{Key, is_event};
use crate::user_events::UserEvents;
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

#[derive(Clone, Copy)]
enum Phase {
    Idle,
    Running {
        /// When to contact the next batch of peers.
        due: Instant,
        /// When to give up.
        deadline: Instant,
    },
    /// The flush has succeeded or timed out, and [`Flush::finish`] has not been called yet.
    Ended,
}

/// The progress of delivering this node's events and metadata to all peers before a leave.
pub(crate) struct Flush<I: Identity> {
    /// Whether this node is meant to join a cluster.
    pub(crate) expects_peers: bool,
    phase: Phase,
    /// The digests of the events and metadata that each peer has acknowledged, by the peer's
    /// address and generation.
    acks: BTreeMap<(I::Addr, u64), BTreeSet<u32>>,
    /// Peers that the current pass of acknowledgement requests is still waiting for.
    waiting: BTreeSet<I::Addr>,
    /// Peers that are missing an event or the metadata, and have not been asked for an
    /// acknowledgement in the current pass yet.
    queue: Vec<I>,
}

impl<I: Identity> Flush<I> {
    pub(crate) const fn new(expects_peers: bool) -> Self {
        Self {
            expects_peers,
            phase: Phase::Idle,
            acks: BTreeMap::new(),
            waiting: BTreeSet::new(),
            queue: Vec::new(),
        }
    }

    pub(crate) const fn is_started(&self) -> bool {
        !matches!(self.phase, Phase::Idle)
    }

    pub(crate) const fn due(&self) -> Instant {
        match self.phase {
            Phase::Running { due, .. } => due,
            Phase::Idle | Phase::Ended => Instant::MAX,
        }
    }

    /// Starts a flush of the local items that peers have not known for many probe `period`s yet.
    pub(crate) fn start(
        &mut self,
        now: Instant,
        deadline: Instant,
        period: Duration,
        replica: &mut Replica<I>,
    ) {
        self.phase = Phase::Running { due: now, deadline };
        replica.local_items.retain(|key, seen| {
            let periods = if is_event(*key) {
                EVENT_SETTLE_PERIODS
            } else {
                VALUE_SETTLE_PERIODS
            };
            seen.is_none_or(|seen| now < seen + period.saturating_mul(periods))
        });
    }

    pub(crate) fn limit_deadline(&mut self, limit: Instant) {
        if let Phase::Running { due, deadline } = &mut self.phase {
            *due = limit.min(*due);
            *deadline = limit.min(*deadline);
        }
    }

    /// Ends the flush, and returns whether it was complete.
    pub(crate) fn finish<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        replica: &Replica<I>,
        events: &UserEvents<I>,
        foca: &Foca<I, C, B>,
    ) -> Result<(), FlushError> {
        let flush = replace(self, Self::new(self.expects_peers));
        let lagging = peers(foca).filter(|id| flush.lags(id, replica, events));
        let error = FlushError {
            events: unflushed_events(replica, events),
            metadata: replica.local_items.contains_key(&replica.local_key),
            peers: lagging.count(),
        };
        let is_incomplete = error.peers > 0 || (error.events > 0 && flush.is_stranded(foca));
        if flush.is_started() && is_incomplete {
            Err(error)
        } else {
            Ok(())
        }
    }

    /// Asks the next batch of peers to acknowledge this node's events and metadata, or ends the
    /// flush if it is complete or has timed out.
    pub(crate) fn step<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        replica: &Replica<I>,
        events: &UserEvents<I>,
        outbox: &mut Outbox<I>,
        foca: &mut Foca<I, C, B>,
    ) {
        let Phase::Running { deadline, .. } = self.phase else {
            return;
        };

        // Each pass covers the peers that have not acknowledged everything yet.
        if self.queue.is_empty() {
            let lagging = peers(foca).filter(|id| self.lags(id, replica, events));
            self.queue = lagging.cloned().collect();
            self.waiting = self.queue.iter().map(|id| id.addr().clone()).collect();
        }

        // After a recent join the member list may be incomplete, so that events miss some members.
        let may_miss_peers = foca.status() == Status::Joined
            && foca.pace().reconciliation.is_some()
            && !foca.has_agreed();
        let is_done = self.queue.is_empty()
            && (unflushed_events(replica, events) == 0
                || (!may_miss_peers && !self.is_stranded(foca)));
        if is_done || now >= deadline || matches!(foca.status(), Status::Left | Status::Defunct) {
            self.phase = Phase::Ended;
            return;
        }

        let datagrams_per_peer = 1 + replica.local_items.len() / ITEMS_PER_DATAGRAM;
        let batch = DATAGRAMS_PER_BATCH.div_ceil(datagrams_per_peer);
        for id in self.queue.split_off(self.queue.len().saturating_sub(batch)) {
            match foca.is_extended(&id) {
                Some(true) => self.request_acks(&Peer::unsolicited(id), replica, events, outbox),
                Some(false) => {}
                None => foca.greet(now, &id),
            }
        }

        // After a pass, leave time for its acknowledgements to arrive.
        let pause = if self.queue.is_empty() {
            BATCH_INTERVAL.max(foca.config().probe_rtt / RETRIES_PER_RTT)
        } else {
            BATCH_INTERVAL
        };
        let due = deadline.min(now + pause);
        self.phase = Phase::Running { due, deadline };
    }

    /// Announces the local events and metadata that a peer has not acknowledged, and requests an
    /// acknowledgement of each.
    fn request_acks(
        &self,
        to: &Peer<I>,
        replica: &Replica<I>,
        events: &UserEvents<I>,
        outbox: &mut Outbox<I>,
    ) {
        for key in self.unacknowledged(&to.id, replica) {
            outbox.push(to, Message::Announce(key));
            outbox.push(to, Message::Check(key));
        }
        // Any response brings the Lamport clock that unpublished events are waiting for.
        if events.unpublished() > 0 {
            outbox.push(to, Message::Check(replica.local_key));
        }
    }

    /// Records that a peer holds this version of an event or metadata value, if this node published
    /// it.
    pub(crate) fn on_version(
        &mut self,
        now: Instant,
        from: &I,
        version: Version,
        replica: &mut Replica<I>,
        events: &UserEvents<I>,
    ) {
        let Some(seen) = replica.local_items.get_mut(&version.key) else {
            return;
        };
        let item = replica.store.any(version.key);
        if item.is_none_or(|item| item.digest != version.digest) {
            return;
        }
        seen.get_or_insert(now);
        if self.is_started() {
            let peer = (from.addr().clone(), from.generation());
            self.acks.entry(peer).or_default().insert(version.digest);
            if !self.lags(from, replica, events) {
                self.release(now, from.addr());
            }
        }
    }

    /// Stops waiting for a peer that has departed, or has acknowledged all events and metadata. If
    /// it was the only peer left, the flush takes its next step immediately.
    pub(crate) fn release(&mut self, now: Instant, addr: &I::Addr) {
        if self.waiting.remove(addr)
            && self.waiting.is_empty()
            && let Phase::Running { due, .. } = &mut self.phase
        {
            self.queue.clear();
            *due = now;
        }
    }

    fn unacknowledged(&self, id: &I, replica: &Replica<I>) -> impl Iterator<Item = Key> {
        let acks = self.acks.get(&(id.addr().clone(), id.generation()));
        replica.local_items.keys().copied().filter(move |key| {
            let item = replica.store.any(*key);
            item.is_some_and(|item| acks.is_none_or(|acks| !acks.contains(&item.digest)))
        })
    }

    fn lags(&self, id: &I, replica: &Replica<I>, events: &UserEvents<I>) -> bool {
        events.unpublished() > 0 || self.unacknowledged(id, replica).next().is_some()
    }

    /// Returns whether there is no active peer, although the cluster may have other members.
    fn is_stranded<C: Codec<I>, B: Broadcasts<I>>(&self, foca: &Foca<I, C, B>) -> bool {
        let never_joined = self.expects_peers && foca.all_members().next().is_none();
        peers(foca).next().is_none()
            && (never_joined || foca.all_members().any(|member| member.state == State::Down))
    }
}

fn unflushed_events<I: Identity>(replica: &Replica<I>, events: &UserEvents<I>) -> usize {
    let published = replica.local_items.keys().filter(|key| is_event(**key));
    published.count() + events.unpublished()
}

/// Returns the active peers, except those known not to support metadata and events.
fn peers<I: Identity, C: Codec<I>, B: Broadcasts<I>>(
    foca: &Foca<I, C, B>,
) -> impl Iterator<Item = &I> {
    foca.members()
        .map(|member| &member.id)
        .filter(|id| foca.is_extended(id) != Some(false))
}
