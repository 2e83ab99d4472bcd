//! The simulated cluster of a protocol check: processes, addresses and partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use foca_codec::{CheckedEnvelope, PostcardCodec};
use foca_core::{Config, Foca, Instant, Member, Setup, Wire};

use super::bad_datagrams::FIRST_UNKNOWN_PEER;
use super::broadcasts::Numbered;
use super::coverage::Reached;
use super::fault::{Life, SEEDS};
use super::feature::Feature;
use super::identity::Id;
use super::mutation::{CheckedFoca, Mutate};
use super::plan::Plan;
use super::trace::{Ledger, Process, TraceEvent};
use super::traced_node::TracedNode;
use crate::{Link, Network};
use foca_sim_network::random::Dice;

/// Offset added to a member's numeric address each time a fault moves the member to a new address.
const MOVE_OFFSET: u16 = 10_000;

/// The state that a process persists across a restart.
#[derive(Clone, Debug)]
pub(crate) struct SavedState {
    id: Id,
    members: Vec<Member<Id>>,
}

pub(crate) struct Cluster<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) network: Network<TracedNode>,
    pub(crate) trace: Ledger,
    /// The network paths that each fault blocks, as (source, destinations), keyed by fault index.
    cuts: BTreeMap<usize, Vec<(u16, Vec<u16>)>>,
    /// The current address of members that have moved.
    moved: BTreeMap<u16, u16>,
    /// Number of processes that have been started at each address.
    runs: BTreeMap<u16, u32>,
    processes_started: u32,
    /// The greatest generation that a process lost by restarting at 0.
    pub(crate) generation_lost: u32,
    /// Coverage counters of processes that have exited.
    coverage: Reached,
    mutate: &'a Mutate,
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(plan: &'a Plan, mutate: &'a Mutate) -> Self {
        let mut cluster = Self {
            plan,
            network: Network::new(plan.seed),
            trace: Ledger::default(),
            cuts: BTreeMap::new(),
            moved: BTreeMap::new(),
            runs: BTreeMap::new(),
            processes_started: 0,
            generation_lost: 0,
            coverage: Reached::default(),
            mutate,
        };
        cluster.set_links(&plan.link, plan.between_regions);
        if plan.has(Feature::Regions) {
            for index in (1..plan.nodes).step_by(2) {
                cluster.network.set_place(&index, 1);
            }
        }
        cluster
    }

    /// Applies `link` to all network paths, adding `extra_latency` to the paths between the two
    /// regions.
    pub(crate) fn set_links(&mut self, link: &Link, extra_latency: Duration) {
        let far = Link {
            latency: *link.latency.start() + extra_latency..=*link.latency.end() + extra_latency,
            ..link.clone()
        };
        self.network.set_link(link.clone());
        self.network.set_link_between(0, 1, far.clone());
        self.network.set_link_between(1, 0, far);
    }

    /// Returns the current address of the member with this index.
    pub(crate) fn addr_of(&self, index: u16) -> u16 {
        self.moved.get(&index).copied().unwrap_or(index)
    }

    /// Moves a member to another address.
    pub(crate) fn relocate(&mut self, index: u16) {
        let addr = self.addr_of(index);
        let next = addr.saturating_add(MOVE_OFFSET);
        let able = self.network.machine(&addr).is_some_and(TracedNode::is_active)
            // Reinserting the machine would reset a clock that has jumped.
            && self.network.clock_ahead(&addr).is_zero()
            && self.plan.nodes <= MOVE_OFFSET
            && next < FIRST_UNKNOWN_PEER;
        if !able {
            return;
        }
        let Some(mut node) = self.network.remove(&addr) else {
            return;
        };
        let now = self.network.now();
        node.with(now, |foca, now| {
            let life = foca.identity().life;
            let _ = foca.set_identity(now, Id { addr: next, life });
        });
        let process = node.process();
        self.trace.write(now, TraceEvent::Commanded { process });
        self.moved.insert(index, next);
        self.network.insert(next, node);
    }

    /// Moves the clock of a process ahead.
    pub(crate) fn jump(&mut self, addr: u16, by: Duration) {
        if self.network.machine(&addr).is_some() {
            self.network
                .with(&addr, |node, now| node.note_jump(now, by));
            self.network.jump_clock(&addr, by);
        }
    }

    /// Drops datagrams between each pair of members for which `blocks` returns true.
    pub(crate) fn cut(&mut self, fault: usize, blocks: impl Fn(u16, u16) -> bool) {
        let all = 0..self.plan.nodes;
        let cuts = all.clone().filter_map(|from| {
            let to = all.clone().filter(|to| blocks(from, *to));
            let to: Vec<u16> = to.map(|to| self.addr_of(to)).collect();
            (!to.is_empty()).then(|| (self.addr_of(from), to))
        });
        let cuts: Vec<_> = cuts.collect();
        for (from, to) in &cuts {
            self.network.cut(&[*from], to);
        }
        self.cuts.insert(fault, cuts);
    }

    /// Unblocks the network paths that one fault blocked. Paths that other faults block stay
    /// blocked.
    pub(crate) fn heal(&mut self, fault: usize) {
        self.cuts.remove(&fault);
        self.network.heal();
        for (from, to) in self.cuts.values().flatten() {
            self.network.cut(&[*from], to);
        }
    }

    /// Returns the configuration for a new process. If the run simulates a wire format migration,
    /// each process picks its format at random.
    fn config_of(&self, birth: u32) -> Config {
        let config = &self.plan.config;
        let mut rng = Dice::new(self.plan.seed ^ u64::from(birth) << 32);
        if !self.plan.has(Feature::Migration) || rng.below(2) == 0 {
            return config.clone();
        }
        let native = config.with(|settings| settings.wire = Wire::Native);
        native.expect("either wire format is valid with Accept::Both")
    }

    /// Starts a process, which announces itself to the seeds.
    pub(crate) fn start(&mut self, id: Id, saved: Vec<Member<Id>>) {
        let addr = id.addr;
        if self.network.machine(&addr).is_some() {
            return;
        }

        self.processes_started += 1;
        let process = Process {
            addr,
            birth: self.processes_started,
        };
        let runs = self.runs.entry(addr).or_default();
        let mutation = (self.mutate)(addr, *runs);
        *runs += 1;

        let setup = Setup {
            identity: id,
            config: self.config_of(self.processes_started),
            codec: PostcardCodec,
            broadcasts: Numbered::default(),
            envelope: Box::new(CheckedEnvelope::default()),
            seed: self.plan.seed.wrapping_mul(0x9e37_79b9) ^ u64::from(self.processes_started),
        };
        let mut foca = Foca::new(setup, self.network.now()).expect("every identity fits");
        foca.enable_port_unreachable();
        let mut node = TracedNode::new(foca, process, self.trace.clone(), mutation);

        let now = self.network.now();
        self.trace
            .write(now, TraceEvent::IdentityAcquired { process, id });
        if !saved.is_empty() {
            node.with(now, |foca, now| foca.restore(now, saved));
        }

        self.network.insert(addr, node);
        self.announce(addr, SEEDS);
    }

    /// Restarts a crashed process. If `saved` is set, the process gets back the member list that it
    /// had before the crash.
    pub(crate) fn restart(&mut self, saved_state: SavedState, life: Life, saved: bool) {
        let mut id = saved_state.id;
        match life {
            Life::Same => {}
            Life::Next => id.life += 1,
            Life::First => self.generation_lost = self.generation_lost.max(take(&mut id.life)),
        }
        // Without repeated announces to the seeds, members need their saved lists to find each
        // other.
        let saved = saved || self.plan.has(Feature::SeedsOnce);
        self.start(id, if saved { saved_state.members } else { vec![] });
    }

    /// Crashes a process. Hosts with even addresses stay up and respond with ICMP port unreachable.
    pub(crate) fn crash(&mut self, addr: u16) -> Option<SavedState> {
        let node = match addr % 2 {
            0 => self.network.kill(&addr)?,
            _ => self.network.remove(&addr)?,
        };
        let foca = node.foca();
        self.coverage.add(&foca.stats());
        if node.is_active() {
            let ended = TraceEvent::IdentityReleased {
                process: node.process(),
                id: *foca.identity(),
                incarnation: foca.incarnation(),
            };
            self.trace.write(self.network.now(), ended);
        }
        Some(SavedState {
            id: *foca.identity(),
            members: foca.all_members().copied().collect(),
        })
    }

    /// Runs `command` on the member at `addr`. Returns whether a member is running at that address.
    pub(crate) fn command(
        &mut self,
        addr: u16,
        command: impl FnOnce(&mut CheckedFoca, Instant),
    ) -> bool {
        let done = self.network.with(&addr, |node, now| {
            node.with(now, command);
            node.process()
        });
        let Some(process) = done else {
            return false;
        };
        let now = self.network.now();
        self.trace.write(now, TraceEvent::Commanded { process });
        true
    }

    /// Makes every member send a join request to each seed that the member does not list as active.
    pub(crate) fn announce_all(&mut self) {
        let addrs: Vec<u16> = self.network.machines().map(|(addr, _)| *addr).collect();
        for addr in addrs {
            let once = self.plan.has(Feature::SeedsOnce);
            // Keep announcing until a seed is known. Stopping as soon as any peer is known could
            // leave the cluster split in two.
            let found = self.network.machine(&addr).is_some_and(|node| {
                let mut members = node.foca().all_members();
                members.any(|member| member.id.addr < SEEDS)
            });
            if !(once && found) {
                self.announce(addr, SEEDS);
            }
        }
    }

    fn announce(&mut self, addr: u16, seeds: u16) {
        for seed in (0..seeds).filter(|seed| *seed != addr) {
            let missing = self.network.machine(&addr).is_some_and(|node| {
                let known = node.foca().member(&seed);
                node.is_active() && !known.is_some_and(|member| member.state.is_active())
            });
            if missing {
                self.command(addr, |foca, now| {
                    // Fails if the outbox is full, which is one of the limits under test.
                    let _ = foca.announce(now, &seed);
                });
            }
        }
    }

    /// Returns the coverage counters of all processes so far.
    pub(crate) fn coverage(&self) -> Reached {
        let mut coverage = self.coverage;
        for (_, node) in self.network.machines() {
            coverage.add(&node.foca().stats());
        }
        coverage
    }

    /// Returns the identities of the running members that have not left.
    pub(crate) fn active_ids(&self) -> BTreeSet<Id> {
        let nodes = self.network.machines();
        nodes
            .filter(|(_, node)| node.is_active())
            .map(|(_, node)| *node.foca().identity())
            .collect()
    }

    /// Iterates over the running members that have not left.
    pub(crate) fn active_nodes(&self) -> impl Iterator<Item = &TracedNode> {
        let nodes = self.network.machines().map(|(_, node)| node);
        nodes.filter(|node| node.is_active())
    }
}
