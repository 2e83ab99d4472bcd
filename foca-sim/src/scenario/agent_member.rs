//! Scenario members that are configured like `foca-agent`.

use std::net::SocketAddr;

use foca_codec::{ClusterTag, SealedEnvelope, SealingKey};
use foca_core::{Config, Instant, Member};
use foca_runtime::{NodeConfig, NodeId, PostcardCodec};

use super::core_member::news;
use super::error::ScenarioError;
use super::identity::{Id, address, number};
use super::participant::{EventLog, Participant};
use super::schema::{Scenario, Start};
use super::validate::members_max;
use crate::Machine;
use crate::levels::DriverMachine;

/// Size of the IPv4 and UDP headers of a datagram.
#[doc(hidden)]
pub const HEADER_BYTES: usize = 28;

/// Maximum number of agents in a scenario. Each stores the tags of all, so memory is quadratic.
const AGENTS_MAX: usize = 1_000;

/// Number of seeds. They are the members with the lowest indices.
const SEEDS: usize = 3;

/// The generation that stands for 0 in an [`Id`]. An agent's generation is the Unix time in
/// milliseconds, which takes six bytes on the wire.
const FIRST_GENERATION: u64 = 1_800_000_000_000;

/// The configuration that all agents of a cluster share.
#[derive(Clone)]
pub(super) struct AgentRecipe {
    config: Config,
    nodes: usize,
    start: Start,
    /// The size to which each agent's tags are padded.
    pub(super) tag_bytes: usize,
}

impl AgentRecipe {
    /// Fails if the scenario has too many members, or settings with which no agent can start.
    pub(super) fn new(scenario: &Scenario) -> Result<Self, ScenarioError> {
        let members = members_max(scenario);
        if members > AGENTS_MAX {
            return Err(ScenarioError::Invalid(format!(
                "the agent level runs at most {AGENTS_MAX} members, not {members}, because its \
                 memory grows with the square of the size; use `--level driver`"
            )));
        }
        let recipe = Self {
            config: scenario.config()?,
            nodes: scenario.nodes,
            start: scenario.start,
            tag_bytes: 0,
        };
        let trial = recipe.node_config(Id::new(members - 1), 0, Instant::ZERO);
        DriverMachine::start(trial, Instant::ZERO).map_err(|error| {
            ScenarioError::Setting(format!("agents cannot use these settings: {error}"))
        })?;
        Ok(recipe)
    }

    /// Returns the configuration of an agent that starts at `now`, without its seeds.
    pub(super) fn node_config(&self, id: Id, seed: u64, now: Instant) -> NodeConfig {
        NodeConfig::new(node_id(id), PostcardCodec)
            .config(self.config.clone())
            .envelope(envelope(now))
            .name(format!("web{}", number(&id.addr).unwrap_or_default()))
            .tags(tags(self.tag_bytes))
            .meta(&())
            .may_start_alone(true)
            .random_seed(seed)
    }

    pub(super) fn seeds(&self) -> impl Iterator<Item = SocketAddr> {
        (0..self.nodes.min(SEEDS)).map(address)
    }
}

/// Fails if agents cannot run a valid scenario. Only for the `foca-sim` binary.
#[doc(hidden)]
pub fn check_agents(scenario: &Scenario) -> Result<(), ScenarioError> {
    AgentRecipe::new(scenario).map(drop)
}

/// Returns three tags whose keys and values have `bytes` in total, but at least 33.
fn tags(bytes: usize) -> [(&'static str, String); 3] {
    let tags = [
        ("role", "web"),
        ("zone", "eu-west-1a"),
        ("version", "1.2.3"),
    ];
    let mut tags = tags.map(|(key, value)| (key, value.to_owned()));
    let unpadded = tags.iter().map(|(key, value)| key.len() + value.len());
    let padding = "0".repeat(bytes.saturating_sub(unpadded.sum()));
    tags[2].1.push_str(&padding);
    tags
}

/// Returns the envelope that a cluster name and a secret give an agent, but on the virtual clock.
/// `NodeConfig::secret` reads the wall clock, so a restarted member would lag minutes behind its
/// peers, by an amount that differs between runs.
fn envelope(now: Instant) -> SealedEnvelope {
    let key = SealingKey::new(&[7; 32], ClusterTag::from_name("prod"));
    let minute = now.duration_since(Instant::ZERO).as_secs() / 60;
    let mut nonce = [0; 12];
    getrandom::fill(&mut nonce).expect("the system has a random source");
    SealedEnvelope::new([key], now, minute as u32, nonce).expect("one key is a valid keyring")
}

fn node_id(id: Id) -> NodeId {
    NodeId::new(id.addr, FIRST_GENERATION + u64::from(id.generation))
}

fn scenario_id(id: NodeId) -> Id {
    let generation = id.generation().saturating_sub(FIRST_GENERATION);
    Id {
        addr: id.socket_addr(),
        generation: u16::try_from(generation).unwrap_or(u16::MAX),
    }
}

/// A driver with a cluster name, a secret, a name, tags and seeds.
pub(super) struct AgentMember {
    recipe: AgentRecipe,
    seed: u64,
    driver: DriverMachine,
    log: EventLog,
}

impl AgentMember {
    fn record_events(&self, now: Instant) {
        while let Some(event) = self.driver.handle().events().try_next() {
            if let Some(news) = news(event, scenario_id) {
                self.log.write(now, &self.identity().addr, news);
            }
        }
    }
}

impl Participant for AgentMember {
    type Recipe = AgentRecipe;

    const IS_AGENT: bool = true;

    fn start(recipe: &AgentRecipe, id: Id, seed: u64, now: Instant, log: EventLog) -> Self {
        let is_initial = now == Instant::ZERO && id.addr < address(recipe.nodes);
        let mut config = recipe.node_config(id, seed, now);
        // A member that is about to get the member list must not join in the meantime.
        if !(is_initial && recipe.start == Start::Known) {
            config = config.seeds(recipe.seeds());
        }
        Self {
            recipe: recipe.clone(),
            seed,
            driver: DriverMachine::start(config, now).expect("the recipe is valid"),
            log,
        }
    }

    /// Does nothing, because an agent retries its own seeds.
    fn announce(&mut self, _: Instant, _: SocketAddr) {}

    /// Recreates the driver, because saved members can only be passed at startup.
    fn know(&mut self, now: Instant, all_members: &[Id]) {
        let local = self.identity();
        let peers = all_members.iter().filter(|id| **id != local);
        let config = self
            .recipe
            .node_config(local, self.seed, now)
            .seeds(self.recipe.seeds())
            .saved(peers.map(|id| Member::alive(node_id(*id))));
        self.driver = DriverMachine::start(config, now).expect("the recipe is valid");
        self.record_events(now);
    }

    fn leave(&mut self, now: Instant) {
        self.driver.command(now, |handle| handle.leave());
        self.record_events(now);
    }

    fn identity(&self) -> Id {
        scenario_id(self.driver.handle().identity())
    }

    fn listed(&self) -> Vec<Id> {
        let members = self.driver.handle().members().into_iter();
        members.map(|member| scenario_id(member.id)).collect()
    }

    fn listed_len(&self) -> usize {
        self.driver.handle().members().len()
    }
}

impl Machine for AgentMember {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        self.driver.handle_datagram(now, datagram);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.driver.handle_refused(now, datagram);
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.driver.handle_timeout(now);
        self.record_events(now);
    }

    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let transmit = self.driver.poll_transmit(now, out);
        self.record_events(now);
        transmit
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.driver.poll_timeout()
    }

    fn reads_on(&self) -> bool {
        self.driver.reads_on()
    }
}
