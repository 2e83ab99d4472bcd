// SPDX-License-Identifier: CC0-1.0
//! The map's invariants under random faults. `FOCA_SEEDS` sets the number of runs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use foca_sim::Link;
use futures_util::FutureExt;

use crate::cluster::{Cluster, addr, link, secs};
use crate::host::Host;

const STEP: Duration = Duration::from_millis(500);
const FAULTS_LAST: u32 = 200;

/// The time of a write and its value, which is unique. `None` is a removal.
type Write = (u64, Option<Vec<u8>>);

#[derive(Clone, Copy, PartialEq)]
enum Variant {
    SteadyClocks,
    SteppingClocks,
    NoComparisons,
    /// Long round trips, and 500 writes a second from the last faults until all is repaired.
    SteadyWrites,
}

/// Returns a replica's writes, including its removals.
fn writes(host: &Host) -> BTreeMap<String, Write> {
    let (_version, records): (u8, Vec<(u64, String, _)>) =
        postcard::from_bytes(&host.map.snapshot()).expect("a snapshot");
    let entry = |(time, key, value)| (key, (time, value));
    records.into_iter().map(entry).collect()
}

/// What one process has held.
#[derive(Default)]
struct History {
    latest: BTreeMap<String, Write>,
    /// Writes that a later one with the same time has replaced.
    replaced: BTreeSet<(String, Write)>,
    /// The greatest horizon that its clock has had.
    horizon: u64,
}

struct Run {
    cluster: Cluster,
    variant: Variant,
    keys: u32,
    skews: Vec<i64>,
    snapshots: Vec<Option<Vec<u8>>>,
    histories: BTreeMap<usize, History>,
    paused: BTreeSet<usize>,
    /// How often a process went back to an earlier write because its clock had stepped.
    went_back: u32,
}

impl Run {
    fn new(seed: u64, variant: Variant) -> Self {
        let mut cluster = Cluster::new(seed, Link::default());
        let rng = &mut cluster.rng;
        let round_trips = if variant == Variant::SteadyWrites {
            [300, 400, 500, 600]
        } else {
            [0, 0, 20, 100]
        };
        let network = Link {
            duplicate_per_million: 20_000,
            reordered_per_million: 20_000,
            reordered_by: Duration::from_millis(300),
            ..link([0, 1, 5, 15][rng.usize(..4)], round_trips[rng.usize(..4)])
        };
        cluster.net.set_link(network);

        cluster.settings.retention = secs([20, 90, 86_400][rng.usize(..3)]);
        if variant == Variant::NoComparisons {
            cluster.settings.period = secs(86_400);
        } else if variant == Variant::SteadyWrites {
            // Expiry would hide a write that was never repaired.
            cluster.settings.retention = secs(86_400);
        }

        let (members, skew) = (rng.usize(3..=9), [0, 1_000, 30_000][rng.usize(..3)]);
        let mut run = Self {
            keys: [5, 50, 500][rng.usize(..3)],
            skews: (0..members).map(|_| rng.i64(-skew..=skew)).collect(),
            snapshots: vec![None; members],
            histories: BTreeMap::new(),
            paused: BTreeSet::new(),
            went_back: 0,
            cluster,
            variant,
        };
        (0..members).for_each(|host| run.start(host));
        run
    }

    fn start(&mut self, host: usize) {
        self.cluster.start(host);
        self.histories.insert(host, History::default());
        let has_snapshot = self.cluster.rng.bool();
        let snapshot = self.snapshots[host].as_ref().filter(|_| has_snapshot);
        self.cluster.at(host, |process| {
            process.clock.step(self.skews[host]);
            if let Some(snapshot) = snapshot {
                process.map.restore(snapshot).expect("an intact snapshot");
            }
        });
    }

    fn inject_fault(&mut self) {
        let (net, rng) = (&mut self.cluster.net, &mut self.cluster.rng);
        let members = self.skews.len();
        let (host, other) = (rng.usize(..members), rng.usize(..members));
        let is_running = self.histories.contains_key(&host);

        match rng.u8(..100) {
            0..2 => {
                let side: BTreeSet<_> = (0..members).filter(|_| rng.bool()).map(addr).collect();
                let is_inside = move |member: &SocketAddr| side.contains(member);
                net.partition(move |from, to| is_inside(from) != is_inside(to));
            }
            2..4 => net.cut(&[addr(host)], &[addr(other)]),
            4 => net.heal(),
            5..8 if is_running => {
                if rng.bool() {
                    net.kill(&addr(host));
                } else {
                    net.remove(&addr(host));
                }
                self.histories.remove(&host);
                self.paused.remove(&host);
            }
            8..11 if is_running => {
                net.pause(&addr(host));
                self.paused.insert(host);
            }
            11..16 if is_running => {
                self.snapshots[host] = Some(self.cluster.at(host, |it| it.map.snapshot()));
            }
            16..24 if is_running && self.variant == Variant::SteppingClocks => {
                let millis = if rng.bool() { 30_000 } else { -30_000 };
                self.cluster.at(host, |process| process.clock.step(millis));
            }
            70.. => self.revive(host),
            _ => {}
        }
    }

    fn revive(&mut self, host: usize) {
        if self.paused.remove(&host) {
            self.cluster.net.resume(&addr(host));
        } else if !self.histories.contains_key(&host) {
            self.start(host);
        }
    }

    fn write(&mut self) -> Result<(), String> {
        let rng = &mut self.cluster.rng;
        let host = rng.usize(..self.skews.len());
        if !self.histories.contains_key(&host) || self.paused.contains(&host) {
            return Ok(());
        }

        for _ in 0..[1, 1, 1, 1, 1, 2, 5, 60][rng.usize(..8)] {
            let rng = &mut self.cluster.rng;
            let key = rng.u32(..self.keys).to_string();
            let words = if rng.u8(..) == 0 {
                2_000
            } else {
                rng.usize(1..10)
            };
            let value = (rng.u8(..4) > 0).then(|| rng.u64(..).to_le_bytes().repeat(words));

            let read = self.cluster.at(host, |process| {
                let written = match value.clone() {
                    Some(value) => process.map.insert(&key, value),
                    None => process.map.remove(&key),
                };
                written.map(|()| process.map.get(&key))
            });
            if read != Ok(value) {
                return Err(format!("member {host} did not read its write of {key}"));
            }
        }
        Ok(())
    }

    /// Checks that each process keeps each write until it expires or a later one replaces it.
    fn check_histories(&mut self) -> Result<(), String> {
        let retention = self.cluster.settings.retention.as_millis() as u64;
        for (&host, history) in &mut self.histories {
            let (mut held, now) = self.cluster.at(host, |it| (writes(it), it.clock.millis()));
            let horizon = now - retention;
            history.horizon = history.horizon.max(horizon);

            for (key, before) in &mut history.latest {
                match held.remove(key) {
                    Some(write) if write == *before => {}
                    Some(write) if write.0 > before.0 => *before = write,
                    Some(write) if write.0 == before.0 => {
                        let replaced = std::mem::replace(before, write.clone());
                        history.replaced.insert((key.clone(), replaced));
                        let is_old = history.replaced.contains(&(key.clone(), write));
                        if is_old && before.0 >= history.horizon {
                            return Err(format!("member {host} alternates on {key}"));
                        }
                    }
                    None if before.0 < history.horizon => {}
                    // The only way back: the write expired, and then the clock stepped back.
                    Some(write) if before.0 < history.horizon && horizon < history.horizon => {
                        self.went_back += 1;
                        *before = write;
                    }
                    Some(_) => return Err(format!("member {host} went back on {key}")),
                    None => return Err(format!("member {host} lost {key}")),
                }
            }
            history.latest.append(&mut held);
        }
        Ok(())
    }

    /// Returns whether all replicas are equal and have at least these writes. Because clocks
    /// differ, this ignores writes that have expired for any member.
    fn has_converged(&self, survivors: &BTreeMap<String, u64>) -> bool {
        let hosts = || self.cluster.net.machines().map(|(_, host)| host);
        let now = hosts().map(|host| host.clock.millis()).max();
        let horizon = now.unwrap_or(0) - self.cluster.settings.retention.as_millis() as u64;
        let mut replicas: Vec<_> = hosts().map(writes).collect();
        for replica in &mut replicas {
            replica.retain(|_, (time, _)| *time >= horizon);
        }
        let is_held = |key, time| replicas[0].get(key).is_some_and(|write| write.0 >= time);
        replicas.iter().all(|replica| *replica == replicas[0])
            && (survivors.iter()).all(|(key, time)| *time < horizon || is_held(key, *time))
    }

    /// Takes a step under steady writes, and checks the histories.
    fn step_under_load(&mut self) -> Result<(), String> {
        let running = self.histories.keys().copied();
        let hosts: Vec<_> = running.filter(|it| !self.paused.contains(it)).collect();
        self.cluster.write_steadily(&hosts, 500);
        self.check_histories()
    }

    /// Writes until all members are synced, and agree on the keys that are no longer written.
    fn repair_under_load(&mut self) -> Result<(), String> {
        for step in 1..=240 {
            self.step_under_load()?;
            let hosts = || self.cluster.net.machines().map(|(_, host)| host);
            let values = |host: &Host| -> Vec<_> {
                let keys = 0..self.keys;
                keys.map(|key| host.map.get(&key.to_string())).collect()
            };
            if hosts().all(|host| host.map.synced().now_or_never() == Some(Ok(())))
                && hosts().map(values).collect::<BTreeSet<_>>().len() == 1
            {
                println!("repaired after {:?}", STEP * step);
                return Ok(());
            }
        }
        Err("no repair within two minutes of steady writes".into())
    }

    /// Ends all faults except the loss, and waits for convergence.
    fn heal(&mut self) -> Result<(), String> {
        self.cluster.net.heal();
        (0..self.skews.len()).for_each(|host| self.revive(host));
        if self.variant == Variant::SteadyWrites {
            self.repair_under_load()?;
        }

        let mut survivors = BTreeMap::new();
        for (_, host) in self.cluster.net.machines() {
            for (key, (time, _)) in writes(host) {
                let latest = survivors.entry(key).or_insert(time);
                *latest = time.max(*latest);
            }
        }

        for _ in 0..240 {
            self.cluster.net.run_for(STEP);
            self.check_histories()?;
            if self.has_converged(&survivors) {
                return Ok(());
            }
        }
        Err("no convergence within two minutes".into())
    }
}

/// Returns how often a process went back to an earlier write after a step of its clock.
fn run(seed: u64, variant: Variant) -> Result<u32, String> {
    let mut run = Run::new(seed, variant);
    for step in 0..FAULTS_LAST {
        run.inject_fault();
        run.write()?;
        if variant == Variant::SteadyWrites && step >= FAULTS_LAST - 20 {
            run.step_under_load()?;
        } else {
            run.cluster.net.run_for(STEP);
            run.check_histories()?;
        }
    }
    run.heal()?;
    Ok(run.went_back)
}

fn seeds() -> impl Iterator<Item = u64> {
    let count = std::env::var("FOCA_SEEDS");
    0..count.map_or(3, |count| count.parse().expect("a number of seeds"))
}

#[test]
fn replicas_converge_and_never_go_back() {
    for seed in seeds() {
        assert_eq!(run(seed, Variant::SteadyClocks), Ok(0), "seed {seed}");
    }
}

#[test]
fn distant_replicas_are_repaired_under_steady_writes() {
    // These runs take longer than the others.
    for seed in seeds().step_by(2) {
        assert_eq!(run(seed, Variant::SteadyWrites), Ok(0), "seed {seed}");
    }
}

#[test]
fn stepping_clocks_go_back_only_from_expired_writes() {
    for seed in seeds() {
        let outcome = run(seed, Variant::SteppingClocks);
        assert!(outcome.is_ok(), "seed {seed}: {outcome:?}");
        println!("seed {seed}: went back {outcome:?} times");
    }
}

#[test]
fn replicas_diverge_without_periodic_comparisons() {
    // In most runs, a returning peer causes the comparison that repairs the rest.
    let violation = (4..100).find_map(|seed| run(seed, Variant::NoComparisons).err());
    assert_eq!(
        violation.as_deref(),
        Some("no convergence within two minutes")
    );
}
