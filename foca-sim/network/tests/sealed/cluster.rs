//! Helpers for encrypted clusters with skewed clocks and packet capture.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use foca_codec::{CheckedEnvelope, ClusterTag, PostcardCodec, SealedEnvelope, SealingKey};
use foca_core::{Config, Envelope, Event, Foca, Identity as _, Instant, Member, Setup};
use foca_core_support::{Id, Node, Policy};
use foca_sim_network::{Machine, Network};

/// Wall-clock time at the start of the simulation, in minutes since the Unix epoch.
pub(crate) const START_MINUTE: u32 = 29_000_000;

pub(crate) fn addr(n: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, n], 7_000))
}

pub(crate) const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) fn member(n: u8, generation: u64) -> Id {
    Id {
        addr: addr(n),
        generation: generation as u16,
    }
}

/// A node whose clock stops while its host is suspended.
pub(crate) struct Host {
    pub(crate) foca: Node,
    pub(crate) slept: Duration,
}

pub(crate) type Hosts = Network<Host>;

impl Host {
    pub(crate) fn new(n: u8, generation: u64, envelope: Box<dyn Envelope>, now: Instant) -> Self {
        Self::with_config(n, generation, Config::lan(), envelope, now)
    }

    pub(crate) fn with_config(
        n: u8,
        generation: u64,
        config: Config,
        envelope: Box<dyn Envelope>,
        now: Instant,
    ) -> Self {
        let setup = Setup {
            identity: member(n, generation),
            config,
            codec: PostcardCodec,
            broadcasts: Policy::default(),
            envelope,
            seed: u64::from(n) * 1_000 + generation,
        };
        Self {
            foca: Foca::new(setup, now).expect("valid"),
            slept: Duration::ZERO,
        }
    }

    fn clock(&self, now: Instant) -> Instant {
        Instant::from_micros(now.as_micros() - self.slept.as_micros() as u64)
    }
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        let now = self.clock(now);
        let _ = self.foca.handle_datagram(now, datagram);
    }

    fn handle_timeout(&mut self, now: Instant) {
        let now = self.clock(now);
        self.foca.handle_timeout(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let now = self.clock(now);
        Machine::poll_transmit(&mut self.foca, now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.foca.poll_timeout().map(|due| due + self.slept)
    }
}

/// Creates a sealed envelope for a node whose wall clock shows `minute`.
pub(crate) fn sealed(n: u8, generation: u64, now: Instant, minute: u32) -> Box<dyn Envelope> {
    Box::new(sealed_with_keys([7], n, generation, now, minute))
}

/// Creates a sealed envelope with several keys for a node whose wall clock shows `minute`.
pub(crate) fn sealed_with_keys<const KEYS: usize>(
    keys: [u8; KEYS],
    n: u8,
    generation: u64,
    now: Instant,
    minute: u32,
) -> SealedEnvelope {
    let keys = keys.map(|key| SealingKey::new(&[key; 32], ClusterTag::DEFAULT));
    let mut random = [n; 12];
    random[..8].copy_from_slice(&generation.to_be_bytes());
    SealedEnvelope::new(keys, now, minute, random).expect("keys")
}

/// Returns the correct wall-clock time in minutes since the Unix epoch.
pub(crate) fn minute(now: Instant) -> u32 {
    START_MINUTE + (now.as_micros() / 60_000_000) as u32
}

/// Creates a sealed envelope with a correct clock, or a plaintext envelope.
pub(crate) fn envelope(is_sealed: bool, n: u8, generation: u64, now: Instant) -> Box<dyn Envelope> {
    if is_sealed {
        sealed(n, generation, now, minute(now))
    } else {
        Box::new(CheckedEnvelope::default())
    }
}

pub(crate) fn join(network: &mut Hosts, host: Host, seed: u8) {
    let own = *host.foca.identity().addr();
    network.insert(own, host);
    let announced = network.with(&own, |host, now| {
        let now = host.clock(now);
        host.foca.announce(now, &addr(seed))
    });
    if own != addr(seed) {
        assert_eq!(announced, Some(Ok(())));
    }
}

/// Creates a converged cluster and discards its join events.
pub(crate) fn formed(members: u8, is_sealed: bool, config: &Config, seed: u64) -> Hosts {
    let mut network = Network::new(seed);
    for n in 0..members {
        let envelope = envelope(is_sealed, n, 1, network.now());
        let host = Host::with_config(n, 1, config.clone(), envelope, network.now());
        join(&mut network, host, 0);
    }
    network.run_for(seconds(30));
    let others = usize::from(members) - 1;
    assert!(
        network
            .machines()
            .all(|(_, host)| host.foca.members().len() == others)
    );

    events(&mut network);
    network
}

/// Drains the events of all nodes.
pub(crate) fn events(network: &mut Hosts) -> Vec<(SocketAddr, Event<Id>)> {
    let addrs: Vec<SocketAddr> = network.machines().map(|(addr, _)| *addr).collect();
    let mut all = Vec::new();
    for addr in addrs {
        network.with(&addr, |host, _| {
            while let Some(event) = host.foca.poll_event() {
                all.push((addr, event));
            }
        });
    }
    all
}

/// Returns each node's identity, incarnation and member table, in address order.
pub(crate) fn tables(network: &Hosts) -> Vec<(Id, u32, Vec<Member<Id>>)> {
    let table = |host: &Host| {
        let mut known: Vec<_> = host.foca.all_members().cloned().collect();
        known.sort_by_key(|member| member.id);
        (*host.foca.identity(), host.foca.incarnation(), known)
    };
    network.machines().map(|(_, host)| table(host)).collect()
}

/// A captured datagram and its destination, as an on-path attacker sees them.
pub(crate) type Recording = (SocketAddr, Vec<u8>);

/// Captures all datagrams sent from now on.
pub(crate) fn record(network: &mut Hosts) -> Rc<RefCell<Vec<Recording>>> {
    let recorded = Rc::new(RefCell::new(Vec::new()));
    let capture = Rc::clone(&recorded);
    network.tap(move |_, _, to, datagram| capture.borrow_mut().push((*to, datagram.to_vec())));
    recorded
}
