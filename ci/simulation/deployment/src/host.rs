//! An agent or a device on the simulated network.

use std::net::SocketAddr;
use std::time::Duration;

use foca_codec::CheckedEnvelope;
use foca_core::{Config, Event, Foca, Instant, NoBroadcasts, Setup};
use foca_runtime::crypto::Plaintext;
use foca_runtime::{Election, NodeConfig, NodeId, PostcardCodec};
use foca_sim_network::Machine;
use foca_sim_network::levels::DriverMachine;

use crate::downlink::Downlink;

pub(crate) struct Agent {
    /// The identity with which it started.
    pub(crate) id: NodeId,
    pub(crate) driver: DriverMachine,
    pub(crate) election: Option<Election>,
}

impl Agent {
    pub(crate) fn take_events(&self) -> impl Iterator<Item = Event<NodeId>> {
        std::iter::from_fn(|| self.driver.handle().events().try_next())
    }
}

pub(crate) enum Program {
    Agent(Box<Agent>),
    Device(Box<Foca<NodeId, PostcardCodec, NoBroadcasts>>),
}

/// What either kind of program starts with.
pub(crate) struct Start {
    pub(crate) now: Instant,
    pub(crate) id: NodeId,
    pub(crate) config: Config,
    pub(crate) seeds: Vec<SocketAddr>,
    pub(crate) random_seed: u64,
}

impl Program {
    pub(crate) fn agent(start: Start, tags: [(&str, String); 3]) -> Self {
        let is_candidate = tags.contains(&("candidate", true.to_string()));
        let config = NodeConfig::new(start.id, PostcardCodec)
            .config(start.config)
            .plaintext(Plaintext::Send)
            .random_seed(start.random_seed)
            .seeds(start.seeds)
            .may_start_alone(true)
            .tags(tags);
        let driver = DriverMachine::start(config, start.now).expect("a valid configuration");
        let handle = driver.handle();
        let election = is_candidate.then(|| {
            handle
                .election(|it| it.tag("candidate") == "true")
                .quorum(1)
        });
        Self::Agent(Box::new(Agent {
            id: start.id,
            driver,
            election,
        }))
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
        let announced = foca.announce(start.now, &start.seeds[0]);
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

pub(crate) struct Host {
    pub(crate) program: Program,
    pub(crate) timer_delay: Duration,
    pub(crate) downlink: Option<Downlink>,
}

impl Host {
    pub(crate) fn agent(&self) -> Option<&Agent> {
        match &self.program {
            Program::Agent(agent) => Some(agent),
            Program::Device(_) => None,
        }
    }
}

impl Machine for Host {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        match &mut self.downlink {
            Some(downlink) => downlink.push(now, datagram),
            None => self.program.machine().handle_datagram(now, datagram),
        }
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.program.machine().handle_refused(now, datagram);
    }

    fn handle_timeout(&mut self, now: Instant) {
        match self.downlink.as_mut().and_then(|it| it.pop(now)) {
            Some(datagram) => self.program.machine().handle_datagram(now, &datagram),
            None => self.program.machine().handle_timeout(now),
        }
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        if let Program::Device(foca) = &mut self.program {
            while foca.poll_event().is_some() {}
        }
        self.program.machine().poll_transmit(now, out)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let deadline = match &self.program {
            Program::Agent(agent) => agent.driver.poll_timeout(),
            Program::Device(foca) => foca.poll_timeout(),
        };
        let timer = deadline.map(|at| at + self.timer_delay);
        let arrival = self.downlink.as_ref().and_then(Downlink::next_arrival);
        timer.into_iter().chain(arrival).min()
    }

    fn reads_on(&self) -> bool {
        self.agent().is_some_and(|agent| agent.driver.reads_on())
    }
}
