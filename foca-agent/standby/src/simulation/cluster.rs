//! Hosts under a service manager, and the faults that hit them. Times are virtual milliseconds.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use foca_agent_api::election::TAG;
use foca_agent_daemon::options::run_args::AgentOptions;
use foca_runtime_tokio::crypto::Plaintext;
use foca_runtime_tokio::{NodeConfig, NodeId, PostcardCodec};
use foca_sim_network::levels::DriverMachine;
use foca_sim_network::random::Dice;
use foca_sim_network::{Link, Network};

use crate::options::StandbyOptions;
use crate::simulation::host::Host;

const STEP: u64 = 20;

/// The `RestartSec` of the recipe.
const RESTART_DELAY: u64 = 1_000;

/// Longer than any schedule.
pub(super) const FOREVER: u64 = 10_000_000;

/// What happens to one host, and for how long.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Stop(u64),
    Crash,
    StepDown,
    Leave,
    /// The wrapper dies. Its agent ends at once, and its subreaper stops the copy.
    Kill(u64),
    PowerOff(u64),
    Stall(u64),
    AgentStall(u64),
}

#[derive(Debug, Default)]
pub(super) struct Figures {
    pub(super) without_copy: u64,
    pub(super) overlap: u64,
    pub(super) starts: u64,
    /// How often a lease started a copy beside another.
    pub(super) early_takeovers: u64,
}

struct Cut {
    side: Vec<SocketAddr>,
    ends_at: u64,
}

pub(super) struct Cluster {
    network: Network<Host>,
    options: AgentOptions,
    dice: Dice,
    now: u64,
    cuts: Rc<RefCell<Vec<Cut>>>,
    units: Vec<Unit>,
    /// The host that started the latest copy.
    pub(super) active: usize,
    /// How long the service needs after SIGTERM.
    pub(super) drain: u64,
    /// The hosts on which the service exits, and how soon.
    pub(super) broken: Range<usize>,
    pub(super) lifetime: u64,
    pub(super) figures: Figures,
}

struct Unit {
    has_leases: bool,
    starts_at: u64,
    downtime: u64,
    /// While the copy of a dead wrapper runs.
    orphan: Range<u64>,
}

fn addr(host: usize) -> SocketAddr {
    ([10, 0, 0, 1 + host as u8], 7_950).into()
}

impl Cluster {
    /// Starts a host for each of `has_leases`, in order, and waits until the first is active.
    pub(super) fn new(seed: u64, profile: &str, has_leases: &[bool]) -> Self {
        let quorum = has_leases.len() / 2 + 1;
        let line = format!("--election=job --quorum={quorum} --profile={profile} -- true");
        let words: Vec<_> = line.split(' ').map(Into::into).collect();
        let mut dice = Dice::new(seed);
        let units = (0..).zip(has_leases).map(|(host, &has_leases)| Unit {
            has_leases,
            starts_at: host * 500 + dice.below(450),
            downtime: RESTART_DELAY,
            orphan: 0..0,
        });
        let mut cluster = Self {
            network: Network::new(seed),
            options: StandbyOptions::parse(&words, Default::default)
                .unwrap()
                .agent,
            units: units.collect(),
            dice,
            now: 0,
            cuts: Rc::default(),
            active: 0,
            drain: 0,
            broken: 0..0,
            lifetime: 0,
            figures: Figures::default(),
        };

        let cuts = Rc::clone(&cluster.cuts);
        cluster.network.partition(move |from, to| {
            let separates = |cut: &Cut| cut.side.contains(from) != cut.side.contains(to);
            cuts.borrow().iter().any(separates)
        });
        cluster.run_random(18_000..20_000);
        assert_eq!((cluster.copies(), cluster.active), (1, 0), "seed {seed}");
        cluster.figures = Figures::default();
        cluster
    }

    pub(super) fn draw(&mut self, range: Range<u64>) -> u64 {
        range.start + self.dice.below(range.end - range.start)
    }

    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.draw(0..choices.len() as u64) as usize]
    }

    /// Returns the active host, and then the others by age.
    pub(super) fn line(&self) -> Vec<usize> {
        let mut hosts: Vec<_> = (0..self.units.len()).collect();
        hosts.sort_by_key(|host| (*host != self.active, self.units[*host].starts_at));
        hosts
    }

    /// Separates `hosts` from the others.
    pub(super) fn cut(&mut self, hosts: &[usize], length: u64) {
        self.cuts.borrow_mut().push(Cut {
            side: hosts.iter().copied().map(addr).collect(),
            ends_at: self.now + length,
        });
    }

    /// A quarter as many datagrams as are lost are duplicated, and as many arrive 3 s late.
    pub(super) fn set_link(&mut self, round_trip: u64, loss_percent: u32) {
        let round_trip = Duration::from_millis(round_trip);
        self.network.set_link(Link {
            latency: round_trip * 2 / 5..=round_trip * 3 / 5,
            loss_per_million: loss_percent * 10_000,
            duplicate_per_million: loss_percent * 2_500,
            reordered_per_million: loss_percent * 2_500,
            reordered_by: Duration::from_secs(3),
            ..Link::default()
        });
    }

    /// Loses datagrams, and delays none.
    pub(super) fn set_loss(&mut self, percent: u32) {
        self.network.set_link(Link {
            loss_per_million: percent * 10_000,
            ..Link::default()
        });
    }

    pub(super) fn inject(&mut self, host: usize, fault: Fault) {
        let (addr, unit) = (addr(host), &mut self.units[host]);
        let Some(processes) = self
            .network
            .machine(&addr)
            .map(|it| Rc::clone(&it.processes))
        else {
            return;
        };
        let is_paused = self.now < processes.agent_resumes_at.get();
        match fault {
            Fault::Stop(downtime) => {
                processes.is_stopping.set(true);
                unit.downtime = downtime;
            }
            Fault::Crash => processes.copy_ends_at.set(0),
            Fault::Kill(downtime) => {
                self.network.kill(&addr);
                let ends_at = processes.orphan_ends_at(self.now);
                if ends_at > self.now {
                    unit.orphan = processes.host_resumes_at.get()..ends_at;
                }
                unit.starts_at = self.now + downtime;
            }
            Fault::PowerOff(downtime) => {
                self.network.remove(&addr);
                unit.starts_at = self.now + downtime;
            }
            _ if is_paused => {}
            Fault::StepDown => {
                self.network.with(&addr, |it, now| {
                    it.driver.command(now, |_| it.election.step_down())
                });
            }
            Fault::Leave => {
                processes.has_agent_left.set(true);
                self.network.with(&addr, |it, now| {
                    it.driver.command(now, |handle| handle.leave())
                });
            }
            Fault::Stall(length) => {
                processes.host_resumes_at.set(self.now + length);
                self.inject(host, Fault::AgentStall(length));
            }
            Fault::AgentStall(length) => {
                processes.agent_resumes_at.set(self.now + length);
                self.network.pause(&addr);
            }
        }
    }

    pub(super) fn run_random(&mut self, length: Range<u64>) {
        let length = self.draw(length);
        self.run(length);
    }

    pub(super) fn run(&mut self, length: u64) {
        for _ in 0..length / STEP {
            self.now += STEP;
            self.network.run_for(Duration::from_millis(STEP));
            self.cuts.borrow_mut().retain(|cut| self.now < cut.ends_at);
            for host in 0..self.units.len() {
                self.step(host);
            }
            match self.copies() {
                0 => self.figures.without_copy += STEP,
                1 => {}
                _ => self.figures.overlap += STEP,
            }
        }
    }

    /// A stalled copy does no work, so it does not count.
    pub(super) fn copies(&self) -> usize {
        let all = self.network.machines().map(|(_, host)| &host.processes);
        all.map(|it| it.host_resumes_at.get()..it.copy_ends_at.get())
            .chain(self.units.iter().map(|unit| unit.orphan.clone()))
            .filter(|copy| copy.contains(&self.now))
            .count()
    }

    fn step(&mut self, host: usize) {
        let addr = addr(host);
        let Some(processes) = self
            .network
            .machine(&addr)
            .map(|it| Rc::clone(&it.processes))
        else {
            if self.now >= self.units[host].starts_at {
                self.start(host);
            }
            return;
        };

        // After a stall the wrapper runs before its agent, which is the less safe order.
        processes.drain.set(self.drain);
        let has_exited = self.network.with(&addr, Host::poll_wrapper).unwrap();
        if self.now >= processes.agent_resumes_at.get() {
            self.network.resume(&addr);
        }

        if processes.has_started.take() {
            self.figures.starts += 1;
            self.figures.early_takeovers += u64::from(processes.is_heir.get() && self.copies() > 1);
            self.active = host;
            if self.broken.contains(&host) {
                processes.copy_ends_at.set(self.now + self.lifetime);
            }
        }
        if has_exited {
            self.inject(host, Fault::Kill(self.units[host].downtime));
        }
    }

    fn start(&mut self, host: usize) {
        let config = NodeConfig::new(NodeId::new(addr(host), self.now), PostcardCodec)
            .config(self.options.protocol())
            .plaintext(Plaintext::Send)
            .random_seed(self.dice.aside(self.now * 8 + host as u64).below(u64::MAX))
            .seeds((0..self.units.len()).map(addr))
            .tags([(TAG, "job")]);
        let (now, unit) = (self.network.now(), &mut self.units[host]);
        unit.downtime = RESTART_DELAY;
        let driver = DriverMachine::start(config, now).unwrap();
        let machine = Host::new(now, host, driver, &self.options, unit.has_leases);
        self.network.insert(addr(host), machine);
    }
}
