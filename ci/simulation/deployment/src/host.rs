//! An agent or a device on the simulated network.

use std::net::SocketAddr;

use foca_codec::CheckedEnvelope;
use foca_core::{Config, Event, Foca, Instant, NoBroadcasts, Setup};
use foca_runtime::crypto::Plaintext;
use foca_runtime::{Election, NodeConfig, NodeId, PostcardCodec};
use foca_sim_network::Machine;
use foca_sim_network::levels::DriverMachine;

pub(crate) struct Agent {
    pub(crate) driver: DriverMachine,
    pub(crate) election: Option<Election>,
}

impl Agent {
    pub(crate) fn take_events(&self) -> impl Iterator<Item = Event<NodeId>> {
        std::iter::from_fn(|| self.driver.handle().try_event())
    }
}

pub(crate) enum Host {
    Agent(Box<Agent>),
    Device(Box<Foca<NodeId, PostcardCodec, NoBroadcasts>>),
}

/// What either kind of host starts with.
pub(crate) struct Start {
    pub(crate) now: Instant,
    pub(crate) id: NodeId,
    pub(crate) config: Config,
    pub(crate) seed: SocketAddr,
    pub(crate) random_seed: u64,
}

impl Host {
    pub(crate) fn agent(start: Start, tags: [(&str, String); 3]) -> Self {
        let is_candidate = tags.contains(&("candidate", true.to_string()));
        let config = NodeConfig::new(start.id, PostcardCodec)
            .config(start.config)
            .plaintext(Plaintext::Send)
            .random_seed(start.random_seed)
            .seeds([start.seed])
            .tags(tags);
        let driver = DriverMachine::start(config, start.now).expect("a valid configuration");
        let handle = driver.handle();
        let election = is_candidate.then(|| handle.election(|it| it.tag("candidate") == "true"));
        Self::Agent(Box::new(Agent { driver, election }))
    }

    pub(crate) fn device(start: Start) -> Self {
        let setup = Setup {
            identity: start.id,
            config: start.config,
            codec: PostcardCodec,
            broadcasts: NoBroadcasts,
            envelope: Box::new(CheckedEnvelope::default()),
            seed: start.random_seed,
        };
        let mut foca = Foca::new(setup, start.now).expect("a valid configuration");
        let announced = foca.announce(start.now, &start.seed);
        announced.expect("the seed is another host");
        Self::Device(Box::new(foca))
    }

    fn machine(&mut self) -> &mut dyn Machine<Addr = SocketAddr> {
        match self {
            Self::Agent(agent) => &mut agent.driver,
            Self::Device(foca) => &mut **foca,
        }
    }
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        self.machine().handle_datagram(now, datagram);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.machine().handle_refused(now, datagram);
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.machine().handle_timeout(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        if let Self::Device(foca) = self {
            while foca.poll_event().is_some() {}
        }
        self.machine().poll_transmit(now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        match self {
            Self::Agent(agent) => agent.driver.poll_timeout(),
            Self::Device(foca) => foca.poll_timeout(),
        }
    }

    fn reads_on(&self) -> bool {
        matches!(self, Self::Agent(agent) if agent.driver.reads_on())
    }
}
