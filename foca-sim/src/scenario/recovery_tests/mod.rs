//! The recovery invariant: once the cause of an overload has ended, so does the overload.

mod host;

use std::ops::Range;
use std::time::Duration;

use foca_core::Event;
use foca_runtime::NodeId;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::Network;
use crate::levels::DriverMachine;
use crate::scenario::agent_member::AgentRecipe;
use crate::scenario::{Id, Scenario, address};
use host::{Host, Uplink};

const SECOND: Duration = Duration::from_secs(1);

/// Views converge and traffic is back to idle within this time of the trigger.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(360);

/// The cluster has recovered once it has been calm for this long.
const CALM_TIME: Duration = Duration::from_secs(30);

const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// About twice what an idle agent sends, with headers.
const IDLE_BYTES_PER_SECOND_MAX: u64 = 500;

/// The slowest uplink of the invariant, with the deepest queue.
const SLOWEST: Uplink = Uplink {
    kbit_per_second: 64,
    queue_kib: 256,
    is_queue_in_host: false,
};

#[derive(Clone, Copy, Debug)]
enum Trigger {
    /// A third of the hosts have been without power for 30 s.
    ZoneReturns,
    ColdStart,
    /// Two halves have been apart for 30 s.
    PartitionHeals,
    /// Another program has filled every queue for 30 s.
    ForeignTrafficEnds,
}

const TRIGGERS: [Trigger; 4] = [
    Trigger::ZoneReturns,
    Trigger::ColdStart,
    Trigger::PartitionHeals,
    Trigger::ForeignTrafficEnds,
];

struct Cluster {
    network: Network<Host>,
    recipe: AgentRecipe,
    size: usize,
    seed: u64,
    /// The Down events since the trigger, which are all false after a cold start.
    downs: usize,
}

impl Cluster {
    /// Returns a cluster at the moment at which its trigger is over.
    fn after(trigger: Trigger, preset: &str, size: usize, uplink: Uplink, seed: u64) -> Self {
        let scenario = Scenario::from_toml(&format!("nodes = {size}\npreset = '{preset}'"));
        let mut cluster = Self {
            network: Network::new(seed),
            recipe: AgentRecipe::new(&scenario.expect("a scenario")).expect("valid settings"),
            size,
            seed,
            downs: 0,
        };
        for index in 0..size {
            cluster.network.insert(address(index), Host::new(uplink));
        }

        match trigger {
            Trigger::ColdStart => cluster.start(0..size, 0),
            Trigger::ZoneReturns => {
                let zone = size - size / 3..size;
                cluster.warm_up(uplink);
                cluster.change(zone.clone(), |host| host.agent = None);
                cluster.network.run_for(30 * SECOND);
                cluster.start(zone, 1);
            }
            Trigger::PartitionHeals => {
                let middle = address(size / 2);
                cluster.warm_up(uplink);
                cluster
                    .network
                    .partition(move |from, to| (*from < middle) != (*to < middle));
                cluster.network.run_for(30 * SECOND);
                cluster.network.heal();
            }
            Trigger::ForeignTrafficEnds => {
                cluster.warm_up(uplink);
                cluster.change(0..size, |host| host.has_foreign_traffic = true);
                cluster.network.run_for(30 * SECOND);
                cluster.change(0..size, |host| host.has_foreign_traffic = false);
            }
        }
        cluster
    }

    /// Starts all agents on fast uplinks, and slows those down once the cluster is idle.
    fn warm_up(&mut self, uplink: Uplink) {
        self.change(0..self.size, |host| host.uplink.kbit_per_second = 1_000_000);
        self.start(0..self.size, 0);
        self.network.run_for(10 * SECOND);
        assert!(self.is_converged());
        self.change(0..self.size, |host| host.uplink = uplink);
    }

    /// Starts agents, evenly spread at a rate of the whole cluster per second.
    fn start(&mut self, indices: Range<usize>, generation: u16) {
        for index in indices {
            let (addr, now) = (address(index), self.network.now());
            let seed = self.seed << 32 | u64::from(generation) << 16 | index as u64;
            let config = self.recipe.node_config(Id { addr, generation }, seed, now);
            let agent = DriverMachine::start(config.seeds(self.recipe.seeds()), now);
            let agent = agent.expect("a valid configuration");
            self.network.with(&addr, |host, _| host.agent = Some(agent));
            self.network.run_for(SECOND / self.size as u32);
        }
    }

    fn change(&mut self, indices: Range<usize>, change: impl Fn(&mut Host)) {
        for index in indices {
            self.network.with(&address(index), |host, _| change(host));
        }
    }

    fn hosts(&self) -> impl Iterator<Item = &Host> {
        (0..self.size).filter_map(|index| self.network.machine(&address(index)))
    }

    fn agents(&self) -> impl Iterator<Item = &DriverMachine> {
        self.hosts().filter_map(|host| host.agent.as_ref())
    }

    /// Returns whether every agent lists exactly the running ones, with their tags.
    fn is_converged(&self) -> bool {
        let running: Vec<_> = self
            .agents()
            .map(|agent| agent.handle().identity())
            .collect();
        self.agents().all(|agent| {
            let view = agent.handle().view();
            let is_listed = |id: &_| {
                view.get(&NodeId::socket_addr(id))
                    .is_some_and(|it| it.id == *id && it.tag("role") == "web")
            };
            view.len() == running.len() && running.iter().all(is_listed)
        })
    }

    /// Runs for [`CHECK_INTERVAL`], and returns whether the cluster was calm.
    fn step(&mut self) -> bool {
        self.change(0..self.size, |host| host.bytes_sent = 0);
        self.network.run_for(CHECK_INTERVAL);
        let events = self
            .agents()
            .flat_map(|agent| std::iter::from_fn(|| agent.handle().events().try_next()));
        let downs = events
            .filter(|event| matches!(event, Event::MemberDown(_)))
            .count();
        self.downs += downs;
        let bytes: u64 = self.hosts().map(|host| host.bytes_sent).sum();
        let rate = bytes / self.size as u64 / CHECK_INTERVAL.as_secs();
        downs == 0
            && rate <= IDLE_BYTES_PER_SECOND_MAX
            && self
                .hosts()
                .all(|host| host.delay(self.network.now()) < SECOND)
            && self.is_converged()
    }

    /// Returns the time until the cluster is calm, or `None` if that is beyond the limit.
    fn recovery_time(&mut self) -> Option<Duration> {
        let (mut elapsed, mut calm_since) = (Duration::ZERO, Duration::ZERO);
        while elapsed < calm_since + CALM_TIME {
            elapsed += CHECK_INTERVAL;
            if !self.step() {
                calm_since = elapsed;
            }
            if calm_since > RECOVERY_TIME_MAX {
                return None;
            }
        }
        Some(calm_since)
    }
}

fn assert_recovery(trigger: Trigger, size: usize, uplink: Uplink, seed: u64) {
    let case = format!("{trigger:?}, {size} members, {uplink:?}, seed {seed}");
    let time = Cluster::after(trigger, "lan", size, uplink, seed).recovery_time();
    println!("{case}: {time:?}");
    assert!(time.is_some(), "no recovery: {case}");
}

#[test]
fn largest_cluster_recovers_on_the_slowest_uplinks() {
    for seed in 0..4 {
        assert_recovery(Trigger::ZoneReturns, 60, SLOWEST, seed);
    }
    for trigger in &TRIGGERS[1..] {
        assert_recovery(*trigger, 60, SLOWEST, 0);
    }
}

/// `FOCA_SEEDS` draws more cases than the gate has time for.
#[test]
fn random_clusters_recover() {
    let seeds = std::env::var("FOCA_SEEDS").map_or(8, |n| n.parse().expect("a number"));
    for seed in 0..seeds {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut pick = |choices: &[u64]| choices[random.next_u32() as usize % choices.len()];
        let size = pick(&[10, 20, 40, 50, 60]) as usize;
        let uplink = Uplink {
            kbit_per_second: pick(&[64, 64, 96, 128, 256]),
            queue_kib: pick(&[4, 16, 64, 256]),
            is_queue_in_host: pick(&[0, 1]) == 1,
        };
        assert_recovery(TRIGGERS[seed as usize % TRIGGERS.len()], size, uplink, seed);
    }
}

/// Returns the lowest power of two, in kbit/s, at which five cold starts have no false Down.
fn uplink_for_a_cold_start(preset: &str, size: usize) -> u64 {
    let has_no_false_down = |kbit_per_second, seed| {
        let uplink = Uplink {
            kbit_per_second,
            ..SLOWEST
        };
        let mut cluster = Cluster::after(Trigger::ColdStart, preset, size, uplink, seed);
        let steps = RECOVERY_TIME_MAX.as_secs() / CHECK_INTERVAL.as_secs();
        (0..steps).any(|_| cluster.step() || cluster.downs > 0) && cluster.downs == 0
    };
    let mut rates = (4..16).map(|power| 1 << power);
    let rate = rates.find(|rate| (0..5).all(|seed| has_no_false_down(*rate, seed)));
    rate.expect("a sufficient rate")
}

#[test]
fn documented_uplink_suffices_for_a_cold_start() {
    for (preset, documented) in [("lan", 128), ("wan", 32)] {
        let rate = uplink_for_a_cold_start(preset, 20);
        assert!(rate <= documented, "{preset}: {rate} kbit/s");
    }
}

#[test]
#[ignore = "prints the figures of docs/PERFORMANCE.md"]
fn measure_uplinks() {
    for preset in ["lan", "wan"] {
        let rates = [20, 60, 200].map(|size| uplink_for_a_cold_start(preset, size).to_string());
        println!("| `{preset}` | {} |", rates.join(" | "));
    }
}
