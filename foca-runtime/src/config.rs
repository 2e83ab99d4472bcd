//! The configuration of a node.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use foca_codec::Plaintext;
use foca_core::{Broadcasts, Codec, Config, Envelope, Identity, Member, NoBroadcasts};
use foca_meta::{MetaError, MetaSettings};
use serde::Serialize;

use crate::crypto::config::Wrapping;
use crate::join::progress::PATIENCE_DEFAULT;
use crate::join::resolver::Resolver;
use crate::metadata::codec::Encoded;
use crate::metadata::value::MetaConfig;
use crate::view::departed::Retention;
use crate::{Peer, Secret, Seed, StartError};

/// Default of [`NodeConfig::events_max`]: events that can wait to be read.
pub const EVENTS_MAX_DEFAULT: usize = 16_384;

/// Default of [`NodeConfig::seed_period`]: time between two attempts to reach an inactive seed.
pub const SEED_PERIOD_DEFAULT: Duration = Duration::from_secs(60);

/// The configuration from which [`start`](crate::start) makes a node. Everything but identity and
/// codec has a default.
#[must_use]
pub struct NodeConfig<I: Identity, C: Codec<I>, B: Broadcasts<I> = NoBroadcasts> {
    pub(crate) broadcasts: B,
    pub(crate) common: Common<I, C>,
}

/// What does not depend on the policy for broadcasts.
pub(crate) struct Common<I: Identity, C> {
    pub(crate) identity: I,
    pub(crate) config: Config,
    pub(crate) codec: C,
    pub(crate) wrapping: Wrapping,
    /// Drawn at the start if it is `None`.
    pub(crate) random_seed: Option<u64>,
    pub(crate) seeds: Vec<I::Addr>,
    pub(crate) seed_names: Vec<String>,
    /// Set as soon as there are names.
    pub(crate) addr_of: Option<fn(SocketAddr) -> I::Addr>,
    pub(crate) resolver: Resolver,
    pub(crate) seed_period: Duration,
    pub(crate) patience: Duration,
    pub(crate) retention: Retention,
    pub(crate) saved: Vec<Member<I>>,
    pub(crate) events_max: usize,
    pub(crate) meta: MetaConfig,
}

impl<I: Identity, C: Codec<I>> NodeConfig<I, C> {
    /// Configures a node without seeds, in the cluster
    /// [`ClusterTag::DEFAULT`](crate::ClusterTag::DEFAULT), with the preset
    /// [`Config::lan`].
    pub fn new(identity: I, codec: C) -> Self {
        let common = Common {
            identity,
            config: Config::lan(),
            codec,
            wrapping: Wrapping::default(),
            random_seed: None,
            seeds: Vec::new(),
            seed_names: Vec::new(),
            addr_of: None,
            resolver: Resolver::default(),
            seed_period: SEED_PERIOD_DEFAULT,
            patience: PATIENCE_DEFAULT,
            retention: Retention::default(),
            saved: Vec::new(),
            events_max: EVENTS_MAX_DEFAULT,
            meta: MetaConfig::default(),
        };
        Self {
            broadcasts: NoBroadcasts,
            common,
        }
    }
}

impl<I: Identity, C: Codec<I>, B: Broadcasts<I>> NodeConfig<I, C, B> {
    /// Sets the protocol configuration.
    pub fn config(mut self, config: Config) -> Self {
        self.common.config = config;
        self
    }

    /// Names the cluster. Datagrams of clusters with another name are rejected.
    ///
    /// The name separates clusters that share a network. It does not stop an attacker. It replaces
    /// an [`envelope`](Self::envelope) set earlier, and `start` logs a warning about that.
    pub fn cluster(mut self, name: &str) -> Self {
        self.common.wrapping.set_cluster(name);
        self
    }

    /// Encrypts and authenticates all datagrams. Only members with the same secret and the same
    /// [`cluster`](Self::cluster) name understand each other; nobody else can read what they say,
    /// join them or mislead them.
    ///
    /// [`Secret::read`] takes it from a file. Without a secret, a node whose address is not on
    /// loopback logs a warning at its start. `start` refuses a secret together with an
    /// [`envelope`](Self::envelope), and with `Wire::Foca2`, which has no room for it.
    pub fn secret(mut self, secret: impl Into<Secret>) -> Self {
        self.common.wrapping.secret = Some(secret.into());
        self
    }

    /// Sets what happens with datagrams that are not sealed, while a running cluster begins to use a
    /// [`secret`](Self::secret). By default a node with a secret refuses them.
    ///
    /// Without a secret, [`Plaintext::Send`] says that this is on purpose, and nothing is logged.
    /// [`Plaintext::Accept`] and [`Plaintext::Refuse`] need a secret.
    pub fn plaintext(mut self, plaintext: Plaintext) -> Self {
        self.common.wrapping.plaintext = Some(plaintext);
        self
    }

    /// Sets the envelope around datagrams on `Wire::Native`, in place of a
    /// [`secret`](Self::secret).
    ///
    /// It replaces a [`cluster`](Self::cluster) name set earlier, and `start` logs a warning about
    /// that. Separate clusters in the envelope itself.
    pub fn envelope(mut self, envelope: impl Envelope + 'static) -> Self {
        self.common.wrapping.set_envelope(Box::new(envelope));
        self
    }

    /// Sets the policy for custom broadcasts of the application.
    pub fn broadcasts<P: Broadcasts<I>>(self, broadcasts: P) -> NodeConfig<I, C, P> {
        NodeConfig {
            broadcasts,
            common: self.common,
        }
    }

    /// Sets what other members learn about this one, such as its zone, version or load, up to
    /// [`VALUE_BYTES_MAX`](crate::VALUE_BYTES_MAX). All members know it, also those that join later:
    /// see [`MemberView::meta`](crate::MemberView::meta). A node that only reads sets `&()`.
    ///
    /// All members use one type. To change it, append fields at its end. Members with the earlier
    /// type ignore new fields. Members with the new type read missing ones as zero, empty or `None`.
    ///
    /// [`Handle::set_meta`](crate::Handle::set_meta) replaces it at any time.
    pub fn meta(mut self, value: &(impl Serialize + ?Sized)) -> Self {
        self.common.meta.value = Some(Encoded::of(value).ok_or(MetaError::Encoding));
        self
    }

    /// Names this member. The name stays when it restarts, also at another address. No two members
    /// should share one. Without a name, a member is called by its address.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.common.meta.own.name = Some(name.into());
        self
    }

    /// Sets what people, agents and Python read about this member, such as its zone or version: see
    /// [`MemberView::tags`](crate::MemberView::tags). They are beside its own type, which
    /// [`meta`](Self::meta) sets. A node that only reads those of others has none.
    pub fn tags<K: Into<String>, V: Into<String>>(
        mut self,
        tags: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        let tags = tags.into_iter().map(|(key, tag)| (key.into(), tag.into()));
        self.common.meta.own.tags = tags.collect();
        self.common.meta.settings.get_or_insert_default();
        self
    }

    /// Sets the limits of metadata and events. A node with this setting takes part in them.
    pub fn meta_settings(mut self, settings: MetaSettings) -> Self {
        self.common.meta.settings = Some(settings);
        self
    }

    /// Adds addresses to join through. They are announced to at the start and again while the node
    /// knows no active member. Inactive ones are tried every [`seed_period`](Self::seed_period).
    ///
    /// A seed that has never answered is retried sooner, with backoff.
    ///
    /// Any address that reaches a member works, not only the one that it advertises. The node's own
    /// addresses may be among them, so all nodes can share one list.
    pub fn seeds(mut self, addrs: impl IntoIterator<Item = impl Into<I::Addr>>) -> Self {
        self.common.seeds.extend(addrs.into_iter().map(Into::into));
        self
    }

    /// Adds names to join through, as `HOST:PORT`. They need not exist yet.
    ///
    /// Threads of their own look them up at the start, again while the node knows no active member,
    /// and every [`seed_period`](Self::seed_period). All addresses of the node's own family are
    /// seeds until a lookup returns others.
    pub fn seed_names(mut self, names: impl IntoIterator<Item = impl Into<String>>) -> Self
    where
        I::Addr: From<SocketAddr>,
    {
        self.common
            .seed_names
            .extend(names.into_iter().map(Into::into));
        self.common.addr_of = Some(I::Addr::from);
        self
    }

    /// Adds seeds in written form, addresses and names alike.
    pub fn join_through(self, seeds: impl IntoIterator<Item = Seed>) -> Self
    where
        I::Addr: From<SocketAddr>,
    {
        let seeds: Vec<Seed> = seeds.into_iter().collect();
        let addrs = seeds.iter().filter_map(Seed::addr);
        let names = seeds.iter().filter(|seed| seed.addr().is_none());
        self.seeds(addrs).seed_names(names.map(Seed::to_string))
    }

    /// Sets how [`seed_names`](Self::seed_names) are looked up, for example in a service registry
    /// or from SRV records. The default is the system's resolver. A resolver may block.
    pub fn resolver(
        mut self,
        resolve: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    ) -> Self {
        self.common.resolver = Resolver::new(resolve);
        self
    }

    /// Sets the time between two attempts to reach a seed that is not an active member.
    pub fn seed_period(mut self, seed_period: Duration) -> Self {
        self.common.seed_period = seed_period;
        self
    }

    /// Sets the join timeout: how long this node waits for silent seeds unless it meets an established member. Then it
    /// counts as the first member, or as one of the first: see [`Handle::ready`](crate::Handle::ready). The default is ten
    /// seconds. `detector.patience` of the core is something else: more time for members that were down before.
    #[doc(alias = "join_timeout")]
    pub fn patience(mut self, patience: Duration) -> Self {
        self.common.patience = patience;
        self
    }

    /// Keeps members that are gone in [`View::gone`](crate::View::gone) for this time. The default is zero.
    ///
    /// The node keeps those that go after the first call of [`Handle::view`](crate::Handle::view),
    /// [`watch`](crate::Handle::watch) or [`ready`](crate::Handle::ready).
    pub fn keep_gone(self, time: Duration) -> Self {
        self.retain_failed(time).retain_left(time)
    }

    /// As [`keep_gone`](Self::keep_gone), for failed members only.
    pub fn retain_failed(mut self, time: Duration) -> Self {
        self.common.retention.failed = time;
        self
    }

    /// As [`keep_gone`](Self::keep_gone), only for members that left gracefully.
    pub fn retain_left(mut self, time: Duration) -> Self {
        self.common.retention.left = time;
        self
    }

    /// Adds members known before a restart, from
    /// [`Handle::all_members`](crate::Handle::all_members).
    pub fn saved(mut self, members: impl IntoIterator<Item = Member<I>>) -> Self {
        self.common.saved.extend(members);
        self
    }

    /// Sets how many events can wait to be read. `Event::Lost` reports those that did not fit.
    pub fn events_max(mut self, events_max: usize) -> Self {
        self.common.events_max = events_max;
        self
    }

    /// Seeds all random numbers, to repeat a run exactly.
    ///
    /// By default it comes from the random source of the system, as it must in production: address tokens
    /// are derived from it.
    pub fn random_seed(mut self, random_seed: u64) -> Self {
        self.common.random_seed = Some(random_seed);
        self
    }
}

impl<I: Peer, C> Common<I, C> {
    /// The seeds in written form, without the node itself.
    pub(crate) fn others_to_join(&self) -> Vec<String> {
        let own = self.identity.peer_addr();
        let seeds = self.seeds.iter().map(|addr| addr.clone().into());
        let others = seeds.filter(|seed: &SocketAddr| *seed != own);
        let others = others.map(|seed| seed.to_string());
        others.chain(self.seed_names.iter().cloned()).collect()
    }

    /// Logs what works, but is probably a mistake.
    pub(crate) fn warn(&self) {
        if let Some(unused) = self.wrapping.unused(&self.config) {
            tracing::warn!("{unused}");
        }
        let addr = self.identity.peer_addr();
        if self.wrapping.is_open(&self.config) && !addr.ip().to_canonical().is_loopback() {
            tracing::warn!(
                "nothing is encrypted or authenticated: any host that can send to {addr} can join and mislead this cluster; \
                 give all members one `secret`"
            );
        }
    }

    pub(crate) fn check(&self) -> Result<(), StartError> {
        let addr = self.identity.peer_addr();
        if addr.ip().to_canonical().is_unspecified() || addr.port() == 0 {
            return Err(StartError::Unreachable(addr));
        }
        if self.events_max == 0 {
            return Err(StartError::EventsMax);
        }
        if self.seed_period.is_zero() {
            return Err(StartError::SeedPeriod);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;
    use foca_codec::PostcardCodec;

    #[test]
    fn invalid_configuration_is_named() {
        let node = |addr: &str| {
            let id = NodeId::new(addr.parse().expect("an address"), 1);
            NodeConfig::new(id, PostcardCodec)
        };
        let check = |addr: &str| node(addr).common.check();
        let unreachable =
            |addr: &str| Err(StartError::Unreachable(addr.parse().expect("an address")));
        assert_eq!(check("127.0.0.1:7000"), Ok(()));
        for addr in [
            "0.0.0.0:7000",
            "[::]:7000",
            "[::ffff:0.0.0.0]:7000",
            "127.0.0.1:0",
        ] {
            assert_eq!(check(addr), unreachable(addr));
        }
        let node = || node("127.0.0.1:7000");
        let silent = node().events_max(0).common;
        assert_eq!(silent.check(), Err(StartError::EventsMax));
        let restless = node().seed_period(Duration::ZERO).common;
        assert_eq!(restless.check(), Err(StartError::SeedPeriod));
    }

    #[test]
    fn seeds_are_split_into_addresses_and_names() {
        let id = NodeId::new(SocketAddr::from(([127, 0, 0, 1], 7000)), 1);
        let seeds = ["10.0.0.5:7000", "cache.default.svc:7000"].map(|it| it.parse().expect(it));
        let config = NodeConfig::new(id, PostcardCodec).join_through(seeds);
        assert_eq!(
            config.common.seeds,
            [SocketAddr::from(([10, 0, 0, 5], 7000))]
        );
        assert_eq!(config.common.seed_names, ["cache.default.svc:7000"]);
    }
}
