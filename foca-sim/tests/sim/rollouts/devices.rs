//! Starts and restarts of five agents among devices, which have only the core.

use std::time::Duration;

use foca_runtime::{NodeConfig, NodeId, PostcardCodec, View};
use foca_sim::Network;
use foca_sim::levels::DriverMachine;

use super::cluster::{SECOND, addr};

/// Hosts below this one are agents. The last of them is the newcomer.
const AGENTS: u16 = 5;

struct Fleet {
    network: Network<DriverMachine>,
    random_seed: u64,
}

impl Fleet {
    fn start(&mut self, host: u16, seed: u16) -> NodeId {
        let now = self.network.now();
        let id = NodeId::new(addr(host), now.as_micros() + 1);
        let mut config = NodeConfig::new(id, PostcardCodec)
            .random_seed(self.random_seed << 16 | u64::from(host))
            .events_max(1)
            .receive_meta(host < AGENTS)
            .seeds([addr(seed)]);
        if host < AGENTS {
            config = config.tags([("role", "server")]);
        }
        let driver = DriverMachine::start(config, now).expect("a valid configuration");
        self.network.remove(&addr(host));
        self.network.insert(addr(host), driver);
        id
    }

    fn driver(&self, host: u16) -> &DriverMachine {
        self.network.machine(&addr(host)).expect("a running host")
    }

    fn view(&self, host: u16) -> View {
        self.driver(host).handle().view()
    }

    fn has_all_tags(&self, host: u16) -> bool {
        let view = self.view(host);
        let tagged = view.iter().filter(|member| !member.tags().is_empty());
        tagged.count() == usize::from(AGENTS)
    }

    /// Returns whether every agent reports this member, with its tags if it has any.
    fn is_reported(&self, id: NodeId) -> bool {
        (0..AGENTS).all(|host| {
            let view = self.view(host);
            view.iter()
                .any(|member| member.id == id && !member.is_pending())
        })
    }

    fn time_until(&mut self, is_done: impl Fn(&Self) -> bool) -> Duration {
        let start = self.network.now();
        while !is_done(self) {
            self.network.run_for(SECOND / 20);
            assert!(self.network.now() <= start + 10 * SECOND);
        }
        self.network.now().duration_since(start)
    }
}

/// Returns the times of a join, a restart of the seed and a reboot.
fn measure(devices: u16, random_seed: u64) -> [Duration; 3] {
    let network = Network::new(random_seed);
    let mut fleet = Fleet {
        network,
        random_seed,
    };
    let newcomer = AGENTS - 1;
    for host in (0..AGENTS + devices).filter(|host| *host != newcomer) {
        fleet.start(host, 0);
    }
    fleet.network.run_for(30 * SECOND);

    fleet.start(newcomer, AGENTS);
    let join = fleet.time_until(|fleet| fleet.driver(newcomer).handle().readiness().is_ready());
    assert!(fleet.has_all_tags(newcomer));
    fleet.network.run_for(10 * SECOND);

    let seed = fleet.start(0, 0);
    let restart = fleet.time_until(|fleet| fleet.has_all_tags(0) && fleet.is_reported(seed));
    fleet.network.run_for(10 * SECOND);

    let device = fleet.start(AGENTS, 0);
    let reboot = fleet.time_until(|fleet| fleet.is_reported(device));
    [join, restart, reboot]
}

#[test]
fn restarted_seed_is_known_within_three_seconds_and_a_reboot_within_five() {
    for random_seed in 0..5 {
        let [_, restart, reboot] = measure(50, random_seed);
        assert!(restart <= 3 * SECOND, "seed {random_seed}: {restart:?}");
        assert!(reboot <= 5 * SECOND, "seed {random_seed}: {reboot:?}");
    }
}

#[test]
#[ignore = "prints the figures of docs/PERFORMANCE.md"]
fn measure_times() {
    let columns = [(50, 21), (1_000, 3)].map(|(devices, runs)| {
        (0..runs)
            .map(|seed| measure(devices, seed))
            .collect::<Vec<_>>()
    });
    for (index, name) in ["join", "restart", "reboot"].into_iter().enumerate() {
        print!("| {name} |");
        for runs in &columns {
            let mut times: Vec<_> = runs.iter().map(|times| times[index]).collect();
            times.sort();
            let (median, worst) = (times[times.len() / 2], times[times.len() - 1]);
            print!(" {} ({}) |", median.as_secs_f32(), worst.as_secs_f32());
        }
        println!();
    }
}
