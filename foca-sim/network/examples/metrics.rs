//! Runs real nodes through a schedule of faults in virtual time, and prints their metrics.
//!
//! It reads a `Schedule` as JSON from stdin, and prints a JSON array of samples for each scrape.
//! The tests of the alert rules give those to `promtool`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use foca_core::{Config, Instant, Member, State};
use foca_runtime::{Handle, NodeConfig, NodeId, PostcardCodec, Shard, Shards};
use foca_sim_network::levels::DriverMachine;
use foca_sim_network::{Link, Network};
use serde::Deserialize;

/// How long the agent retains departed members by default.
const RETENTION: Duration = Duration::from_secs(24 * 3_600);

#[derive(Deserialize)]
struct Schedule {
    cluster: String,
    profile: Profile,
    loss_percent: u32,
    random_seed: u64,
    /// The number of shards that all nodes share, if any.
    shards: Option<u32>,
    /// The names of the metrics to print.
    metrics: BTreeSet<String>,
    /// The actions in order, each with its second.
    steps: Vec<(u64, Action)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Profile {
    Lan,
    Wan,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Start(Process),
    Leave(SocketAddr),
    /// Ends a process. Its host responds with ICMP port unreachable.
    Kill(SocketAddr),
    PowerOff(SocketAddr),
    /// Stops a driver, while its process still serves metrics.
    Block(SocketAddr),
    /// Separates these hosts from the others, and ends an earlier partition.
    CutOff(BTreeSet<SocketAddr>),
    /// Drops the datagrams of these senders and receivers, and ends an earlier partition.
    Firewall(BTreeSet<(SocketAddr, SocketAddr)>),
    /// Makes a node suspect a peer, as after a lost probe.
    Suspect(SocketAddr, SocketAddr),
    /// Makes all nodes forget a departed member.
    Forget(SocketAddr),
    Scrape(SocketAddr),
}

#[derive(Deserialize)]
struct Process {
    addr: SocketAddr,
    /// Empty for an unnamed member.
    name: String,
    seeds: Vec<SocketAddr>,
    /// Whether it has the agent's retention, rather than the default.
    retains_departed: bool,
    random_seed: u64,
}

impl Schedule {
    fn start(&self, process: &Process, now: Instant) -> DriverMachine {
        let generation = now.as_micros() / 1_000 + 1;
        let profile = match self.profile {
            Profile::Lan => Config::lan(),
            Profile::Wan => Config::wan(),
        };

        let mut config = NodeConfig::new(NodeId::new(process.addr, generation), PostcardCodec)
            .config(profile)
            .cluster(&self.cluster)
            .meta(&())
            .random_seed(process.random_seed)
            .seeds(process.seeds.iter().copied());
        if !process.name.is_empty() {
            config = config.name(&process.name);
        }
        if process.retains_departed {
            config = config
                .retain_departed(RETENTION)
                .retain_failed(RETENTION)
                .retain_left(RETENTION);
        }
        DriverMachine::start(config, now).expect("a valid configuration")
    }

    fn samples<'a>(&self, text: &'a str) -> Vec<&'a str> {
        let is_wanted = |line: &&str| {
            let name = line.split(['{', ' ']).next();
            name.is_some_and(|name| self.metrics.contains(name))
        };
        text.lines().filter(is_wanted).collect()
    }
}

/// A node's work on shards.
struct Replica {
    shards: Shards,
    guards: Vec<Shard>,
}

impl Replica {
    fn new(node: &Handle, count: u32) -> Self {
        Self {
            shards: node.election(|_| true).majority().shards("web", count),
            guards: Vec::new(),
        }
    }

    fn work(&mut self) {
        self.guards.retain(|shard| !shard.is_revoked());
        let mut cx = Context::from_waker(Waker::noop());
        while let Poll::Ready(Some(shard)) = pin!(self.shards.next()).poll(&mut cx) {
            self.guards.push(shard);
        }
    }
}

fn command<R>(
    network: &mut Network<DriverMachine>,
    addr: &SocketAddr,
    command: impl FnOnce(&Handle) -> R,
) -> R {
    let result = network.with(addr, |driver, now| driver.command(now, command));
    result.unwrap_or_else(|| panic!("no process runs at {addr}"))
}

fn forget(network: &mut Network<DriverMachine>, departed: SocketAddr) {
    let nodes: Vec<_> = network.machines().map(|(addr, _)| *addr).collect();
    for addr in nodes {
        command(network, &addr, |node| {
            let view = node.view();
            for member in view.roster().filter(|it| it.id.socket_addr() == departed) {
                node.forget(&member.id);
            }
        });
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let schedule: Schedule = serde_json::from_reader(io::stdin().lock())?;
    let mut out = io::stdout().lock();
    let mut network = Network::<DriverMachine>::new(schedule.random_seed).with_link(Link {
        loss_per_million: schedule.loss_percent * 10_000,
        ..Link::default()
    });
    network.omit_payloads_from_trace();

    let start = network.now();
    let mut replicas = BTreeMap::<SocketAddr, Replica>::new();
    for (second, action) in &schedule.steps {
        let now = start + Duration::from_secs(*second);
        while !replicas.is_empty() && network.now() < now {
            network.run_until(network.now() + Duration::from_secs(1));
            for (addr, replica) in &mut replicas {
                network.with(addr, |driver, now| driver.command(now, |_| replica.work()));
            }
        }
        network.run_until(now);

        match action {
            Action::Start(process) => {
                let addr = process.addr;
                network.insert(addr, schedule.start(process, now));
                if let Some(count) = schedule.shards {
                    let replica = command(&mut network, &addr, |node| Replica::new(node, count));
                    replicas.insert(addr, replica);
                }
            }
            Action::Leave(addr) => command(&mut network, addr, Handle::leave),
            Action::Kill(addr) => drop(network.kill(addr)),
            Action::PowerOff(addr) => drop(network.remove(addr)),
            Action::Block(addr) => network.pause(addr),
            Action::CutOff(side) => {
                let side = side.clone();
                network.partition(move |from, to| side.contains(from) != side.contains(to));
            }
            Action::Firewall(links) => {
                let links = links.clone();
                network.partition(move |from, to| links.contains(&(*from, *to)));
            }
            Action::Suspect(addr, peer) => command(&mut network, addr, |node| {
                let state = State::Suspect;
                node.merge(node.member(*peer).map(|member| Member { state, ..member }))
            })?,
            Action::Forget(addr) => forget(&mut network, *addr),
            Action::Scrape(addr) => {
                let text = command(&mut network, addr, Handle::prometheus);
                writeln!(out, "{}", serde_json::to_string(&schedule.samples(&text))?)?;
            }
        }
    }
    Ok(())
}
