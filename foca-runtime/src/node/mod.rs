//! A member without I/O: the protocol, its seeds, and the log line about rejected datagrams.

pub(crate) mod metadata;
pub(crate) mod name_conflict;
pub(crate) mod probe_failures;
pub(crate) mod reject_log;

use std::mem::take;
use std::net::SocketAddr;
use std::sync::Arc;

use foca_codec::{KeyUse, SealingKey};
use foca_core::{
    Accepted, AnnounceError, BroadcastError, Broadcasts, Codec, Config, ConfigError, Event, Foca,
    IdentityError, Instant, JoinSignal, Member, NoBroadcasts, Reject, Setup, Stats, Status, Unsent,
};
use foca_meta::{Meta, MetaSettings};

use crate::crypto::envelope::{Sealing, SharedEnvelope};
use crate::election::isolation::Contact;
use crate::join::progress::Joining;
use crate::join::schedule::Seeds;
use crate::join::seed_aliases::Redirects;
use crate::log_throttle::Outage;
use crate::metadata::codec::Types;
use crate::metadata::tags::Own;
use crate::node::metadata::with_extensions;
use crate::node::name_conflict::Namesake;
use crate::node::probe_failures::Silence;
use crate::node::reject_log::Notice;
use crate::view::departed::Retention;
use crate::{NodeConfig, Peer, Secret, SecretError, StartError};

/// A cluster member as a state machine, with the methods and the contract of [`Foca`]. `now` never
/// goes backwards. After any number of inputs and commands, drain the outputs in the order
/// `poll_transmit`, `poll_event`, `poll_timeout`. With metadata or events, drain `poll_meta_change` and
/// `poll_user_event` as well.
///
/// Use it directly to run a member where [`Driver`](crate::Driver) does not fit.
pub struct Node<I: Peer, C: Codec<I>, B: Broadcasts<I> = NoBroadcasts> {
    pub(crate) foca: Foca<I, C, B>,
    /// Present in a node that takes part in metadata and events.
    pub(crate) meta: Option<Box<Meta<I>>>,
    /// What it needs if it begins to take part: its settings, and a seed.
    pub(crate) meta_setup: Box<(MetaSettings, u64)>,
    /// What this node tells about itself.
    pub(crate) own: Box<Own>,
    pub(crate) meta_types: Arc<Types>,
    pub(crate) event_types: Arc<Types>,
    /// The time of the last input.
    pub(crate) now: Instant,
    pub(crate) contact: Contact,
    pub(crate) retention: Retention,
    /// Who did not answer us.
    pub(crate) silence: Silence<I>,
    pub(crate) seeds: Seeds<I::Addr>,
    pub(crate) redirects: Redirects<I::Addr>,
    pub(crate) joining: Joining,
    /// Whether another member has sent us anything since we started or came back. Strangers that we challenge do not count.
    was_reached: bool,
    pub(crate) namesake: Namesake<I>,
    pub(crate) addr_of: Option<fn(SocketAddr) -> I::Addr>,
    notice: Notice,
    /// Limits the line that says that others have suspected us.
    suspicion_notice: Outage,
    /// `Stats::refutations` when we last looked.
    refutations: u64,
    pub(crate) sealing: Sealing,
}

impl<I: Peer, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Creates a node. Its first deadline is `now` if there are seeds to announce to.
    ///
    /// # Errors
    ///
    /// If the configuration is invalid.
    pub fn new(config: NodeConfig<I, C, B>, now: Instant) -> Result<Self, StartError> {
        let NodeConfig {
            broadcasts,
            common: mut config,
        } = config;
        config.check()?;
        if config.meta.is_used() {
            config.config = with_extensions(&config.config)?;
        }
        let value = config.meta.value.take().transpose()?;
        let own = take(&mut config.meta.own);
        let has_meta = config.config.extensions;
        config.warn();
        let random_seed = match config.random_seed {
            Some(random_seed) => random_seed,
            None => getrandom::u64().map_err(|_| StartError::Randomness)?,
        };
        let joining = Joining::new(now, &config);
        let (envelope, sealing) = config.wrapping.build(now)?;
        // Equal addresses may be written differently; `placeholder` gives the form that identities
        // use.
        let seeds = config
            .seeds
            .iter()
            .map(|addr| I::placeholder(addr).addr().clone());
        let names = config.seed_names;
        let seeds = Seeds::new(now, seeds, names, config.seed_period, random_seed);
        let setup = Setup {
            identity: config.identity,
            config: config.config,
            codec: config.codec,
            broadcasts,
            envelope,
            seed: random_seed,
        };
        let mut foca = Foca::new(setup, now)?;
        foca.enable_join_signals();
        foca.set_newcomer(joining.is_newcomer());
        foca.restore(now, config.saved);
        let mut node = Self {
            foca,
            meta: None,
            meta_setup: Box::new((config.meta.settings.unwrap_or_default(), random_seed)),
            own: Box::new(own),
            meta_types: Arc::default(),
            event_types: Arc::default(),
            now,
            contact: Contact::new(now),
            retention: config.retention,
            silence: Silence::new(),
            seeds,
            redirects: Redirects::new(),
            joining,
            was_reached: false,
            namesake: Namesake::new(now),
            addr_of: config.addr_of,
            notice: Notice::default(),
            suspicion_notice: Outage::default(),
            refutations: 0,
            sealing,
        };
        node.meta = has_meta.then(|| node.new_meta(now));
        match value {
            Some(value) => node.set_encoded_meta(now, value)?,
            None if node.own.has_tags() => node.tell(now, |_| ())?,
            None => {}
        }
        Ok(node)
    }

    /// Handles a datagram.
    ///
    /// # Errors
    ///
    /// The reason for a rejection. A rejected datagram changes nothing but counters, and causes at
    /// most one log line per [`NOTICE_INTERVAL`](crate::NOTICE_INTERVAL).
    pub fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) -> Result<(), Reject> {
        self.take_in(now, None, datagram)
    }

    /// Handles a datagram, and names its sender if there is a log line about it.
    ///
    /// # Errors
    ///
    /// As [`handle_datagram`](Self::handle_datagram).
    pub fn handle_datagram_from(
        &mut self,
        now: Instant,
        from: SocketAddr,
        datagram: &[u8],
    ) -> Result<(), Reject> {
        self.take_in(now, Some(from), datagram)
    }

    fn take_in(
        &mut self,
        now: Instant,
        from: Option<SocketAddr>,
        datagram: &[u8],
    ) -> Result<(), Reject> {
        let unproved = (!self.was_reached).then(|| self.unproved());
        let result = self.foca.handle_datagram(now, datagram);
        if result.is_ok() {
            self.contact
                .on_received(now, self.foca.config().probe_period);
        }
        let signal = self.foca.take_join_signal();
        if let Some(before) = unproved {
            // A datagram that we challenged, or that may be a recording, does not show that its sender hears us. Neither
            // does one about an alias.
            let is_from_member = matches!(
                signal,
                None | Some(JoinSignal::Feed { .. } | JoinSignal::Announced { .. })
            );
            self.was_reached = result.is_ok() && is_from_member && self.unproved() == before;
        }
        match (result, &mut self.meta) {
            (Ok(()), Some(meta)) => meta.handle_extension(now, &mut self.foca),
            (Ok(()), None) => {}
            (Err(reject), _) => self.notice.record(now, reject, from, datagram),
        }
        if let Some(signal) = signal {
            self.handle_join_signal(now, signal);
        }
        self.follow_status(now);
        result
    }

    /// Does what is due at `now`.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.foca.poll_timeout().is_some_and(|due| due <= now) {
            self.foca.handle_timeout(now);
            self.note_silent();
        }
        if let Some(meta) = &mut self.meta {
            meta.handle_timeout(now, &mut self.foca);
        }
        self.notice.handle_timeout(now);
        let stats = self.foca.stats();
        let (refutations, equal) = (stats.refutations, stats.comparisons_equal);
        if refutations > std::mem::replace(&mut self.refutations, refutations) {
            self.suspicion_notice.of_suspicion(now);
        }
        self.serve_seeds(now);
        self.follow_status(now);
        self.serve_joining(now, equal);
        self.look_for_namesake(now);
    }

    /// Reports that the last datagram of [`poll_transmit`](Self::poll_transmit) was not sent.
    pub fn handle_unsent(&mut self, now: Instant, why: Unsent) {
        self.foca.handle_unsent(now, why);
    }

    /// Says that [`handle_refused`](Self::handle_refused) will be called. It has no effect without.
    pub fn expect_refusals(&mut self) {
        self.foca.expect_refusals();
    }

    /// Reports that the host at its destination refused a datagram that begins with `quoted`.
    pub fn handle_refused(&mut self, now: Instant, quoted: &[u8]) {
        self.foca.handle_refused(now, quoted);
        self.note_silent();
    }

    fn note_silent(&mut self) {
        if let Some(id) = self.foca.take_silent() {
            self.silence.note(id);
        }
    }

    /// Reports that the datagram reported as [`Unsent::Blocked`] has been sent now.
    pub fn handle_sent(&mut self, now: Instant) {
        self.foca.handle_sent(now);
    }

    /// Announces this node to an address, once. Seeds are tried again.
    ///
    /// # Errors
    ///
    /// If the announcement would be pointless; see [`AnnounceError`].
    pub fn join(&mut self, now: Instant, addr: &I::Addr) -> Result<(), AnnounceError> {
        let addr = I::placeholder(addr).addr().clone();
        self.foca.announce(now, &addr)?;
        self.redirects.expect_from(addr);
        Ok(())
    }

    /// Starts to leave the cluster. `Event::Left` reports when the goodbye has been sent.
    pub fn leave(&mut self, now: Instant) {
        self.foca.leave(now);
        self.follow_status(now);
    }

    /// Continues with another identity.
    ///
    /// # Errors
    ///
    /// If the node cannot adopt that identity.
    pub fn set_identity(&mut self, now: Instant, next: I) -> Result<(), IdentityError> {
        self.foca.set_identity(now, next)?;
        if let Some(meta) = &mut self.meta {
            meta.handle_timeout(now, &mut self.foca);
        }
        self.follow_status(now);
        Ok(())
    }

    /// Changes the protocol configuration.
    ///
    /// # Errors
    ///
    /// If the node's identity does not fit into datagrams of the new size.
    pub fn set_config(&mut self, now: Instant, config: Config) -> Result<(), ConfigError> {
        let config = match self.meta {
            Some(_) => with_extensions(&config)?,
            None => config,
        };
        let has_meta = config.extensions;
        self.foca.set_config(now, config)?;
        if has_meta && self.meta.is_none() {
            self.meta = Some(self.new_meta(now));
        }
        Ok(())
    }

    /// Continues with another secret: see [`Handle::set_secret`](crate::Handle::set_secret).
    ///
    /// # Errors
    ///
    /// If the secret cannot be used. Then nothing has changed.
    pub fn set_secret(
        &mut self,
        now: Instant,
        secret: impl Into<Secret>,
    ) -> Result<(), SecretError> {
        let keys = secret.into().keys(self.sealing.cluster)?;
        self.set_keys(now, keys)
    }

    pub(crate) fn set_keys(
        &mut self,
        now: Instant,
        keys: Vec<SealingKey>,
    ) -> Result<(), SecretError> {
        let sealed = self.sealing.seal_with(now, keys)?;
        self.foca.set_envelope(SharedEnvelope::new(&sealed))?;
        self.sealing.replace(sealed);
        Ok(())
    }

    /// What each key is used for: see [`Handle::keys`](crate::Handle::keys).
    pub fn keys(&self, now: Instant) -> Vec<KeyUse> {
        self.sealing.keys(now)
    }

    /// Spreads a custom broadcast through the cluster.
    ///
    /// # Errors
    ///
    /// If the broadcast cannot be spread.
    pub fn broadcast(&mut self, now: Instant, item: &[u8]) -> Result<Accepted, BroadcastError> {
        self.foca.broadcast(now, item)
    }

    /// Writes the next datagram to the front of `out`. Returns its destination and length.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        if let Some(transmit) = self.foca.poll_transmit(now, out) {
            return Some((transmit.to.clone().into(), transmit.len));
        }
        // Metadata never delays a probe.
        let (to, len) = self
            .meta
            .as_mut()?
            .poll_transmit(now, &mut self.foca, out)?;
        Some((to.into(), len))
    }

    /// The next event.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event<I>> {
        let event = self.foca.poll_event()?;
        if let Some(meta) = &mut self.meta {
            meta.handle_event(self.now, &event, &self.foca);
        }
        Some(event)
    }

    /// When to call [`handle_timeout`](Self::handle_timeout).
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let meta = self.meta.as_ref().and_then(|meta| meta.poll_timeout());
        let others = [
            self.seeds.poll_timeout(),
            self.joining.poll_timeout(),
            self.notice.poll_timeout(),
            self.namesake_due(),
            meta,
        ];
        self.foca
            .poll_timeout()
            .into_iter()
            .chain(others.into_iter().flatten())
            .min()
    }

    /// The identity of this node.
    pub fn identity(&self) -> &I {
        self.foca.identity()
    }

    /// Whether this node takes part in the cluster.
    pub fn status(&self) -> Status {
        self.foca.status()
    }

    /// The protocol configuration.
    pub fn config(&self) -> &Config {
        self.foca.config()
    }

    /// The record of the member at an address.
    pub fn member(&self, addr: &I::Addr) -> Option<&Member<I>> {
        self.foca.member(I::placeholder(addr).addr())
    }

    /// Active members without this node.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member<I>> {
        self.foca.members()
    }

    /// All remembered members without this node, to save for a restart.
    pub fn all_members(&self) -> impl Iterator<Item = &Member<I>> {
        self.foca.all_members()
    }

    /// The application's broadcast policy.
    pub fn broadcasts_mut(&mut self) -> &mut B {
        self.foca.broadcasts_mut()
    }

    /// The counters of the protocol.
    pub fn stats(&self) -> Stats {
        self.foca.stats()
    }

    /// Applies records as if another member had sent them.
    #[cfg(test)]
    pub(crate) fn merge(&mut self, now: Instant, records: impl IntoIterator<Item = Member<I>>) {
        self.foca.merge(now, records);
        self.follow_status(now);
    }

    /// Counters of datagrams whose senders may not hear us.
    fn unproved(&self) -> u64 {
        let stats = self.foca.stats();
        stats.challenges + stats.datagrams_old
    }

    /// Our status, as far as we know. Members that we knew before may be gone, so a node with seeds or saved members counts
    /// them once it was reached.
    pub(crate) fn known_status(&self) -> Status {
        let status = self.foca.status();
        match status == Status::Joined && !self.was_reached && self.joining.has_others() {
            true => Status::Alone,
            false => status,
        }
    }

    /// Takes note of the time, and tells seeds and joining about our status.
    pub(crate) fn follow_status(&mut self, now: Instant) {
        self.now = now;
        // Who comes back may find nobody of those that it knew.
        self.was_reached &= !matches!(self.foca.status(), Status::Left | Status::Defunct);
        let status = self.known_status();
        self.joining.observe(now, status);
        // An attempt that is due is made before the next one is planned, whatever the new status
        // is.
        if self.seeds.poll_timeout().is_none_or(|due| now < due) {
            self.seeds.observe(now, status, self.foca.config());
        }
        if status == Status::Joined {
            self.note_answers(now);
        }
        self.foca.set_newcomer(self.joining.is_newcomer());
    }
}
