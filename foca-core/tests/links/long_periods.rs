//! Probe periods of up to an hour, on links whose delay is in proportion.

use crate::support;

use std::time::Duration;

use foca_core::{Config, Event, State};
use foca_sim_network::cluster::views_complete;
use foca_sim_network::{Link, Network};
use support::{
    Cluster, addr, announce, events, id, id_gen, node, salted, seconds, seed_count, state,
};

fn config(period: Duration) -> Config {
    Config::wan().with_probe_period(period).expect("valid")
}

/// A cluster whose time is measured in probe periods. Member 0 is the seed.
struct Run {
    network: Cluster,
    members: u16,
    period: Duration,
    seed: u64,
}

impl Run {
    /// Creates members on a link with a round trip of up to a third of the period.
    fn new(members: u16, period: Duration, seed: u64) -> Self {
        let mut network = Network::new(salted(seed)).with_link(Link {
            latency: period / 8..=period / 6,
            ..Link::default()
        });
        for n in 0..members {
            let node = node(id(n), config(period), seed * 1_000 + u64::from(n));
            network.insert(addr(n), node);
        }
        Self {
            network,
            members,
            period,
            seed,
        }
    }

    /// Announces from each running member that does not list the seed as active.
    fn announce(&mut self) {
        for n in 1..self.members {
            let has_seed = state(&self.network, n, 0).is_some_and(State::is_active);
            if !has_seed && self.network.machine(&addr(n)).is_some() {
                announce(&mut self.network, n, 0);
            }
        }
    }

    /// Runs for `periods`. Asserts that `is_done` then holds, and that the average member has sent
    /// at most `rate_max` datagrams per period.
    fn expect(&mut self, phase: &str, periods: u32, rate_max: f64, is_done: fn(&Cluster) -> bool) {
        let before = self.network.stats().datagrams_sent;
        for _ in 0..periods {
            self.announce();
            self.network.run_for(self.period);
        }

        let sent = self.network.stats().datagrams_sent - before;
        let rate = sent as f64 / f64::from(periods) / self.network.machines().len() as f64;
        let case = format!("{phase}, period {:?}, seed {}", self.period, self.seed);
        assert!(is_done(&self.network), "{case}: wrong views");
        assert!(rate <= rate_max, "{case}: {rate:.1} datagrams per period");
    }
}

fn is_split(network: &Cluster) -> bool {
    network.machines().all(|(own, node)| {
        let is_near = |peer| (peer < addr(5)) == (*own < addr(5));
        node.members().len() == 4 && node.members().all(|peer| is_near(peer.id.addr))
    })
}

fn is_last_alone(network: &Cluster) -> bool {
    let peers = |own| if own == addr(9) { 0 } else { 8 };
    let mut nodes = network.machines();
    nodes.all(|(own, node)| node.members().len() == peers(*own))
}

fn live_through_faults(period: Duration, seed: u64) {
    let mut run = Run::new(10, period, seed);
    run.expect("start", 8, 12.0, views_complete);
    run.expect("idle", 10, 3.0, views_complete);

    run.network.remove(&addr(9));
    run.expect("crash", 12, 8.0, views_complete);
    run.expect("one is down", 5, 4.0, views_complete);

    let restarted = node(id_gen(9, 1), config(period), seed * 1_000 + 10);
    run.network.insert(addr(9), restarted);
    run.expect("return", 6, 7.0, views_complete);
    for n in 0..10 {
        let mut downs = events(&mut run.network, n);
        downs.retain(|event| matches!(event, Event::MemberDown(down) if *down != id(9)));
        assert_eq!(downs, [], "period {period:?}, seed {seed}");
    }

    run.network
        .partition(|from, to| (*from < addr(5)) != (*to < addr(5)));
    run.expect("partition", 30, 16.0, is_split);
    run.network.heal();
    run.expect("merge", 10, 10.0, views_complete);

    // An isolated member distrusts its own probes, so it takes long to give up its peers.
    run.network
        .partition(|from, to| (*from == addr(9)) != (*to == addr(9)));
    run.expect("isolation", 130, 4.5, is_last_alone);
    let sent = |run: &Run| run.network.node_stats(&addr(9)).expect("running");
    let before = sent(&run).datagrams_sent;
    run.expect("alone", 10, 4.5, is_last_alone);
    let attempts = sent(&run).datagrams_sent - before;
    assert!(attempts <= 100, "period {period:?}: {attempts} attempts");

    run.network.heal();
    run.expect("rejoin", 10, 6.0, views_complete);
    run.expect("idle again", 10, 3.0, views_complete);
}

/// Rule: ADDR-3
#[test]
fn slower_cluster_behaves_the_same() {
    for period in [1, 10, 60, 61, 300, 900, 3_600].map(seconds) {
        for seed in 0..seed_count(1) {
            live_through_faults(period, seed.into());
        }
    }
}

/// A new period can invalidate the tokens in transit, which costs one attempt.
/// Rule: ADDR-3, TIME-3
#[test]
fn join_completes_although_the_period_changes() {
    for (before, after) in [(5, 900), (900, 1_380), (3_600, 900)] {
        // The handshake has four datagrams, each of which takes up to a sixth of a period.
        for sixths in 0..4 {
            let set_period = |run: &mut Run, period| {
                for n in 0..2 {
                    let config = config(seconds(period));
                    let set = |node: &mut support::Node, now| node.set_config(now, config);
                    assert_eq!(run.network.with(&addr(n), set), Some(Ok(())));
                }
            };
            let mut run = Run::new(2, seconds(after), sixths.into());
            set_period(&mut run, before);
            // The first epoch has the same number with any period.
            run.network.run_for(seconds(10_000));

            run.announce();
            run.network.run_for(run.period * sixths / 6);
            set_period(&mut run, after);
            run.network.run_for(run.period - run.period * sixths / 6);
            run.expect("second attempt", 1, f64::INFINITY, views_complete);
        }
    }
}

/// The README's limit: `forget_after` does not follow the period.
#[test]
fn partition_heals_without_seeds_only_until_members_are_forgotten() {
    let hour = seconds(3_600);
    for (hours, heals) in [(24, false), (240, true)] {
        let config = config(hour).with(|settings| settings.forget_after = Some(hour * hours));
        let mut network = support::start_cluster(10, &config.expect("valid"), 1, id);
        network.run_for(hour * 15);
        assert!(views_complete(&network));

        network.partition(|from, to| (*from < addr(5)) != (*to < addr(5)));
        network.run_for(hour * 120);
        network.heal();
        network.run_for(hour * 20);
        assert_eq!(views_complete(&network), heals, "{hours} h");
    }
}
