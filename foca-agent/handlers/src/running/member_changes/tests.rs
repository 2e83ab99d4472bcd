//! The lists that scripts keep, in a cluster in virtual time.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use foca_runtime_tokio::crypto::Plaintext;
use foca_runtime_tokio::{NodeConfig, NodeId, PostcardCodec, Updates};
use foca_sim_network::Network;
use foca_sim_network::levels::DriverMachine;
use foca_sim_network::random::Dice;

use super::*;
use crate::spec::{MEMBER_EVENTS, parse_handler};

const SETTLE_TIME: Duration = Duration::from_secs(40);

type Entry = (String, IpAddr);

fn addr(host: u8) -> SocketAddr {
    ([10, 0, 0, host], 7_946).into()
}

/// A cluster whose host 1, `lb`, has a handler for the role `web`.
struct Cluster {
    network: Network<DriverMachine>,
    updates: Updates,
    tracker: MemberTracker,
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let mut network = Network::new(seed);
        let lb = DriverMachine::start(config(1, 10, "lb", "web"), network.now()).unwrap();
        let updates = lb.handle().watch();
        network.insert(addr(1), lb);
        Self {
            network,
            updates,
            tracker: MemberTracker::default(),
        }
    }

    fn start(&mut self, host: u8, generation: u64, name: &str, role: &str) {
        let config = config(host, generation, name, role);
        let machine = DriverMachine::start(config, self.network.now()).unwrap();
        self.network.insert(addr(host), machine);
    }

    fn leave(&mut self, host: u8) {
        self.network.with(&addr(host), |machine, now| {
            machine.command(now, |handle| handle.leave())
        });
        self.network.run_for(Duration::from_millis(100));
        self.network.kill(&addr(host));
    }

    /// Keeps the handler busy for `time`, and returns the joins and departures that it gets next.
    fn batch_after(&mut self, time: Duration) -> Vec<(&'static str, Entry)> {
        self.network.run_for(time);
        let Some(update) = self.updates.try_next() else {
            return Vec::new();
        };
        let handler = parse_handler(r#"{"where":"role=web","run":"true"}"#).unwrap();
        let mut events = Vec::new();
        for change in self.tracker.apply(&update.roster_changes(|_| true)) {
            for (event, member) in change.events(&handler) {
                events.push((event, (key(member), member.id.socket_addr().ip())));
            }
        }
        events.retain(|(event, _)| [JOIN, LEAVE, FAILED].contains(event));
        events.sort_by_key(|(event, _)| MEMBER_EVENTS.iter().position(|it| it == event));
        events
    }
}

fn config(host: u8, generation: u64, name: &str, role: &str) -> NodeConfig {
    NodeConfig::new(NodeId::new(addr(host), generation), PostcardCodec)
        .plaintext(Plaintext::Send)
        .random_seed(generation)
        .retain_departed(Duration::from_secs(3_600))
        .seeds([addr(1)])
        .name(name)
        .tags([("role", role)])
}

fn entry(name: &str, host: u8) -> Entry {
    (name.to_owned(), addr(host).ip())
}

#[test]
fn old_address_leaves_before_the_new_one_joins() {
    let second = Duration::from_secs(1);
    let mut cluster = Cluster::new(0);
    cluster.start(2, 20, "web", "web");
    cluster.batch_after(SETTLE_TIME);

    cluster.network.remove(&addr(2));
    cluster.start(3, 30, "web", "web");
    let moved = [(LEAVE, entry("web", 2)), (JOIN, entry("web", 3))];
    assert_eq!(cluster.batch_after(second), moved);
    assert_eq!(cluster.batch_after(SETTLE_TIME), []);

    // A restart at the same address is no departure, but a crash is.
    cluster.network.remove(&addr(3));
    cluster.start(3, 40, "web", "web");
    assert_eq!(cluster.batch_after(SETTLE_TIME), []);
    cluster.network.remove(&addr(3));
    let failed = [(FAILED, entry("web", 3))];
    assert_eq!(cluster.batch_after(SETTLE_TIME), failed);
}

#[test]
fn peer_cannot_take_the_name_of_this_agent() {
    let mut cluster = Cluster::new(0);
    assert_eq!(cluster.batch_after(SETTLE_TIME), [(JOIN, entry("lb", 1))]);
    cluster.start(2, 20, "lb", "web");
    assert_eq!(cluster.batch_after(SETTLE_TIME), []);
}

/// Applies a batch to a list. Only an entry that is listed may depart, and a join must not repeat a
/// listed name or address, so that it does not matter by which of them a script removes entries.
fn replay(list: &mut Vec<Entry>, batch: Vec<(&str, Entry)>, seed: u64) {
    for (event, entry) in batch {
        if event == JOIN {
            let is_new = list.iter().all(|it| it.0 != entry.0 && it.1 != entry.1);
            assert!(is_new, "seed {seed}: {entry:?} joins {list:?}");
            list.push(entry);
        } else {
            assert!(list.contains(&entry), "seed {seed}: {entry:?}, {list:?}");
            list.retain(|it| *it != entry);
        }
    }
}

#[test]
fn list_ends_right_under_random_restarts_moves_and_busy_handlers() {
    const NAMES: [&str; 4] = ["a", "b", "c", "d"];
    let seeds = std::env::var("FOCA_SEEDS").map_or(20, |count| count.parse().unwrap());
    for seed in 0..seeds {
        let mut dice = Dice::new(seed);
        let mut cluster = Cluster::new(seed);
        let mut running: [Option<(u8, &str)>; 4] = [None; 4];
        let mut generations = [0; 8];
        let mut list = Vec::new();
        for step in 0..40 {
            let index = dice.below(4) as usize;
            if let Some((host, _)) = running[index].take() {
                match dice.below(3) {
                    0 => cluster.leave(host),
                    1 => _ = cluster.network.kill(&addr(host)),
                    _ => _ = cluster.network.remove(&addr(host)),
                }
            }

            // There are few addresses, so names return to their own, and take those of others.
            let host = 2 + dice.below(6) as u8;
            if running.iter().flatten().all(|(used, _)| *used != host) {
                // The clocks of the hosts differ.
                let generation = &mut generations[usize::from(host)];
                *generation = (*generation + 1).max(step + dice.below(10));
                let role = ["web", "web", "web", "db"][dice.below(4) as usize];
                cluster.start(host, *generation, NAMES[index], role);
                running[index] = Some((host, role));
            }

            let pause = Duration::from_millis([20, 300, 2_000, 8_000][dice.below(4) as usize]);
            if dice.below(3) == 0 {
                cluster.network.run_for(pause);
            } else {
                replay(&mut list, cluster.batch_after(pause), seed);
            }
        }
        replay(&mut list, cluster.batch_after(SETTLE_TIME), seed);

        let mut expected = vec![entry("lb", 1)];
        for (name, process) in NAMES.into_iter().zip(running) {
            if let Some((host, "web")) = process {
                expected.push(entry(name, host));
            }
        }
        list.sort();
        expected.sort();
        assert_eq!(list, expected, "seed {seed}");
    }
}
