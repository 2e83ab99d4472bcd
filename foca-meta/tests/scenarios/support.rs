//! Test harness: nodes with metadata on a simulated network.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use foca_base::bytes::Writer;
use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Config, Event, Foca, Identity as _, Instant, Member, Setup};
use foca_core_support::{Id, Node, Policy, salted};
pub(crate) use foca_core_support::{addr, id_gen as member, millis, seconds};
use foca_meta::{Meta, MetaSettings, MetaStats, QueryError, UserEvent, UserQuery};
use foca_sim_network::{Machine, Network};

/// A simulated node that records everything it reports to its application.
pub(crate) struct Host {
    pub(crate) foca: Node,
    pub(crate) meta: Option<Meta<Id>>,
    /// Incoming datagrams longer than this are silently dropped.
    pub(crate) path_bytes_max: usize,
    /// How long the host's clock was frozen. Only the network's calls allow for it.
    pub(crate) clock_lag: Duration,
    pub(crate) member_events: Vec<Event<Id>>,
    pub(crate) received: Vec<UserEvent<Id>>,
    pub(crate) changed: Vec<(Instant, SocketAddr)>,
    /// Incoming queries. Those named `echo` get their payload as the response.
    pub(crate) queries: Vec<(Instant, UserQuery<Id>)>,
    /// The results of outgoing queries.
    pub(crate) responses: Vec<(Instant, u32, Result<Vec<u8>, QueryError>)>,
}

pub(crate) type Hosts = Network<Host>;

impl Host {
    pub(crate) fn new(n: u16, generation: u64, now: Instant) -> Self {
        Self::with(
            n,
            generation,
            &Config::lan(),
            Some(MetaSettings::default()),
            now,
        )
    }

    pub(crate) fn with(
        n: u16,
        generation: u64,
        config: &Config,
        settings: Option<MetaSettings>,
        now: Instant,
    ) -> Self {
        let config = config.with(|config| config.extensions = settings.is_some());
        let seed = salted(u64::from(n) * 1_000 + generation);
        let setup = Setup {
            identity: member(n, generation as u16),
            config: config.expect("valid"),
            codec: PostcardCodec,
            broadcasts: Policy::default(),
            envelope: Box::new(CheckedEnvelope::default()),
            seed,
        };
        let foca = Foca::new(setup, now).expect("valid");
        Self {
            meta: settings.map(|settings| Meta::new(settings, seed, now, &foca)),
            foca,
            path_bytes_max: usize::MAX,
            clock_lag: Duration::ZERO,
            member_events: Vec::new(),
            received: Vec::new(),
            changed: Vec::new(),
            queries: Vec::new(),
            responses: Vec::new(),
        }
    }

    fn clock(&self, now: Instant) -> Instant {
        Instant::ZERO + now.duration_since(Instant::ZERO + self.clock_lag)
    }

    pub(crate) fn set(&mut self, now: Instant, bytes: &[u8]) {
        let meta = self.meta.as_mut().expect("has metadata");
        meta.set(now, bytes, &self.foca).expect("short enough");
        self.drain(now);
    }

    pub(crate) fn get(&self, n: u16) -> Option<&[u8]> {
        let meta = self.meta.as_ref()?;
        meta.get(&addr(n), &self.foca).map(|bytes| &**bytes)
    }

    /// Returns the metadata that this node sees, by member address.
    pub(crate) fn visible_metadata(&self) -> BTreeMap<SocketAddr, Vec<u8>> {
        let others = self.foca.members().map(|member| *member.id.addr());
        let all = others.chain([*self.foca.identity().addr()]);
        let meta = self.meta.as_ref().expect("has metadata");
        let visible_metadata =
            all.filter_map(|addr| Some((addr, meta.get(&addr, &self.foca)?.to_vec())));
        visible_metadata.collect()
    }

    pub(crate) fn drain(&mut self, now: Instant) {
        while let Some(event) = self.foca.poll_event() {
            if let Some(meta) = &mut self.meta {
                meta.handle_event(now, &event, &self.foca);
            }
            self.member_events.push(event);
        }
        if let Some(meta) = &mut self.meta {
            self.changed
                .extend(std::iter::from_fn(|| meta.poll_change()).map(|addr| (now, addr)));
            self.received
                .extend(std::iter::from_fn(|| meta.poll_user_event()));
            while let Some(request) = meta.poll_query(now) {
                if request.name == "echo" {
                    let result = meta.respond(&request, 0, &request.payload, &self.foca);
                    assert_eq!(result, Ok(()));
                }
                self.queries.push((now, request));
            }
            let ended = std::iter::from_fn(|| meta.poll_response());
            self.responses
                .extend(ended.map(|(number, response)| (now, number, response)));
        }
    }
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        if datagram.len() > self.path_bytes_max {
            return;
        }
        let now = self.clock(now);
        let is_accepted = self.foca.handle_datagram(now, datagram).is_ok();
        self.drain(now);
        if let Some(meta) = self.meta.as_mut().filter(|_| is_accepted) {
            meta.handle_extension(now, &mut self.foca);
            self.drain(now);
        }
    }

    fn handle_timeout(&mut self, now: Instant) {
        let now = self.clock(now);
        self.foca.handle_timeout(now);
        self.drain(now);
        if let Some(meta) = &mut self.meta {
            meta.handle_timeout(now, &mut self.foca);
        }
        self.drain(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let now = self.clock(now);
        let sent = self
            .foca
            .poll_transmit(now, out)
            .map(|sent| (*sent.to, sent.len));
        sent.or_else(|| self.meta.as_mut()?.poll_transmit(now, &mut self.foca, out))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let meta = self.meta.as_ref().and_then(Meta::poll_timeout);
        let due = self.foca.poll_timeout().into_iter().chain(meta).min();
        Some(due? + self.clock_lag)
    }
}

/// Returns a converged cluster whose members joined through member 0, each with its number as
/// metadata.
pub(crate) fn cluster(members: u16, seed: u64) -> Hosts {
    let mut network = Network::new(salted(seed));
    for n in 0..members {
        let mut host = Host::new(n, 1, network.now());
        host.set(network.now(), &value(n, 0));
        join(&mut network, host, 0);
    }
    network.run_for(seconds(30));
    for n in 0..members {
        let visible_metadata = network
            .machine(&addr(n))
            .expect("a member")
            .visible_metadata();
        assert_eq!(visible_metadata.len(), usize::from(members), "{n}");
    }
    clear_records(&mut network);
    network
}

/// Returns a node with its number as metadata.
pub(crate) fn with_value(n: u16) -> Host {
    let mut host = Host::new(n, 1, Instant::ZERO);
    host.set(Instant::ZERO, &value(n, 0));
    host
}

/// Returns the metadata of member `n` after the given number of changes.
pub(crate) fn value(n: u16, changes: u32) -> Vec<u8> {
    [&n.to_be_bytes()[..], &changes.to_be_bytes()].concat()
}

/// Clears the events and changes recorded so far.
pub(crate) fn clear_records(network: &mut Hosts) {
    let addrs: Vec<SocketAddr> = network.machines().map(|(addr, _)| *addr).collect();
    for addr in addrs {
        network.with(&addr, |host, _| {
            host.member_events.clear();
            host.changed.clear();
            host.received.clear();
        });
    }
}

/// Returns whether every member sees `bytes` as the metadata of member `n`.
pub(crate) fn all_see(network: &Hosts, n: u16, bytes: Option<&[u8]>) -> bool {
    let mut machines = network.machines();
    machines.all(|(_, host)| host.get(n) == bytes)
}

pub(crate) fn stats(network: &Hosts, n: u16) -> MetaStats {
    let host = network.machine(&addr(n)).expect("a member");
    host.meta.as_ref().expect("has metadata").stats()
}

pub(crate) fn set(network: &mut Hosts, n: u16, bytes: &[u8]) {
    network.with(&addr(n), |host, now| host.set(now, bytes));
}

pub(crate) fn join(network: &mut Hosts, host: Host, seed: u16) {
    let own = *host.foca.identity().addr();
    network.insert(own, host);
    if own != addr(seed) {
        let announced = network.with(&own, |host, now| host.foca.announce(now, &addr(seed)));
        assert_eq!(announced, Some(Ok(())));
    }
}

/// Adds hosts that already know each other to the network.
pub(crate) fn insert_converged(network: &mut Hosts, hosts: Vec<Host>) {
    let all: Vec<Id> = hosts.iter().map(|host| *host.foca.identity()).collect();
    for mut host in hosts {
        let own = *host.foca.identity();
        let others = all.iter().filter(|id| **id != own);
        host.foca
            .restore(network.now(), others.map(|id| Member::alive(*id)));
        host.drain(network.now());
        network.insert(*own.addr(), host);
    }
}

/// Returns a datagram from `from` to `to` with an arbitrary payload.
pub(crate) fn datagram(
    network: &mut Hosts,
    from: u16,
    to: u16,
    mut write: impl FnMut(&mut Writer<'_>) -> Option<()>,
) -> Vec<u8> {
    let mut out = vec![0; 1_232];
    let sent = network.with(&addr(from), |host, now| {
        let to = member(to, 1);
        let sent = host.foca.send_extension(now, &to, 0, &mut out, |_, out| {
            let mut writer = Writer::new(out);
            write(&mut writer).expect("fits");
            writer.len()
        });
        sent.map(|sent| sent.len)
    });
    out.truncate(sent.flatten().expect("a datagram"));
    out
}
