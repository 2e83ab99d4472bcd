//! The [`Meta`] state machine: its state, timers and transmit path.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use core::fmt;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Event, Foca, Identity, Instant, Status};

use crate::config::MetaSettings;
use crate::config::{EVENT_BYTES_MAX, EVENTS_PENDING_MAX, VALUE_BYTES_MAX};
use crate::error::{EventError, MetaError};
use crate::flush::state::{Flush, LocalItems};
use crate::gossip::pacer::GossipPacer;
use crate::gossip::pull::Pulls;
use crate::outbox::{Batch, Message, Outbox, Peer};
use crate::path_mtu::{PathMtu, ResponseId};
use crate::query::incoming::IncomingQueries;
use crate::query::outgoing::OutgoingQueries;
use crate::stats::MetaStats;
use crate::store::Store;
use crate::store::key::{Hashes, Key};
use crate::store::local::LocalValue;
use crate::user_events::{EventLog, UserEvent};
use crate::wire::builder::{DatagramBuilder, fits};
use foca_base::random::Random;
use foca_base::token_bucket::TokenBucket;

/// A sans-I/O state machine for metadata, user events and queries, driven alongside a [`Foca`].
///
/// # Driving it
///
/// The node must enable [`Settings::extensions`](foca_core::Settings::extensions). Pass the same
/// `foca` to every method.
///
/// 1. After each successful [`Foca::handle_datagram`], call
///    [`handle_extension`](Self::handle_extension).
/// 2. Pass each event from [`Foca::poll_event`], in order, to [`handle_event`](Self::handle_event).
/// 3. Call [`handle_timeout`](Self::handle_timeout) at the time that
///    [`poll_timeout`](Self::poll_timeout) returns.
/// 4. When [`Foca::poll_transmit`] returns `None`, call [`poll_transmit`](Self::poll_transmit)
///    until it does too.
/// 5. When the machine resumes from suspension, call
///    [`handle_suspension`](Self::handle_suspension).
/// 6. Read the output from [`poll_change`](Self::poll_change),
///    [`poll_user_event`](Self::poll_user_event), [`poll_query`](Self::poll_query) and
///    [`poll_response`](Self::poll_response).
/// 7. Before [`Foca::leave`], call [`start_flush`](Self::start_flush), or recent events may be
///    lost.
pub struct Meta<I: Identity> {
    pub(crate) settings: MetaSettings,
    pub(crate) started: Instant,
    /// Total time that the host was suspended. The caller's clock skips this time, but it counts
    /// towards the age of events.
    pub(crate) suspended: Duration,
    pub(crate) random: Random,
    pub(crate) hashes: Hashes,
    /// The node's identity as most recently read from `Foca`, kept to detect a change.
    pub(crate) local_id: I,
    /// The key under which this node's metadata is stored.
    pub(crate) local_key: Key,
    pub(crate) local: LocalValue,
    pub(crate) local_items: LocalItems,
    pub(crate) flush: Option<Flush<I>>,
    pub(crate) expects_peers: bool,
    pub(crate) store: Store<I>,
    /// Keys of the metadata values and events to announce in the next gossip rounds.
    pub(crate) gossip_queue: VecDeque<Key>,
    pub(crate) gossip_at: Instant,
    pub(crate) gossip_pacer: GossipPacer,
    pub(crate) anti_entropy_at: Instant,
    pub(crate) anti_entropy_interval_max: Duration,
    /// When a peer most recently reported a digest of its whole store that equalled ours.
    pub(crate) last_in_sync: Option<Instant>,
    /// The number of active members whose metadata was unknown when the latest anti-entropy round
    /// started.
    pub(crate) missing_values: usize,
    /// Whether a member's first value has arrived since the latest anti-entropy round started.
    pub(crate) has_new_value: bool,
    /// Number of anti-entropy rounds since new values changed `missing_values`. The delay between
    /// rounds doubles with each.
    pub(crate) idle_rounds: u32,
    /// The earliest time for the next cleanup of metadata whose owner is not a known member.
    pub(crate) prune_at: Instant,
    /// Number of consecutive anti-entropy rounds skipped because no peer with metadata support was
    /// known.
    pub(crate) peerless_attempts: u32,
    pub(crate) pulls: Pulls<I>,
    /// The store's size in bytes when it most recently rejected a metadata value for lack of space.
    pub(crate) full_at: usize,
    pub(crate) outbox: Outbox<I>,
    pub(crate) mtu: PathMtu<I>,
    pub(crate) response_limiter: TokenBucket,
    pub(crate) events: EventLog<I>,
    pub(crate) outgoing: OutgoingQueries<I>,
    pub(crate) incoming: IncomingQueries<I>,
    pub(crate) changes: BTreeSet<I::Addr>,
    pub(crate) stats: MetaStats,
}

impl<I: Identity> Meta<I> {
    /// Creates the state machine, without local metadata. `seed` determines its random choices.
    pub fn new<C: Codec<I>, B: Broadcasts<I>>(
        settings: MetaSettings,
        seed: u64,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) -> Self {
        let hashes = Hashes::new(foca.config().reconciliation_key);
        let local_id = foca.identity().clone();
        let local_key = hashes.member_key::<I, C>(foca.codec(), local_id.addr());
        let mut meta = Self {
            started: now,
            suspended: Duration::ZERO,
            random: Random::new(seed),
            hashes,
            local_id,
            local_key,
            local: LocalValue::new(settings.spread_bytes_per_second),
            local_items: LocalItems::new(),
            flush: None,
            expects_peers: false,
            store: Store::new(),
            gossip_queue: VecDeque::new(),
            gossip_at: Instant::MAX,
            gossip_pacer: GossipPacer::new(),
            anti_entropy_at: Instant::MAX,
            anti_entropy_interval_max: Duration::MAX,
            last_in_sync: None,
            missing_values: 0,
            has_new_value: false,
            idle_rounds: 0,
            prune_at: Instant::ZERO,
            peerless_attempts: 0,
            pulls: Pulls::new(),
            full_at: usize::MAX,
            outbox: Outbox::new(),
            mtu: PathMtu::new(),
            response_limiter: TokenBucket::new(Some(settings.answers_bytes_per_second)),
            events: EventLog::new(),
            outgoing: OutgoingQueries::new(seed, foca.identity().generation(), now),
            incoming: IncomingQueries::new(),
            changes: BTreeSet::new(),
            stats: MetaStats::default(),
            settings,
        };
        meta.refresh_all_members(now, foca);
        meta
    }

    /// Sets this node's metadata. All members learn the latest value, but may skip earlier ones.
    ///
    /// # Errors
    ///
    /// Returns [`MetaError::TooLong`] and keeps the current value if `bytes` exceeds
    /// [`VALUE_BYTES_MAX`].
    pub fn set<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        bytes: &[u8],
        foca: &Foca<I, C, B>,
    ) -> Result<(), MetaError> {
        if bytes.len() > VALUE_BYTES_MAX {
            return Err(MetaError::TooLong);
        }
        self.refresh_identity(now, foca);
        if self.local().is_some_and(|local| **local == *bytes) {
            return Ok(());
        }
        self.local.set(now, bytes.into());
        self.changes.insert(self.local_id.addr().clone());
        self.publish_value(now, foca);
        Ok(())
    }

    /// Publishes a change that waits for the rate limit at once. It is still charged, so it delays
    /// the next one.
    pub fn publish_now<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) {
        self.local.expedite();
        self.publish_value(now, foca);
    }

    /// Returns the metadata of this node or of an active member, or `None` if it has none or the
    /// value has not arrived yet.
    pub fn get<C: Codec<I>, B: Broadcasts<I>>(
        &self,
        addr: &I::Addr,
        foca: &Foca<I, C, B>,
    ) -> Option<&Arc<[u8]>> {
        if addr == self.local_id.addr() {
            return self.local();
        }
        let key = self.hashes.member_key::<I, C>(foca.codec(), addr);
        self.store.get(key).map(|item| &item.bytes)
    }

    /// Returns this node's latest metadata, published or not.
    fn local(&self) -> Option<&Arc<[u8]>> {
        self.local.draft.as_ref().or_else(|| self.published())
    }

    /// Returns the metadata that this node offers to its peers. It lags behind [`get`](Self::get)
    /// while the rate limit delays a change.
    #[must_use]
    pub fn published(&self) -> Option<&Arc<[u8]>> {
        self.store.any(self.local_key).map(|item| &item.bytes)
    }

    /// Broadcasts an event to all current members, including this node.
    ///
    /// # Errors
    ///
    /// See [`EventError`]. Nothing is sent on error.
    pub fn send_event<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        bytes: &[u8],
        foca: &Foca<I, C, B>,
    ) -> Result<(), EventError> {
        self.refresh_identity(now, foca);
        if matches!(foca.status(), Status::Left | Status::Defunct) || self.flush.is_some() {
            return Err(EventError::Stopped);
        }
        if bytes.len() > EVENT_BYTES_MAX || !fits(bytes.len(), &[&self.local_id; 3], foca) {
            return Err(EventError::TooLong);
        }
        let events = self.events.keys().filter_map(|key| self.store.get(key));
        let pending = events.filter(|item| item.rounds_left > 0 && item.owner == self.local_id);
        if pending.count() + self.events.drafts.len() >= EVENTS_PENDING_MAX {
            return Err(EventError::TooMany);
        }
        self.events.drafts.push_back(bytes.into());
        self.publish_events(now, foca);
        if !self.events.drafts.is_empty() {
            // The event waits for a peer's Lamport clock, which anti-entropy fetches.
            self.expedite_anti_entropy(now);
        }
        Ok(())
    }

    /// Handles a membership event from [`Foca::poll_event`].
    pub fn handle_event<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        event: &Event<I>,
        foca: &Foca<I, C, B>,
    ) {
        self.refresh_identity(now, foca);
        match event {
            Event::MemberUp(id)
            | Event::MemberDown(id)
            | Event::MemberLeft(id)
            | Event::Renamed { to: id, .. } => {
                self.outgoing.wake(now, id.addr());
                if let Some(flush) = &mut self.flush {
                    flush.release(now, id.addr());
                }
                self.refresh_member(now, id.addr(), foca);
            }
            Event::Joined => {
                self.peerless_attempts = 0;
                self.expedite_anti_entropy(now);
            }
            Event::MemberSuspect(_)
            | Event::MemberRefuted(_)
            | Event::Alone
            | Event::Conflict(_)
            | Event::Renewed(_)
            | Event::Defunct
            | Event::Left => {}
            // Membership events were lost or this one is unknown, so any member may have changed.
            Event::Lost(_) | _ => self.refresh_all_members(now, foca),
        }
    }

    /// Records that the host was suspended for a time that the caller's clock skipped, so that the
    /// ages of events stay correct.
    pub fn handle_suspension(&mut self, suspended: Duration) {
        self.suspended = self.suspended.saturating_add(suspended);
    }

    /// Processes the timers that have expired at `now`.
    pub fn handle_timeout<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        self.refresh_identity(now, foca);
        if matches!(foca.status(), Status::Left | Status::Defunct) {
            self.stop();
        }
        self.publish_value(now, foca);
        self.publish_events(now, foca);
        self.events.handle_timeout(now);
        if self.anti_entropy_at <= now {
            self.run_anti_entropy(now, foca);
        }
        if self.gossip_at <= now {
            self.gossip(now, foca);
        }
        if self.pulls.due() <= now && self.pulls.handle_timeout(now) {
            self.expedite_anti_entropy(now);
        }
        if self.flush.as_ref().is_some_and(|flush| flush.due <= now) {
            self.continue_flush(now, foca);
        }
        let probe_interval = foca.config().probe_rtt / 2;
        self.mtu
            .handle_timeout(now, probe_interval, &mut self.outbox);
        self.send_due_queries(now, foca);
        self.send_pulls(now, foca);
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let next = [
            self.gossip_at,
            self.anti_entropy_at,
            self.pulls.due(),
            self.events.due(),
            self.outgoing.due(),
            self.mtu.due,
            self.flush.as_ref().map_or(Instant::MAX, |flush| flush.due),
            self.local.due(),
        ];
        next.into_iter().min().filter(|next| *next != Instant::MAX)
    }

    /// Writes the next datagram to `out`, and returns its destination and length.
    ///
    /// `out` should hold at least `datagram_bytes_max` bytes.
    #[must_use]
    pub fn poll_transmit<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
        out: &mut [u8],
    ) -> Option<(I::Addr, usize)> {
        while let Some(mut batch) = self.outbox.pop() {
            let is_response = batch.is_response();
            if is_response && self.response_limiter.available(now.as_micros()) == 0 {
                self.stats.answers_limited += batch.messages.len() as u64;
                continue;
            }
            let withheld = foca.stats().datagrams_withheld;
            let Some((to, len)) = self.write_datagram(now, &mut batch, foca, out) else {
                // A batch held back by `bytes_per_second_max` can be retried later. Any other
                // failure is permanent.
                let is_withheld = foca.stats().datagrams_withheld > withheld;
                if is_withheld && !is_response && foca.status() == Status::Joined {
                    self.outbox.push_front(batch);
                    return None;
                }
                self.stats.answers_limited += batch.messages.len() as u64;
                continue;
            };
            if is_response {
                self.response_limiter.charge(now.as_micros(), len);
            }
            if batch.to.is_unverified() {
                batch.to.room = batch.to.room.saturating_sub(len);
            }
            if !batch.messages.is_empty() {
                self.outbox.push_front(batch);
            }
            self.stats.datagrams_sent += 1;
            self.stats.bytes_sent += len as u64;
            return Some((to, len));
        }
        None
    }

    /// Encodes as many messages as fit into one datagram, and removes them from the batch.
    fn write_datagram<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        batch: &mut Batch<I>,
        foca: &mut Foca<I, C, B>,
        out: &mut [u8],
    ) -> Option<(I::Addr, usize)> {
        let Peer { id, echo, room } = &batch.to;
        let room = out.len().min(*room).min(foca.config().datagram_bytes_max);
        let excess = self.mtu.excess(room);
        let first = batch.messages.front().copied();
        let sent = foca.send_extension(now, id, *echo, &mut out[..room], |codec, out| {
            let builder = DatagramBuilder {
                now: now + self.suspended,
                clock: self.events.clock(),
                store: &self.store,
                codec,
                to: id.addr(),
                outgoing: &self.outgoing,
                incoming: &self.incoming,
            };
            builder.write_short(&mut batch.messages, out, excess)
        })?;
        if let Some(Message::Send { key, offset, .. }) = first
            && let Some(item) = self.store.get(key)
        {
            self.mtu
                .on_response(sent.to, ResponseId::new(item.digest, offset), sent.len);
        } else if let Some(Message::Have(_) | Message::Describe(_)) = first {
            self.mtu.on_listing_sent(sent.to, sent.len);
        }
        Some((sent.to.clone(), sent.len))
    }

    /// Returns a peer whose network path was found to drop datagrams of `datagram_bytes_max` bytes.
    /// At most one is reported in ten minutes.
    ///
    /// Metadata still arrives in smaller datagrams, but membership messages of that size are lost,
    /// so the caller should warn the operator.
    #[must_use]
    pub fn poll_mtu_black_hole(&mut self) -> Option<I::Addr> {
        self.mtu.unreported.take()
    }

    /// Returns how long the rate limit delays this node's latest change, if that is more than five
    /// seconds. At most one delay is reported in a minute, for the caller to warn the operator.
    #[must_use]
    pub const fn poll_long_delay(&mut self) -> Option<Duration> {
        self.local.unreported.take()
    }

    /// Returns the address of a member whose metadata has changed, which may be this node. Read the
    /// new value with [`get`](Self::get).
    #[must_use]
    pub fn poll_change(&mut self) -> Option<I::Addr> {
        self.changes.pop_first()
    }

    /// Returns the next user event to deliver to the application.
    #[must_use]
    pub fn poll_user_event(&mut self) -> Option<UserEvent<I>> {
        self.events.pop()
    }

    /// Returns a snapshot of the counters.
    #[must_use]
    pub const fn stats(&self) -> MetaStats {
        let mut stats = self.stats;
        stats.changes_coalesced = self.local.coalesced;
        stats.changes_delayed = self.local.delayed;
        stats.pulls_repeated = self.pulls.repeated;
        stats.pulls_dropped = self.pulls.dropped;
        stats.answers_limited += self.outbox.dropped;
        stats.events_late = self.events.late;
        stats.events_missed += self.events.unread;
        stats.questions_repeated = self.outgoing.repeated;
        stats.questions_refused = self.incoming.rejected;
        stats.mtu_black_holes = self.mtu.black_holes;
        stats.queries_stale = self.incoming.stale;
        stats.query_windows_evicted = self.incoming.expired.evicted;
        stats
    }

    /// Cancels gossip, requests for metadata and queries after the node has left or was permanently
    /// declared down.
    fn stop(&mut self) {
        self.gossip_at = Instant::MAX;
        self.anti_entropy_at = Instant::MAX;
        self.pulls.clear();
        self.outbox.clear();
        self.mtu.reset();
        self.outgoing.fail_all();
    }
}

impl<I: Identity> fmt::Debug for Meta<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Meta")
            .field("settings", &self.settings)
            .field("stats", &self.stats())
            .finish_non_exhaustive()
    }
}
