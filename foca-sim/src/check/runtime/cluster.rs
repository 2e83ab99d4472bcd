//! The simulated cluster of a runtime check: hosts, processes and the run log.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::task::{Context, Waker};
use std::time::Duration;

use foca_core::{Instant, State};
use foca_runtime::{Handle, NodeConfig, NodeId, PostcardCodec};
use foca_sim_network::random::Dice;

use super::invariant::{Invariant, Violation};
use super::load::Load;
use super::process::{Endpoint, Flag, Process, host_addr};
use super::roster::Replicas;
use crate::Network;
use crate::check::process_faults::ProcessFaults;
use crate::check::{Feature, Plan};
use crate::levels::DriverMachine;

/// The wall clock at the start of a run, in milliseconds since the Unix epoch.
const EPOCH_MILLIS: u64 = 1_800_000_000_000;

/// Maximum wall-clock skew of a host, in either direction.
const SKEW_MILLIS_MAX: u64 = 3_600_000;

/// Maximum number of seed members. They run on the lowest-numbered hosts.
const SEEDS_MAX: u16 = 5;

/// The initial processes start at random times within this window.
pub(super) const START_WINDOW: Duration = Duration::from_millis(1_500);

/// The agent's default timeout for a graceful leave.
pub(super) const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long departed members stay listed, which matches the agent's default. No run lasts this
/// long, so no entry expires during a run.
const RETENTION: Duration = Duration::from_secs(24 * 3_600);

/// The lifecycle state of a process.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum ProcessState {
    Running,
    Leaving,
    Crashed,
}

/// The leader election API that the applications of a run use.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum ElectionApi {
    /// Applications poll `leading` and call `step_down`. The external store that leaders write to
    /// compares only fencing tokens, and ignores which process holds a token.
    Polling,
    /// Applications use an `Election` that requires this quorum.
    Election { quorum: usize },
}

pub(super) struct Cluster<'a> {
    pub(super) plan: &'a Plan,
    pub(super) network: Network<Endpoint>,
    pub(super) process_faults: ProcessFaults<SocketAddr>,
    pub(super) rng: Dice,
    pub(super) election_api: ElectionApi,
    /// Running processes, by host.
    pub(super) processes: BTreeMap<u16, Process>,
    /// The state of every process so far, indexed by process number.
    pub(super) process_states: Vec<ProcessState>,
    /// How often each host has changed its address.
    pub(super) moves: BTreeMap<u16, u8>,
    /// The greatest generation of the processes that have exited at each address.
    pub(super) last_generations: BTreeMap<SocketAddr, u64>,
    /// Hosts that restart as soon as their graceful leave completes.
    pub(super) restarts_pending: BTreeSet<u16>,
    /// Overrides the member name of the next process to start. By default a process is named after
    /// its host.
    pub(super) next_name: Option<String>,
    /// Length of the `padding` tag, in bytes.
    pub(super) padding: usize,
    pub(super) load: Load,
    /// Whether each process has its own clock skew. Otherwise each host has one.
    pub(super) resets_clocks: bool,
    /// The pause tolerance of all members.
    pub(super) pause_tolerance: Duration,
    /// Every reported failure, as (observer, failed host).
    pub(super) declared_down: Vec<(u16, u16)>,
    pub(super) violations: Vec<Violation>,
    pub(super) log: Vec<(Instant, String)>,
}

impl<'a> Cluster<'a> {
    pub(super) fn new(plan: &'a Plan) -> Self {
        let mut rng = Dice::new(plan.seed).aside(1);
        let election_api = match rng.below(3) {
            0 => ElectionApi::Polling,
            1 => ElectionApi::Election { quorum: 1 },
            _ => ElectionApi::Election {
                quorum: usize::from(plan.nodes) / 2 + 1,
            },
        };
        let pause_tolerance = Duration::from_secs([0, 0, 3, 10][rng.below(4) as usize]);
        Self {
            plan,
            network: Network::new(plan.seed).with_link(plan.link.clone()),
            process_faults: ProcessFaults::default(),
            padding: [0, 0, 200, 3_000][rng.below(4) as usize],
            load: Load::default(),
            resets_clocks: false,
            pause_tolerance: pause_tolerance.max(plan.config.pause_tolerance),
            rng,
            election_api,
            processes: BTreeMap::new(),
            process_states: Vec::new(),
            moves: BTreeMap::new(),
            last_generations: BTreeMap::new(),
            restarts_pending: BTreeSet::new(),
            next_name: None,
            declared_down: Vec::new(),
            violations: Vec::new(),
            log: Vec::new(),
        }
    }

    pub(super) const fn now(&self) -> Instant {
        self.network.now()
    }

    pub(super) fn addr(&self, host: u16) -> SocketAddr {
        host_addr(host, self.moves.get(&host).copied().unwrap_or_default())
    }

    /// Returns the wall-clock time without skew.
    pub(super) fn clock_millis(&self) -> u64 {
        EPOCH_MILLIS + self.now().as_micros() / 1_000
    }

    pub(super) fn quorum(&self) -> usize {
        match self.election_api {
            ElectionApi::Polling => 1,
            ElectionApi::Election { quorum } => quorum,
        }
    }

    fn padding_of(&self, host: u16) -> usize {
        self.padding + self.load.padding(host)
    }

    /// Returns the longest time for which the rate limit may delay a change on `host`.
    pub(super) fn delay_max(&self, host: u16) -> Duration {
        self.load.delay_max(self.plan.nodes, self.padding_of(host))
    }

    /// Starts a process on `host` with the default seeds.
    pub(super) fn start(&mut self, host: u16) {
        let seeds = (0..self.plan.nodes.min(SEEDS_MAX)).map(|seed| self.addr(seed));
        let is_candidate = self.quorum() > 1 || host % 4 != 3;
        self.start_with(host, seeds.collect(), is_candidate);
    }

    pub(super) fn start_with(&mut self, host: u16, seeds: Vec<SocketAddr>, is_candidate: bool) {
        let addr = self.addr(host);
        let number = self.process_states.len();
        let mut generation = self.clock_millis();
        if self.plan.has(Feature::Jumps) {
            let clock = if self.resets_clocks {
                number as u64
            } else {
                host.into()
            };
            let mut skew = Dice::new(self.plan.seed).aside(clock + 2);
            generation = generation + skew.below(2 * SKEW_MILLIS_MAX) - SKEW_MILLIS_MAX;
        }
        let config = NodeConfig::new(NodeId::new(addr, generation), PostcardCodec)
            .config(self.plan.config.clone())
            .random_seed(self.rng.below(u64::MAX))
            .pause_tolerance(self.pause_tolerance)
            .meta_settings(self.load.settings.clone())
            .events_max(1)
            .seeds(seeds)
            .retain_departed(RETENTION)
            .name(
                self.next_name
                    .take()
                    .unwrap_or_else(|| format!("host-{host}")),
            )
            .tags(tags(number, is_candidate, 0, self.padding_of(host)));
        let driver = DriverMachine::start(config, self.now()).expect("a valid configuration");
        let node = driver.handle().clone();
        let election = match self.election_api {
            ElectionApi::Polling => {
                let _ = node.leading(super::process::is_candidate);
                None
            }
            ElectionApi::Election { quorum } => {
                Some(node.election(super::process::is_candidate).quorum(quorum))
            }
        };
        let process = Process {
            number,
            addr,
            started: self.now(),
            is_ready: false,
            is_candidate,
            replaced_at: Vec::new(),
            election,
            election_changed: Flag::raised(),
            named: None,
            leads: false,
            has_written: false,
            updates: node.watch(),
            replicas: Replicas::default(),
            events: node.user_events(),
            events_received: BTreeSet::new(),
            queries: node.queries(),
            queries_sent: Vec::new(),
            leaving: None,
            node,
        };
        let mtu = usize::MAX;
        self.network.insert(addr, Endpoint { driver, mtu });
        self.processes.insert(host, process);
        self.process_states.push(ProcessState::Running);
        self.note(format!("{host} starts as {addr}#{generation}"));
    }

    /// Runs `call` as the application on `host`. Returns `None` if no process runs there.
    pub(super) fn call<R>(
        &mut self,
        host: u16,
        call: impl FnOnce(&mut Process, &Handle) -> R,
    ) -> Option<R> {
        let process = self.processes.get_mut(&host)?;
        let addr = process.addr;
        self.network.with(&addr, |endpoint, now| {
            endpoint.driver.command(now, |node| call(process, node))
        })
    }

    /// Updates the metadata tags of the process on `host`, and increments its `version` tag.
    pub(super) fn retag(&mut self, host: u16, is_candidate: bool) {
        let padding = self.padding_of(host);
        let now = self.now();
        if self.processes[&host].is_candidate != is_candidate {
            self.note(format!("{host} is a candidate: {is_candidate}"));
        }
        self.call(host, |process, node| {
            let next = tags(
                process.number,
                is_candidate,
                process.replaced_at.len() + 1,
                padding,
            );
            if node.set_tags(next).is_ok() {
                process.replaced_at.push(now);
                process.is_candidate = is_candidate;
            }
        });
    }

    /// Starts a graceful leave. The process exits when it completes.
    pub(super) fn leave(&mut self, host: u16) {
        let number = self.call(host, |process, node| {
            let node = node.clone();
            let mut leaving =
                Box::pin(async move { node.leave_gracefully(LEAVE_TIMEOUT).await.is_ok() });
            if process.leaving.is_none() {
                let _ = leaving
                    .as_mut()
                    .poll(&mut Context::from_waker(Waker::noop()));
                process.leaving = Some(leaving);
            }
            process.number
        });
        if let Some(number) = number {
            self.process_states[number] = ProcessState::Leaving;
            self.note(format!("{host} leaves"));
        }
    }

    /// Crashes the process on `host`. Returns whether there was one.
    pub(super) fn crash(&mut self, host: u16) -> bool {
        let Some(process) = self.processes.get(&host) else {
            return false;
        };
        self.process_states[process.number] = ProcessState::Crashed;
        self.note(format!("{host} crashes"));
        self.exit(host);
        true
    }

    /// Removes a process from the network. In half of the cases its host stays up and responds to
    /// later datagrams with ICMP port unreachable.
    pub(super) fn exit(&mut self, host: u16) {
        let Some(process) = self.processes.remove(&host) else {
            return;
        };
        self.process_faults.clear(process.addr);
        let generation = self.last_generations.entry(process.addr).or_default();
        *generation = process.node.identity().generation().max(*generation);
        match self.rng.below(2) {
            0 => self.network.kill(&process.addr),
            _ => self.network.remove(&process.addr),
        };
    }

    /// Describes the first mismatch between a view and the running processes, or returns `None` if
    /// all views have converged.
    pub(super) fn view_mismatch(&self) -> Option<String> {
        let running: Vec<_> = self
            .processes
            .values()
            .map(|process| {
                (
                    process.node.identity(),
                    process.replaced_at.len().to_string(),
                    process.node.view(),
                )
            })
            .collect();
        self.processes.iter().find_map(|(host, process)| {
            let view = process.node.view();
            let wrong = running.iter().find(|(id, version, own_view)| {
                view.get(&id.socket_addr()).is_none_or(|member| {
                    member.id != *id
                        || member.state != State::Alive
                        || member.tag("version") != version
                        || member.meta_bytes() != own_view.me().and_then(|me| me.meta_bytes())
                })
            });
            match wrong {
                Some((id, ..)) => Some(format!("{host} lacks {id} or its tags")),
                None if view.len() > running.len() => Some(format!("{host} lists {view:?}")),
                None => (!process.is_ready).then(|| format!("{host} is not ready")),
            }
        })
    }

    /// Returns whether some non-seed member started well before all the seed members that are now
    /// running. In that case the seeds may never have heard of that member.
    pub(super) fn has_outlived_its_seeds(&self) -> bool {
        let started = |(_, process): (_, &Process)| process.started;
        let first_seed = self.processes.range(..SEEDS_MAX).map(started).min();
        let first_other = self.processes.range(SEEDS_MAX..).map(started).min();
        first_other.is_some_and(|other| first_seed.is_none_or(|seed| other + START_WINDOW < seed))
    }

    /// Returns the hosts that were leaders at the most recent tick, and are not paused.
    pub(super) fn leaders(&self) -> Vec<u16> {
        let leading = self
            .processes
            .iter()
            .filter(|(_, process)| process.leads && !self.process_faults.is_paused(process.addr));
        leading.map(|(host, _)| *host).collect()
    }

    pub(super) fn candidates(&self) -> usize {
        let processes = self.processes.values();
        processes.filter(|process| process.is_candidate).count()
    }

    pub(super) fn note(&mut self, line: String) {
        self.log.push((self.now(), line));
    }

    /// Records a violation, unless one was already recorded for the same invariant.
    pub(super) fn violate(&mut self, invariant: Invariant, seen: String) {
        let mut known = self.violations.iter();
        if !known.any(|violation| violation.invariant == invariant) {
            let at = self.now();
            self.violations.push(Violation {
                invariant,
                at,
                seen,
            });
        }
    }
}

/// Returns a process's tags. Those that change with each `version` are at both ends of the value.
fn tags(
    process: usize,
    is_candidate: bool,
    version: usize,
    padding: usize,
) -> [(&'static str, String); 5] {
    let role = if is_candidate { "worker" } else { "web" };
    // Some versions replace the padding too, so that whole values and patches alternate.
    let period = [1, 4, 64, usize::MAX][process % 4];
    let mut letters = Dice::new((version / period) as u64);
    let letter = |_| char::from(b'a' + letters.below(26) as u8);
    [
        ("changes", "+".repeat(version % 3)),
        ("process", process.to_string()),
        ("role", role.to_owned()),
        ("version", version.to_string()),
        ("padding", (0..padding).map(letter).collect()),
    ]
}
