//! A simulated cluster, and the facts that its agents' views should show.

use std::collections::BTreeMap;
use std::net::SocketAddr;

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
    case: Case,
    running: BTreeMap<SocketAddr, Process>,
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
        }
    }

    pub(crate) fn start(&mut self, host: u16, seed: u16) {
        let now = self.network.now();
        let generation = now.as_micros() / 1_000 + 1;
        let start = Start {
            now,
            id: NodeId::new(addr(host), generation),
            config: self.case.config(),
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
        self.network.machines().filter_map(|(_, host)| match host {
            Host::Agent(agent) => Some(&**agent),
            Host::Device(_) => None,
        })
    }

    pub(crate) fn is_running(&self, id: &NodeId) -> bool {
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
