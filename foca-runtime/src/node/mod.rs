//! The sans-I/O node: the membership protocol combined with seeds, metadata and encryption.

mod isolation;
pub(crate) mod metadata;
pub(crate) mod name_conflict;
pub(crate) mod probe_failures;
mod receive;
pub(crate) mod reject_log;

use std::fmt;
use std::mem::take;
use std::net::SocketAddr;
use std::sync::Arc;

use foca_codec::{KeyUse, SealingKey};
use foca_core::{
    Accepted, AnnounceError, BroadcastError, Broadcasts, Codec, Config, ConfigError, Event, Foca,
    IdentityError, Instant, Member, NoBroadcasts, RoundTrip, Setup, Stats, Status, Unsent,
};
use foca_meta::{Meta, MetaSettings};

use crate::config::Retention;
use crate::crypto::envelope::{Encryption, SharedEnvelope};
use crate::crypto::error::SecretError;
use crate::io::adapter::WriteMetrics;
use crate::join::progress::JoinProgress;
use crate::join::redirects::Redirects;
use crate::join::schedule::Seeds;
use crate::log_throttle::LogThrottle;
use crate::metadata::codec::ValueDecoder;
use crate::metadata::tags::LocalMetadata;
use crate::node::isolation::IsolationDetector;
use crate::node::name_conflict::NameConflict;
use crate::node::probe_failures::ProbeFailureLog;
use crate::node::reject_log::RejectLog;
use crate::start_error::StartError;
use crate::{Address as _, Addressable, Endpoint, NodeConfig, Secret};

/// A cluster node as a sans-I/O state machine, for event loops in which [`Driver`](crate::Driver)
/// does not fit.
///
/// It follows the contract of [`Foca`]. `now` must never go backwards. After any number of inputs
/// and commands, drain `poll_transmit`, `poll_event` and `poll_timeout`, in that order. With
/// metadata or user events, also drain `poll_meta_change` and `poll_user_event`.
pub struct Node<I: Addressable, C: Codec<I>, B: Broadcasts<I> = NoBroadcasts> {
    pub(crate) foca: Foca<I, C, B>,
    /// The protocol extension for metadata, user events and queries. `None` until one of them is
    /// used.
    pub(crate) meta: Option<Box<Meta<I>>>,
    /// The settings and random seed with which `meta` is created.
    pub(crate) meta_setup: Box<(MetaSettings, u64)>,
    pub(crate) own: Box<LocalMetadata>,
    pub(crate) meta_decoder: Arc<ValueDecoder>,
    pub(crate) event_decoder: Arc<ValueDecoder>,
    /// The `now` of the most recent input.
    pub(crate) now: Instant,
    pub(crate) isolation: IsolationDetector,
    pub(crate) retention: Retention,
    pub(crate) probe_failures: ProbeFailureLog<I>,
    pub(crate) seeds: Seeds<I::Addr>,
    pub(crate) redirects: Redirects<I::Addr>,
    pub(crate) joining: JoinProgress,
    /// Whether a verified peer has sent us anything since we started or rejoined.
    was_reached: bool,
    name_conflict: NameConflict<I>,
    pub(crate) addr_of: Option<fn(SocketAddr) -> I::Addr>,
    reject_log: RejectLog<Endpoint<I>>,
    /// Throttles the warning that peers suspected this node.
    suspicion_log: LogThrottle,
    /// The most recently seen value of `Stats::refutations`, kept to notice new suspicions.
    refutations: u64,
    pub(crate) sealing: Encryption,
    /// The transport's datagram size limit, which caps `datagram_bytes_max`.
    pub(crate) transport_bytes_max: Option<usize>,
    pub(crate) transport_metrics: Option<WriteMetrics>,
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> Node<I, C, B> {
    /// Creates a node. If there are seeds, its first deadline is `now`.
    ///
    /// # Errors
    ///
    /// Fails if the configuration is invalid.
    pub fn new(config: NodeConfig<I, C, B>, now: Instant) -> Result<Self, StartError> {
        let NodeConfig {
            broadcasts,
            common: mut config,
        } = config;
        config.check()?;
        config.config = config.protocol()?;
        if config.meta.is_used() {
            config.config = with_extensions(&config.config)?;
        }
        let value = config.meta.value.take().transpose()?;
        let own = Box::new(take(&mut config.meta.own));
        let has_meta = config.config.extensions;
        config.warn();
        let random_seed = config.random_seed.map_or_else(getrandom::u64, Ok);
        let random_seed = random_seed.map_err(|_| StartError::Randomness)?;
        let joining = JoinProgress::new(now, &config);
        let (envelope, sealing) = config.envelope_config.build(now)?;
        // `placeholder` normalizes an address to the form that identities use.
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
            own,
            meta_decoder: Arc::default(),
            event_decoder: Arc::default(),
            now,
            isolation: IsolationDetector::new(now),
            retention: config.retention,
            probe_failures: ProbeFailureLog::new(),
            seeds,
            redirects: Redirects::new(),
            joining,
            was_reached: false,
            name_conflict: NameConflict::new(now),
            addr_of: config.addr_of,
            reject_log: RejectLog::new(),
            suspicion_log: LogThrottle::default(),
            refutations: 0,
            sealing,
            transport_bytes_max: None,
            transport_metrics: None,
        };
        node.meta = has_meta.then(|| node.new_meta(now));
        match value {
            Some(value) => node.set_encoded_meta(now, value)?,
            None if node.own.has_tags() => node.update_local_meta(now, |_| ())?,
            None => {}
        }
        Ok(node)
    }

    /// Handles all timers that have expired at `now`.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.foca.poll_timeout().is_some_and(|due| due <= now) {
            self.foca.handle_timeout(now);
            self.record_probe_failure();
        }
        if let Some(meta) = &mut self.meta {
            meta.handle_timeout(now, &mut self.foca);
        }
        self.reject_log.handle_timeout(now);
        let stats = self.foca.stats();
        let refutations = stats.refutations;
        let equal = stats.comparisons_equal;
        if refutations > std::mem::replace(&mut self.refutations, refutations)
            && self.suspicion_log.admit(now)
        {
            tracing::warn!("other members suspected this one, because its acks were late or lost");
        }
        self.handle_seed_timeout(now);
        self.sync_status(now);
        self.handle_join_timeout(now, equal);
        if let Some(name) = self.own.name() {
            self.name_conflict
                .check(now, name, &self.foca, self.meta.as_deref());
        }
    }

    /// Reports that the last datagram from [`poll_transmit`](Self::poll_transmit) was not sent.
    pub fn handle_unsent(&mut self, now: Instant, reason: Unsent) {
        self.foca.handle_unsent(now, reason);
    }

    /// Enables the handling of ICMP errors. Until then, [`handle_refused`](Self::handle_refused)
    /// has no effect.
    pub fn expect_refusals(&mut self) {
        self.foca.enable_port_unreachable();
    }

    /// Reports an ICMP port unreachable error. `quoted` is the start of the datagram that caused
    /// it.
    pub fn handle_refused(&mut self, now: Instant, quoted: &[u8]) {
        self.foca.handle_port_unreachable(now, quoted);
        self.record_probe_failure();
    }

    fn record_probe_failure(&mut self) {
        if let Some(id) = self.foca.take_probe_failure() {
            self.probe_failures.record(id);
        }
    }

    /// Reports that a datagram that was earlier reported as [`Unsent::Blocked`] has now been sent.
    pub fn handle_sent(&mut self, now: Instant) {
        self.foca.handle_sent(now);
    }

    /// Sends one join request to an address, without retrying.
    ///
    /// # Errors
    ///
    /// See [`AnnounceError`].
    pub fn join(&mut self, now: Instant, addr: &I::Addr) -> Result<(), AnnounceError> {
        let addr = I::placeholder(addr).addr().clone();
        self.foca.announce(now, &addr)?;
        self.redirects.expect_from(addr);
        Ok(())
    }

    /// Starts a graceful leave. `Event::Left` reports when the leave notice has been sent.
    pub fn leave(&mut self, now: Instant) {
        self.foca.leave(now);
        self.sync_status(now);
    }

    /// Switches to a new identity.
    ///
    /// # Errors
    ///
    /// See [`IdentityError`].
    pub fn set_identity(&mut self, now: Instant, next: I) -> Result<(), IdentityError> {
        self.foca.set_identity(now, next)?;
        if let Some(meta) = &mut self.meta {
            meta.handle_timeout(now, &mut self.foca);
        }
        self.sync_status(now);
        Ok(())
    }

    /// Replaces the protocol configuration.
    ///
    /// # Errors
    ///
    /// Fails if the node's identity does not fit into datagrams of the new size.
    pub fn set_config(&mut self, now: Instant, config: Config) -> Result<(), ConfigError> {
        let config = match self.meta {
            Some(_) => with_extensions(&config)?,
            None => config,
        };
        let config = limit_datagrams(config, self.transport_bytes_max)?;
        let has_meta = config.extensions;
        self.foca.set_config(now, config)?;
        if has_meta && self.meta.is_none() {
            self.meta = Some(self.new_meta(now));
        }
        Ok(())
    }

    /// Replaces the secret. See [`Handle::set_secret`](crate::Handle::set_secret).
    ///
    /// # Errors
    ///
    /// Fails, without changing anything, if the secret is invalid.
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

    /// Returns the usage of each encryption key. See [`Handle::keys`](crate::Handle::keys).
    pub fn keys(&self, now: Instant) -> Vec<KeyUse> {
        self.sealing.keys(now)
    }

    /// Gossips a custom broadcast to the cluster.
    ///
    /// # Errors
    ///
    /// See [`BroadcastError`].
    pub fn broadcast(&mut self, now: Instant, item: &[u8]) -> Result<Accepted, BroadcastError> {
        self.foca.broadcast(now, item)
    }

    /// Writes the next outgoing datagram to the start of `out`. Returns its destination and length.
    #[must_use]
    pub fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(Endpoint<I>, usize)> {
        if let Some(transmit) = self.foca.poll_transmit(now, out) {
            return Some((transmit.to.to_endpoint(), transmit.len));
        }
        // Metadata goes last, so that it never delays a probe.
        let (to, len) = self
            .meta
            .as_mut()?
            .poll_transmit(now, &mut self.foca, out)?;
        Some((to.to_endpoint(), len))
    }

    /// Takes the most recent request or response, for
    /// [`Transport::handle_round_trip`](crate::io::Transport::handle_round_trip). Call it after
    /// each datagram that is sent or received.
    #[must_use]
    pub fn take_round_trip(&mut self) -> Option<(Endpoint<I>, RoundTrip)> {
        let (peer, step) = self.foca.take_round_trip()?;
        Some((peer.to_endpoint(), step))
    }

    /// Returns the next membership event.
    #[must_use]
    pub fn poll_event(&mut self) -> Option<Event<I>> {
        let event = self.foca.poll_event()?;
        if let Some(meta) = &mut self.meta {
            meta.handle_event(self.now, &event, &self.foca);
        }
        Some(event)
    }

    /// Returns the time at which to call [`handle_timeout`](Self::handle_timeout).
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let meta = self.meta.as_ref().and_then(|meta| meta.poll_timeout());
        let others = [
            self.seeds.poll_timeout(),
            self.joining.poll_timeout(),
            self.reject_log.poll_timeout(),
            self.own.name().map(|_| self.name_conflict.next_check()),
            meta,
        ];
        self.foca
            .poll_timeout()
            .into_iter()
            .chain(others.into_iter().flatten())
            .min()
    }

    /// Returns the identity of this node.
    pub fn identity(&self) -> &I {
        self.foca.identity()
    }

    /// Returns the membership status of this node.
    pub fn status(&self) -> Status {
        self.foca.status()
    }

    /// Returns the protocol configuration.
    pub fn config(&self) -> &Config {
        self.foca.config()
    }

    /// Returns the record of the peer at an address.
    pub fn member(&self, addr: &I::Addr) -> Option<&Member<I>> {
        self.foca.member(I::placeholder(addr).addr())
    }

    /// Iterates over the active peers.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member<I>> {
        self.foca.members()
    }

    /// Iterates over all known peers, including departed ones, for saving across a restart.
    pub fn all_members(&self) -> impl Iterator<Item = &Member<I>> {
        self.foca.all_members()
    }

    /// Returns the application's broadcast handler.
    pub fn broadcasts_mut(&mut self) -> &mut B {
        self.foca.broadcasts_mut()
    }

    /// Returns the protocol counters.
    pub fn stats(&self) -> Stats {
        self.foca.stats()
    }

    /// Applies member records from an external source. See [`Handle::merge`](crate::Handle::merge).
    pub fn merge(&mut self, now: Instant, records: impl IntoIterator<Item = Member<I>>) {
        self.foca.merge(now, records);
        self.sync_status(now);
    }

    /// Returns the node's membership status, except that `Joined` is reported as `Alone` until a
    /// peer has actually reached this node. Members saved before a restart do not count, because
    /// they may no longer exist.
    pub(crate) fn known_status(&self) -> Status {
        let status = self.foca.status();
        match status == Status::Joined && !self.was_reached && self.joining.expects_peers() {
            true => Status::Alone,
            false => status,
        }
    }

    /// Records the time, and passes the node's status on to the seed schedule and the join
    /// progress.
    pub(crate) fn sync_status(&mut self, now: Instant) {
        self.now = now;
        // After a rejoin, the previously known peers may all be gone.
        self.was_reached &= !matches!(self.foca.status(), Status::Left | Status::Defunct);
        let status = self.known_status();
        self.joining.observe(now, status);
        // Rescheduling must not skip a round that is already due.
        if self.seeds.poll_timeout().is_none_or(|due| now < due) {
            self.seeds.observe(now, status, self.foca.config());
        }
        if status == Status::Joined {
            self.mark_responsive_seeds(now);
        }
        self.foca.set_newcomer(self.joining.is_newcomer());
    }
}

/// Lowers `datagram_bytes_max` to the limit of a transport.
pub(crate) fn limit_datagrams(config: Config, limit: Option<usize>) -> Result<Config, ConfigError> {
    match limit.filter(|limit| *limit < config.datagram_bytes_max) {
        Some(limit) => config.with(|settings| settings.datagram_bytes_max = limit),
        None => Ok(config),
    }
}

fn with_extensions(config: &Config) -> Result<Config, ConfigError> {
    config.with(|settings| settings.extensions = true)
}

impl<I: Addressable, C: Codec<I>, B: Broadcasts<I>> fmt::Debug for Node<I, C, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node")
            .field("identity", self.identity())
            .field("status", &self.status())
            .finish_non_exhaustive()
    }
}
