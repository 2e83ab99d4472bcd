//! The interface of the layer, and its deadlines.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use core::time::Duration;

use foca_core::{Broadcasts, Codec, Event, Foca, Identity, Instant, Status};

use crate::config::{EVENT_BYTES_MAX, EVENTS_UNTOLD_MAX, VALUE_BYTES_MAX};
use crate::error::{EventError, MetaError};
use crate::flush::{Flush, OwnItems};
use crate::gossip::pull::Pulls;
use crate::outbox::{Letter, Letters, Line, Peer};
use crate::path_mtu::PathMtu;
use crate::query::incoming::Heard;
use crate::query::outgoing::Asked;
use crate::store::Store;
use crate::store::key::{Hashes, Name};
use crate::store::local::Own;
use crate::user_events::{Events, UserEvent};
use crate::wire::builder::{Page, fits};
use crate::{MetaSettings, MetaStats};
use foca_base::random::Random;
use foca_base::token_bucket::TokenBucket;

/// Metadata, events and questions of a node, as a state machine beside [`Foca`].
///
/// # How to drive it
///
/// The node needs [`Settings::extensions`](foca_core::Settings::extensions). Pass the same `foca` to every method.
///
/// 1. After each [`Foca::handle_datagram`] that returned `Ok`, call [`handle_extension`](Self::handle_extension).
/// 2. Show it each event of [`Foca::poll_event`], in their order, with [`handle_event`](Self::handle_event).
/// 3. Call [`handle_timeout`](Self::handle_timeout) at the time that [`poll_timeout`](Self::poll_timeout) returns.
/// 4. When [`Foca::poll_transmit`] returns `None`, call [`poll_transmit`](Self::poll_transmit) until it does, too.
/// 5. After a suspension of the machine, call [`handle_suspension`](Self::handle_suspension).
/// 6. [`poll_change`](Self::poll_change) and [`poll_user_event`](Self::poll_user_event) tell what is new, and so do
///    [`poll_question`](Self::poll_question) and [`poll_answer`](Self::poll_answer).
/// 7. Before [`Foca::leave`], call [`start_flush`](Self::start_flush), or recent events may be lost.
pub struct Meta<I: Identity> {
    pub(crate) settings: MetaSettings,
    pub(crate) started: Instant,
    /// How long `now` stood still. The age of events counts that as well.
    pub(crate) suspended: Duration,
    pub(crate) random: Random,
    pub(crate) hashes: Hashes,
    /// Who we were last, and the name of our metadata.
    pub(crate) me: (I, Name),
    pub(crate) own: Own,
    pub(crate) own_items: OwnItems,
    pub(crate) flush: Option<Flush<I>>,
    pub(crate) expects_peers: bool,
    pub(crate) store: Store<I>,
    /// What is told in the next rounds.
    pub(crate) news: VecDeque<Name>,
    pub(crate) tell_at: Instant,
    pub(crate) compare_at: Instant,
    pub(crate) compare_interval_max: Duration,
    /// When a peer last showed the same root digest.
    pub(crate) last_in_sync: Option<Instant>,
    /// Items found missing since the last comparison.
    pub(crate) lacked: usize,
    /// Comparisons since one that found much.
    pub(crate) vain: u32,
    /// How often nobody was found to talk to.
    pub(crate) lonely: u32,
    pub(crate) pulls: Pulls<I>,
    /// How many bytes there were when metadata was refused last.
    pub(crate) full_at: usize,
    pub(crate) letters: Letters<I>,
    pub(crate) mtu: PathMtu<I>,
    pub(crate) answers: TokenBucket,
    pub(crate) events: Events<I>,
    pub(crate) asked: Asked<I>,
    pub(crate) heard: Heard<I>,
    pub(crate) changes: BTreeSet<I::Addr>,
    pub(crate) stats: MetaStats,
}

impl<I: Identity> Meta<I> {
    /// The metadata of a node that has none yet. `seed` determines its random choices.
    pub fn new<C: Codec<I>, B: Broadcasts<I>>(
        settings: MetaSettings,
        seed: u64,
        now: Instant,
        foca: &Foca<I, C, B>,
    ) -> Self {
        let hashes = Hashes::new(foca.config().reconciliation_key);
        let me = foca.identity().clone();
        let name = hashes.of_member::<I, C>(foca.codec(), me.addr());
        let mut meta = Self {
            started: now,
            suspended: Duration::ZERO,
            random: Random::new(seed),
            hashes,
            me: (me, name),
            own: Own::new(),
            own_items: OwnItems::new(),
            flush: None,
            expects_peers: false,
            store: Store::new(),
            news: VecDeque::new(),
            tell_at: Instant::MAX,
            compare_at: Instant::MAX,
            compare_interval_max: Duration::MAX,
            last_in_sync: None,
            lacked: 0,
            vain: 0,
            lonely: 0,
            pulls: Pulls::new(),
            full_at: usize::MAX,
            letters: Letters::new(),
            mtu: PathMtu::new(),
            answers: TokenBucket::new(Some(settings.answers_bytes_per_second)),
            events: Events::new(),
            asked: Asked::new(seed, foca.identity().generation(), now),
            heard: Heard::new(),
            changes: BTreeSet::new(),
            stats: MetaStats::default(),
            settings,
        };
        meta.look_again(now, foca);
        meta
    }

    /// Sets this node's metadata. All members learn the latest; earlier ones may be skipped.
    ///
    /// # Errors
    ///
    /// [`MetaError::TooLong`]. Then nothing has changed.
    pub fn set<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        bytes: &[u8],
        foca: &Foca<I, C, B>,
    ) -> Result<(), MetaError> {
        if bytes.len() > VALUE_BYTES_MAX {
            return Err(MetaError::TooLong);
        }
        self.follow_identity(now, foca);
        if self.own().is_some_and(|own| **own == *bytes) {
            return Ok(());
        }
        let replaced = self.own.draft.replace(bytes.into());
        self.stats.changes_coalesced += u64::from(replaced.is_some());
        self.changes.insert(self.me.0.addr().clone());
        self.publish_own(now, foca);
        Ok(())
    }

    /// The metadata of an active member, or of this node. `None` if it has none, or if it has not arrived yet.
    pub fn get<C: Codec<I>, B: Broadcasts<I>>(
        &self,
        addr: &I::Addr,
        foca: &Foca<I, C, B>,
    ) -> Option<&Arc<[u8]>> {
        if addr == self.me.0.addr() {
            return self.own();
        }
        let name = self.hashes.of_member::<I, C>(foca.codec(), addr);
        self.store.get(name).map(|item| &item.bytes)
    }

    /// This node's metadata, whether or not it spreads already.
    fn own(&self) -> Option<&Arc<[u8]>> {
        let published = || self.store.any(self.me.1).map(|item| &item.bytes);
        self.own.draft.as_ref().or_else(published)
    }

    /// Sends an event to all members that are present, this node included.
    ///
    /// # Errors
    ///
    /// See [`EventError`]. Then nothing is sent.
    pub fn send_event<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        bytes: &[u8],
        foca: &Foca<I, C, B>,
    ) -> Result<(), EventError> {
        self.follow_identity(now, foca);
        if matches!(foca.status(), Status::Left | Status::Defunct) || self.flush.is_some() {
            return Err(EventError::Stopped);
        }
        if bytes.len() > EVENT_BYTES_MAX || !fits(bytes.len(), &[&self.me.0; 3], foca) {
            return Err(EventError::TooLong);
        }
        let names = self.events.names().filter_map(|name| self.store.get(name));
        let untold = names.filter(|item| item.tells > 0 && item.owner == self.me.0);
        if untold.count() + self.events.drafts.len() >= EVENTS_UNTOLD_MAX {
            return Err(EventError::TooMany);
        }
        self.events.drafts.push_back(bytes.into());
        self.publish_events(now, foca);
        if !self.events.drafts.is_empty() {
            // The next anti-entropy round fetches the clock.
            self.compare_soon(now);
        }
        Ok(())
    }

    /// Takes note of an event of the core.
    pub fn handle_event<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        event: &Event<I>,
        foca: &Foca<I, C, B>,
    ) {
        self.follow_identity(now, foca);
        match event {
            Event::MemberUp(id)
            | Event::MemberDown(id)
            | Event::MemberLeft(id)
            | Event::Renamed { to: id, .. } => {
                self.asked.hasten(now, id.addr());
                if let Some(flush) = &mut self.flush {
                    flush.release(now, id.addr());
                }
                self.follow(now, id.addr(), foca);
            }
            Event::Joined => {
                self.lonely = 0;
                self.compare_soon(now);
            }
            Event::MemberSuspect(_)
            | Event::MemberRefuted(_)
            | Event::Alone
            | Event::Conflict(_)
            | Event::Renewed(_)
            | Event::Defunct
            | Event::Left => {}
            // Or an event that this version does not know.
            Event::Lost(_) | _ => self.look_again(now, foca),
        }
    }

    /// Takes note that the machine was suspended for this time, if `now` does not count it. Otherwise events would seem
    /// younger than they are.
    pub fn handle_suspension(&mut self, suspended: Duration) {
        self.suspended = self.suspended.saturating_add(suspended);
    }

    /// Does what is due at `now`.
    pub fn handle_timeout<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
    ) {
        self.follow_identity(now, foca);
        if matches!(foca.status(), Status::Left | Status::Defunct) {
            self.stop();
        }
        self.publish_own(now, foca);
        self.publish_events(now, foca);
        self.events.handle_timeout(now);
        if self.tell_at <= now {
            self.tell(now, foca);
        }
        if self.compare_at <= now {
            self.compare(now, foca);
        }
        if self.pulls.due() <= now && self.pulls.handle_timeout(now) {
            self.vain = 0;
            self.compare_soon(now);
        }
        if self.flush.as_ref().is_some_and(|flush| flush.due <= now) {
            self.continue_flush(now, foca);
        }
        let probe_interval = foca.config().probe_rtt / 2;
        self.mtu
            .handle_timeout(now, probe_interval, &mut self.letters);
        self.ask_due(now, foca);
        self.pull(now, foca);
    }

    /// When to call [`handle_timeout`](Self::handle_timeout) next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let own = self.own.due(self.settings.spread_bytes_per_second);
        let next = [
            self.tell_at,
            self.compare_at,
            self.pulls.due(),
            self.events.due(),
            self.asked.due(),
            self.mtu.due,
            self.flush.as_ref().map_or(Instant::MAX, |flush| flush.due),
            own,
        ];
        next.into_iter().min().filter(|next| *next != Instant::MAX)
    }

    /// Writes the next datagram to `out`, which should have at least `datagram_bytes_max` bytes. Returns its receiver and
    /// its length.
    #[must_use]
    pub fn poll_transmit<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        foca: &mut Foca<I, C, B>,
        out: &mut [u8],
    ) -> Option<(I::Addr, usize)> {
        while let Some(mut letter) = self.letters.pop() {
            let is_answer = letter.is_answer();
            if is_answer && self.answers.available(now.as_micros()) == 0 {
                self.stats.answers_limited += letter.lines.len() as u64;
                continue;
            }
            let withheld = foca.stats().datagrams_withheld;
            let Some(sent) = self.write_datagram(now, &mut letter, foca, out) else {
                // If `bytes_per_second_max` is reached, what we have to say can wait. Anything else would never leave.
                let is_withheld = foca.stats().datagrams_withheld > withheld;
                if is_withheld && !is_answer && foca.status() == Status::Joined {
                    self.letters.put_back(letter);
                    return None;
                }
                self.stats.answers_limited += letter.lines.len() as u64;
                continue;
            };
            if is_answer {
                self.answers.charge(now.as_micros(), sent.1);
            }
            if letter.to.is_limited() {
                letter.to.room = letter.to.room.saturating_sub(sent.1);
            }
            if !letter.lines.is_empty() {
                self.letters.put_back(letter);
            }
            self.stats.datagrams_sent += 1;
            self.stats.bytes_sent += sent.1 as u64;
            return Some(sent);
        }
        None
    }

    /// Writes as many lines of a letter as fit into one datagram, and removes them.
    fn write_datagram<C: Codec<I>, B: Broadcasts<I>>(
        &mut self,
        now: Instant,
        letter: &mut Letter<I>,
        foca: &mut Foca<I, C, B>,
        out: &mut [u8],
    ) -> Option<(I::Addr, usize)> {
        let Peer { id, echo, room } = &letter.to;
        let room = out.len().min(*room).min(foca.config().datagram_bytes_max);
        let excess = self.mtu.excess(room);
        let first = letter.lines.front().copied();
        let sent = foca.send_extension(now, id, *echo, &mut out[..room], |codec, out| {
            let page = Page {
                now: now + self.suspended,
                clock: self.events.clock(),
                store: &self.store,
                codec,
                to: id.addr(),
                asked: &self.asked,
                heard: &self.heard,
            };
            page.write_short(&mut letter.lines, out, excess)
        })?;
        if let Some(Line::Send { name, offset, .. }) = first
            && let Some(item) = self.store.get(name)
        {
            self.mtu
                .on_response(sent.to, (item.digest, offset), sent.len);
        } else if let Some(Line::Have(_) | Line::Show(_)) = first {
            self.mtu.on_listing_sent(sent.to, sent.len);
        }
        Some((sent.to.clone(), sent.len))
    }

    /// A peer whose path was found to drop datagrams of `datagram_bytes_max`, at most one in ten minutes. Metadata still
    /// arrives, but membership messages of that size do not, so warn the operator.
    #[must_use]
    pub fn poll_mtu_black_hole(&mut self) -> Option<I::Addr> {
        self.mtu.unreported.take()
    }

    /// The address of a member whose metadata is another one now, or of this node. Ask [`get`](Self::get) for it.
    #[must_use]
    pub fn poll_change(&mut self) -> Option<I::Addr> {
        self.changes.pop_first()
    }

    /// The next event that a member sent, or `None`.
    #[must_use]
    pub fn poll_user_event(&mut self) -> Option<UserEvent<I>> {
        self.events.pop()
    }

    /// Counters since the start.
    #[must_use]
    pub const fn stats(&self) -> MetaStats {
        let mut stats = self.stats;
        stats.pulls_repeated = self.pulls.repeated;
        stats.pulls_dropped = self.pulls.dropped;
        stats.answers_limited += self.letters.dropped;
        stats.events_late = self.events.late;
        stats.events_missed += self.events.unread;
        stats.questions_repeated = self.asked.repeated;
        stats.questions_refused = self.heard.refused;
        stats.mtu_black_holes = self.mtu.black_holes;
        stats.queries_stale = self.heard.stale;
        stats.query_windows_evicted = self.heard.expired.evicted;
        stats
    }

    /// This node does not take part any more.
    fn stop(&mut self) {
        self.tell_at = Instant::MAX;
        self.compare_at = Instant::MAX;
        self.pulls.clear();
        self.letters.clear();
        self.mtu.reset();
        self.asked.end_all();
    }
}
