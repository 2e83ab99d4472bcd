//! A simulated cluster, and the facts that its agents' views should show.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use foca_core::Event;
use foca_runtime::{NodeId, View};
use foca_sim_network::Network;

use crate::case::Case;
use crate::host::{Agent, Host, Start};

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
        }
    }

    pub(crate) fn start(&mut self, host: u16, seed: u16) {
        let now = self.network.now();
        let generation = now.as_micros() / 1_000 + 1;
        let start = Start {
            now,
            id: NodeId::new(addr(host), generation),
            config: if host < self.case.agents {
                self.case.config()
            } else {
                self.case.device_config()
            },
            seed: addr(seed),
            random_seed: self.case.random_seed << 48 | generation << 16 | u64::from(host),
        };
        let (machine, version) = if host < self.case.agents {
            (Host::agent(start, self.tags(host)), Some(self.version()))
        } else {
            (Host::device(start), None)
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

    pub(crate) fn leave(&mut self, host: u16) {
        self.network.with(&addr(host), |host, now| {
            if let Host::Agent(agent) = host {
                agent.driver.command(now, |node| node.leave());
            }
        });
        self.running.remove(&addr(host));
        self.leavers.insert(addr(host));
    }

    /// Runs the network, and then ends the processes that have finished leaving.
    pub(crate) fn run_for(&mut self, time: Duration) {
        self.network.run_for(time);
        for addr in &self.leavers {
            if let Some(Host::Agent(agent)) = self.network.machine(addr)
                && agent.take_events().any(|event| event == Event::Left)
            {
                self.network.kill(addr);
            }
        }
    }

    pub(crate) fn change_tags(&mut self, host: u16) {
        let (tags, version) = (self.tags(host), self.version());
        self.network.with(&addr(host), |host, now| {
            if let Host::Agent(agent) = host {
                let result = agent.driver.command(now, |node| node.set_tags(tags));
                result.expect("the tags fit");
            }
        });
        let process = self.running.get_mut(&addr(host));
        process.expect("a running agent").version = Some(version);
    }

    fn version(&self) -> String {
        self.network.now().as_micros().to_string()
    }

    fn tags(&self, host: u16) -> [(&'static str, String); 3] {
        let is_affected = self.case.affected().contains(&host);
        let len = if is_affected { self.case.tag_bytes } else { 0 };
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
        machines.filter_map(|(addr, host)| match host {
            Host::Agent(agent) if !self.leavers.contains(addr) => Some(&**agent),
            Host::Agent(_) | Host::Device(_) => None,
        })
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
