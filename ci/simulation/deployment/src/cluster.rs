//! A simulated cluster, and the facts that its agents' views should show.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::Event;
use foca_runtime::{Election, Handle, NodeId, View};
use foca_sim_network::Network;

use crate::case::Case;
use crate::host::{Agent, Host, Program, Start};

/// A running process.
struct Process {
    /// The generation with which it started. A renewal raises the one that peers see.
    generation: u64,
    /// Its tag `version`, unless it is a device.
    version: Option<String>,
}

pub(crate) struct Cluster {
    pub(crate) network: Network<Host>,
    pub(crate) case: Case,
    running: BTreeMap<SocketAddr, Process>,
    /// The agents that are leaving gracefully, or have left.
    leavers: BTreeSet<SocketAddr>,
    /// The hosts that are in one of their repeated stalls.
    stalled: BTreeSet<SocketAddr>,
}

pub(crate) fn addr(host: u16) -> SocketAddr {
    let [high, low] = host.to_be_bytes();
    SocketAddr::from(([10, 0, high, low], 7946))
}

impl Cluster {
    pub(crate) fn new(case: Case) -> Self {
        Self {
            network: Network::new(case.random_seed),
            case,
            running: BTreeMap::new(),
            leavers: BTreeSet::new(),
            stalled: BTreeSet::new(),
        }
    }

    pub(crate) fn start(&mut self, host: u16, seeds: impl IntoIterator<Item = u16>) {
        let now = self.network.now();
        let generation = now.as_micros() / 1_000 + 1;
        let start = Start {
            now,
            id: NodeId::new(addr(host), generation),
            config: if self.case.is_agent(host) {
                self.case.config()
            } else {
                self.case.device_config()
            },
            seeds: seeds.into_iter().map(addr).collect(),
            random_seed: self.case.random_seed << 48 | generation << 16 | u64::from(host),
        };
        let (program, version) = if self.case.is_agent(host) {
            (Program::agent(start, self.tags(host)), Some(self.version()))
        } else {
            (Program::device(start), None)
        };

        let machine = Host {
            program,
            timer_delay: self.case.timer_delay(),
            downlink: None,
        };
        self.network.insert(addr(host), machine);
        let process = Process {
            generation,
            version,
        };
        self.running.insert(addr(host), process);
    }

    /// Ends a process. Its host responds with ICMP port unreachable.
    pub(crate) fn kill(&mut self, host: u16) {
        self.network.kill(&addr(host));
        self.running.remove(&addr(host));
    }

    pub(crate) fn power_off(&mut self, host: u16) {
        self.network.remove(&addr(host));
        self.running.remove(&addr(host));
    }

    pub(crate) fn command(&mut self, host: u16, command: impl FnOnce(&Handle)) {
        self.network.with(&addr(host), |host, now| {
            if let Program::Agent(agent) = &mut host.program {
                agent.driver.command(now, command);
            }
        });
    }

    pub(crate) fn leave(&mut self, host: u16) {
        self.command(host, |node| node.leave());
        self.running.remove(&addr(host));
        self.leavers.insert(addr(host));
    }

    /// Starts and ends the faults, at a time after the start of the event.
    pub(crate) fn update_faults(&mut self, time: Duration) {
        let [down, up] = self.case.links_at(time);
        self.network.set_link_between(0, 1, down);
        self.network.set_link_between(1, 0, up);
        if time >= self.case.unsteady_time() {
            self.network.heal();
        }

        let stalled = self.case.stalled_at(time).into_iter().map(addr).collect();
        for addr in self.stalled.difference(&stalled) {
            self.network.resume(addr);
        }
        for addr in &stalled {
            self.network.pause(addr);
        }
        self.stalled = stalled;
    }

    /// Runs the network, and then ends the processes that have finished leaving.
    pub(crate) fn run_for(&mut self, time: Duration) {
        self.network.run_for(time);
        for addr in &self.leavers {
            if let Some(agent) = self.network.machine(addr).and_then(Host::agent)
                && agent.take_events().any(|event| event == Event::Left)
            {
                self.network.kill(addr);
            }
        }
    }

    pub(crate) fn change_tags(&mut self, host: u16) {
        let (tags, version) = (self.tags(host), self.version());
        self.command(host, |node| node.set_tags(tags).expect("the tags fit"));
        let process = self.running.get_mut(&addr(host));
        process.expect("a running agent").version = Some(version);
    }

    fn version(&self) -> String {
        self.network.now().as_micros().to_string()
    }

    fn tags(&self, host: u16) -> [(&'static str, String); 3] {
        let is_affected = self.case.affected().contains(&host);
        let len = if is_affected {
            self.case.tag_bytes
        } else {
            self.case.peer_tag_bytes
        };
        // Every byte changes with the event, so that a patch is no shorter than the value.
        let is_initial = self.network.now().as_micros() == 0;
        let filler = if is_initial { "a" } else { "b" };
        [
            ("version", self.version()),
            ("candidate", self.case.is_candidate(host).to_string()),
            ("bulk", filler.repeat(len)),
        ]
    }

    pub(crate) fn agents(&self) -> impl Iterator<Item = &Agent> {
        let machines = self.network.machines();
        let staying = machines.filter(|(addr, _)| !self.leavers.contains(addr));
        staying.filter_map(|(_, host)| host.agent())
    }

    /// Iterates over the candidates that can act, which a stalled one cannot.
    pub(crate) fn running_candidates(&self) -> impl Iterator<Item = (SocketAddr, &Election)> {
        self.agents()
            .filter_map(|agent| Some((agent.id.socket_addr(), agent.election.as_ref()?)))
            .filter(|(addr, _)| !self.stalled.contains(addr))
    }

    pub(crate) fn leaders(&self) -> usize {
        self.running_candidates()
            .filter_map(|(_, election)| election.leadership())
            .count()
    }

    pub(crate) fn is_affected(&self, id: &NodeId) -> bool {
        let hosts = self.case.affected();
        (addr(hosts.start)..addr(hosts.end)).contains(&id.socket_addr())
    }

    /// Returns whether a process has crashed or lost its host.
    pub(crate) fn has_failed(&self, id: &NodeId) -> bool {
        !self.is_running(id) && !self.leavers.contains(&id.socket_addr())
    }

    fn is_running(&self, id: &NodeId) -> bool {
        let process = self.running.get(&id.socket_addr());
        process.is_some_and(|process| id.generation() >= process.generation)
    }

    /// Returns whether a view lists exactly the running processes, and waits for none's metadata.
    pub(crate) fn is_complete(&self, view: &View) -> bool {
        view.iter().count() == self.running.len()
            && view
                .iter()
                .all(|member| self.is_running(&member.id) && !member.is_pending())
    }

    /// Returns whether a view has the latest tags of every running agent.
    pub(crate) fn has_all_tags(&self, view: &View) -> bool {
        self.running.iter().all(|(addr, process)| {
            let seen = view.get(addr).map(|member| member.tag("version"));
            process.version.is_none() || seen == process.version.as_deref()
        })
    }
}
