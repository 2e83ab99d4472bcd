//! Rolling migration from the published wire format to the native format, with no loss of
//! membership.

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use foca_codec::PostcardCodec;
use foca_core::MigrationStep::{self, AcceptBoth, Complete, NativeRules, SendNative};
use foca_core::{Config, Instant, MAGIC, State};
use foca_sim_network::Machine as _;

use crate::support::cluster::{
    Cluster, Configs, MIXED, all_list_as, assert_no_errors, converged, describe, others,
    take_events,
};
use crate::support::identity::{Id, addr, id};
use crate::support::ours::ours;
use crate::support::peer::Implementation;
use crate::support::{migration_guide, millis, seconds};

const MEMBERS: u8 = 8;
const OURS: [Implementation; MEMBERS as usize] = [Implementation::Ours; MEMBERS as usize];

/// A cluster under migration, with the configuration of the current step.
struct Migration {
    network: Cluster,
    config: Config,
    /// Datagram counts since the last check, as `[foca2, native]`.
    sent: Rc<Cell<[u64; 2]>>,
}

/// The code in `docs/MIGRATING.md`.
fn config(step: MigrationStep) -> Config {
    Config::lan().migration_step(step)
}

impl Migration {
    fn new(implementations: &[Implementation], seed: u64) -> Self {
        let configs = Configs::steady();
        let mut network = configs.formed(implementations, seed);
        let sent = Rc::new(Cell::new([0; 2]));
        let count = Rc::clone(&sent);
        network.tap(move |_, _, _, datagram| {
            let [mut foca2, mut native] = count.get();
            if datagram.starts_with(&MAGIC) {
                native += 1;
            } else {
                foca2 += 1;
            }
            count.set([foca2, native]);
        });
        Self {
            network,
            config: configs.ours,
            sent,
        }
    }

    /// Returns and resets the datagram counts, as `[foca2, native]`.
    fn sent(&self) -> [u64; 2] {
        self.sent.take()
    }

    fn take(&mut self, step: MigrationStep) {
        self.config = self.config.migration_step(step);
    }

    /// Runs for `duration`, asserting every 100 ms that all nodes list each other as alive.
    fn run_checked(&mut self, duration: Duration) {
        let end = self.network.now() + duration;
        while self.network.now() < end {
            self.network.run_for(millis(100));
            let network = &self.network;
            assert!(converged(network), "{}", describe(network));
            for n in 0..MEMBERS {
                assert!(
                    all_list_as(network, addr(n), State::Alive),
                    "{n} at {}",
                    network.now()
                );
            }
        }
    }

    /// Applies a step to the running nodes, one at a time.
    fn roll(&mut self, step: MigrationStep, pause: Duration) {
        self.take(step);
        for n in 0..MEMBERS {
            let config = self.config.clone();
            self.network.with(&addr(n), |peer, now| {
                if peer.implementation() == Implementation::Ours {
                    peer.set_config(now, &config);
                }
            });
            self.run_checked(pause);
        }
    }

    /// Replaces each node of the given implementation with the next generation running `foca-core`,
    /// one at a time.
    fn restart(&mut self, implementation: Implementation, absence: Duration, seed: u64) {
        for n in 0..MEMBERS {
            let before = self.network.machine(&addr(n)).expect("a member");
            if before.implementation() == implementation {
                self.restart_one(n, absence, seed);
            }
        }
    }

    /// Restarts a node and waits until all peers list it again.
    fn restart_one(&mut self, n: u8, absence: Duration, seed: u64) {
        let before = self.network.remove(&addr(n)).expect("a member");
        assert_eq!(before.errors(), [""; 0], "{n}");
        self.run_checked_except(n, absence, |_| false);
        let next = before
            .identity()
            .next()
            .expect("generation does not overflow");
        let seed = seed * 1_000_000 + u64::from(n) * 1_000 + u64::from(next.generation);
        let peer = Box::new(ours(next, self.config.clone(), PostcardCodec, seed));
        self.network.insert(addr(n), peer);
        let neighbour = addr((n + 1) % MEMBERS);
        self.network
            .with(&addr(n), |peer, now| peer.announce(now, neighbour));
        self.run_checked_except(n, seconds(20), converged);
        assert!(converged(&self.network), "{}", describe(&self.network));
    }

    /// Runs until `done`, asserting every 100 ms that the nodes other than `n` list exactly each
    /// other as alive. Records of `n` are ignored.
    fn run_checked_except(&mut self, n: u8, at_most: Duration, done: fn(&Cluster) -> bool) {
        let end = self.network.now() + at_most;
        while self.network.now() < end && !done(&self.network) {
            self.network.run_for(millis(100));
            let network = &self.network;
            for (observer, peer) in network.machines().filter(|(at, _)| **at != addr(n)) {
                let mut expected: Vec<Id> = others(network, observer);
                expected.retain(|id| id.addr != addr(n));
                let mut active = peer.active();
                active.retain(|id| id.addr != addr(n));
                active.sort();
                assert_eq!(active, expected, "{observer} at {}", network.now());
                for id in active {
                    let state = peer.member(id.addr).map(|member| member.state);
                    assert_eq!(
                        state,
                        Some(State::Alive),
                        "{id:?} to {observer} at {}",
                        network.now()
                    );
                }
            }
        }
    }
}

/// Asserts that the migration is complete: only the native format is used, crashes are still
/// detected, and a graceful leave is distinguished from a crash.
fn assert_native(migration: &mut Migration) {
    migration.sent();
    migration.run_checked(seconds(30));
    let [foca2, native] = migration.sent();
    assert_eq!(foca2, 0);
    assert!(native > 0);
    let network = &mut migration.network;
    take_events(network);
    assert_no_errors(network);
    network.with(&addr(1), |peer, now| peer.leave(now));
    network.run_for(seconds(5));
    network.remove(&addr(1));
    network.remove(&addr(6));
    network.run_for(seconds(30));
    assert!(
        all_list_as(network, addr(1), State::Left),
        "{}",
        describe(network)
    );
    assert!(
        all_list_as(network, addr(6), State::Down),
        "{}",
        describe(network)
    );
    assert!(converged(network), "{}", describe(network));

    let late = announcement(id(MEMBERS), addr(0));
    network.inject(&addr(0), &late);
    let native_only = network.machine(&addr(0)).expect("a member");
    assert_eq!(native_only.errors(), ["WrongWire"]);
    assert_eq!(native_only.member(addr(MEMBERS)), None);
}

/// Returns the join request that a node of the published crate sends.
fn announcement(from: Id, to: SocketAddr) -> Vec<u8> {
    let mut peer = Configs::lan().peer(Implementation::Published, from, 1);
    peer.announce(Instant::ZERO, to);
    let mut out = [0; 100];
    let (_, len) = peer
        .poll_transmit(Instant::ZERO, &mut out)
        .expect("an `Announce`");
    out[..len].to_vec()
}

/// Rule: 4
#[test]
fn runtime_migration_keeps_all_members_listed() {
    for seed in 0..6 {
        // The pause between nodes ranges from 100 ms to 3 s.
        let pause = millis(100 + 580 * seed);
        let mut migration = Migration::new(&OURS, seed);
        migration.roll(AcceptBoth, pause);
        migration.run_checked(seconds(10));
        let [foca2, native] = migration.sent();
        assert!(foca2 > 0 && native == 0);

        migration.roll(SendNative, pause);
        let [foca2, native] = migration.sent();
        assert!(foca2 > 0 && native > 0, "both formats must be in use");
        migration.run_checked(seconds(10));
        assert_eq!(migration.sent()[0], 0);

        migration.roll(NativeRules, pause);
        migration.run_checked(seconds(10));
        migration.roll(Complete, pause);
        migration.run_checked(seconds(10));
        assert_eq!(take_events(&mut migration.network), [], "seed {seed}");
        assert_native(&mut migration);
    }
}

/// Rule: 4
#[test]
fn rolling_restart_keeps_running_members_listed() {
    for seed in 0..4 {
        let mut migration = Migration::new(&OURS, seed);
        // From an immediate restart to one that comes after the node was declared down.
        let absence = seconds([0, 1, 3, 15][seed as usize]);
        for step in [AcceptBoth, SendNative, NativeRules, Complete] {
            migration.take(step);
            migration.restart(Implementation::Ours, absence, seed);
        }
        for n in 0..MEMBERS {
            let identity = migration
                .network
                .machine(&addr(n))
                .map(|peer| peer.identity());
            assert_eq!(
                identity,
                Some(Id {
                    generation: 4,
                    ..id(n)
                }),
                "restarted four times, never renewed"
            );
        }
        assert_native(&mut migration);
    }
}

/// Rule: 4
#[test]
fn mixed_cluster_migrates() {
    for seed in 0..4 {
        let mut migration = Migration::new(&MIXED, seed);
        migration.roll(AcceptBoth, seconds(1));
        migration.run_checked(seconds(60));
        let [foca2, native] = migration.sent();
        assert!(
            foca2 > 0 && native == 0,
            "published nodes cannot decode the native format"
        );
        assert_eq!(take_events(&mut migration.network), []);
        assert_no_errors(&migration.network);

        migration.restart(Implementation::Published, seconds(1), seed);
        assert_eq!(
            migration.sent()[1],
            0,
            "native format sent before the last restart"
        );
        assert_no_errors(&migration.network);
        take_events(&mut migration.network);
        for step in [SendNative, NativeRules, Complete] {
            migration.roll(step, seconds(1));
        }
        assert_eq!(take_events(&mut migration.network), []);
        assert_native(&mut migration);
    }
}

/// Follows the guide from a cluster of the published crate alone.
#[test]
fn guide_migrates_a_published_cluster() {
    let page = migration_guide();
    let blocks: Vec<_> = page
        .split("```")
        .filter_map(|b| b.strip_prefix("rust\n"))
        .collect();
    let [identity, filter, configuration] = blocks.try_into().expect("three examples");
    assert!(include_str!("reused_address.rs").contains(filter));
    assert!(include_str!("generations.rs").contains(identity));
    assert!(include_str!("migration.rs").contains(configuration));
    let steps = [AcceptBoth, SendNative, NativeRules, Complete];
    for (step, number) in steps.iter().zip(1..) {
        assert!(
            page.contains(&format!("| {number} | `{step:?}` |")),
            "{step:?}"
        );
    }

    let mut migration = Migration::new(&[Implementation::Published; MEMBERS as usize], 0);
    migration.config = config(AcceptBoth);
    migration.restart(Implementation::Published, seconds(1), 0);
    for step in &steps[1..] {
        migration.config = config(*step);
        // Long enough to declare a member down if a step made it unreachable.
        migration.roll(*step, seconds(15));
    }
    assert!(migration.config.reconciliation.is_some());
    assert_native(&mut migration);
}
