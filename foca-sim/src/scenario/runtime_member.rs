//! Scenario members backed by a `foca-runtime` node or driver.

use std::fmt;
use std::net::SocketAddr;

use foca_core::{Config, Instant, Member};
use foca_runtime::protocol::Node;
use foca_runtime::{NodeConfig, PostcardCodec};

use super::core_member::news;
use super::identity::Id;
use super::participant::{EventLog, Participant};
use crate::Machine;
use crate::levels::{DriverMachine, Level};

/// The runtime layer that wraps the protocol in a [`RuntimeMember`] member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RuntimeLayer {
    /// A `foca_runtime::protocol::Node`. Its seed list is empty, because the scenario runner retries joins
    /// itself.
    Node,
    /// A `foca_runtime::Driver`: a node plus the production event loop, on a simulated socket.
    Driver,
}

/// A [`Participant`] backed by a `foca-runtime` node or driver.
pub struct RuntimeMember {
    recipe: Recipe,
    seed: u64,
    level: Level<Id, PostcardCodec>,
    log: EventLog,
}

/// The configuration of [`RuntimeMember`] members.
#[derive(Clone, Debug)]
pub struct Recipe {
    /// The protocol configuration.
    pub config: Config,
    /// Whether to run a node or a full driver.
    #[doc(alias = "layer")]
    pub around: RuntimeLayer,
}

impl fmt::Debug for RuntimeMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RuntimeMember")
            .field("identity", &self.identity())
            .field("around", &self.recipe.around)
            .finish_non_exhaustive()
    }
}

impl Recipe {
    /// # Panics
    ///
    /// Panics if the identity does not fit in a datagram, which config validation rules out.
    fn make(&self, id: Id, seed: u64, now: Instant, knows: &[Id]) -> Level<Id, PostcardCodec> {
        let config = NodeConfig::new(id, PostcardCodec)
            .receive_meta(false)
            .config(self.config.clone())
            .random_seed(seed)
            .saved(knows.iter().map(|id| Member::alive(*id)));
        let level = match self.around {
            RuntimeLayer::Node => Node::new(config, now).map(|mut node| {
                node.expect_refusals();
                Level::Node(node)
            }),
            RuntimeLayer::Driver => DriverMachine::start(config, now).map(Level::Driver),
        };
        match level {
            Ok(level) => level,
            Err(error) => panic!("invalid configuration: {error}"),
        }
    }
}

impl RuntimeMember {
    fn record_events(&mut self, now: Instant) {
        while let Some(event) = self.level.poll_event() {
            if let Some(news) = news(event, |id| id) {
                self.log.write(now, &self.level.identity().addr, news);
            }
        }
    }
}

impl Participant for RuntimeMember {
    type Recipe = Recipe;

    fn start(recipe: &Recipe, id: Id, seed: u64, now: Instant, log: EventLog) -> Self {
        Self {
            recipe: recipe.clone(),
            seed,
            level: recipe.make(id, seed, now, &[]),
            log,
        }
    }

    fn announce(&mut self, now: Instant, to: SocketAddr) {
        // Fails if the member has left or `to` is its own address; both are harmless.
        let _ = self.level.join(now, &to);
    }

    /// Recreates the node, because saved members can only be passed at startup.
    fn know(&mut self, now: Instant, all_members: &[Id]) {
        let local = self.identity();
        let others: Vec<Id> = all_members
            .iter()
            .copied()
            .filter(|id| *id != local)
            .collect();
        self.level = self.recipe.make(local, self.seed, now, &others);
        self.record_events(now);
    }

    fn leave(&mut self, now: Instant) {
        self.level.leave(now);
        self.record_events(now);
    }

    fn identity(&self) -> Id {
        self.level.identity()
    }

    fn listed(&self) -> Vec<Id> {
        self.level
            .members()
            .iter()
            .map(|member| member.id)
            .collect()
    }

    fn listed_len(&self) -> usize {
        self.level.members_count()
    }
}

impl Machine for RuntimeMember {
    type Addr = SocketAddr;

    fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        self.level.handle_datagram(now, datagram);
        self.record_events(now);
    }

    fn handle_refused(&mut self, now: Instant, datagram: &[u8]) {
        self.level.handle_refused(now, datagram);
        self.record_events(now);
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.level.handle_timeout(now);
        self.record_events(now);
    }

    /// Returns the next outbound datagram. This call runs the driver, so it may also produce
    /// membership events.
    fn poll_transmit(&mut self, now: Instant, out: &mut [u8]) -> Option<(SocketAddr, usize)> {
        let transmit = self.level.poll_transmit(now, out);
        self.record_events(now);
        transmit
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.level.poll_timeout()
    }

    fn reads_on(&self) -> bool {
        self.level.reads_on()
    }
}
