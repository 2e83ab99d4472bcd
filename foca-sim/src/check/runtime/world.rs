//! The deployment that a seed simulates: its elections, regions and large values.
//!
//! * There are one to three elections with different quorums, and members that observe them, join
//!   just before their candidacy, or join none.
//! * A member publishes a tag of up to 60 kB in the same change that makes it a candidate.
//! * There are up to three regions. Three runs of four have a pause tolerance of 3 or 10 s.
//! * One seed in six adds 50 devices, except in the checks of liveness. Two of them are the seeds,
//!   and the others reboot at random.
//! * One seed in four, never one with devices, starts with a history: 1,100 events, a Lamport clock
//!   beyond 2^20, and members that departed before and after `forget_after` ago. Its first drill
//!   restarts two seeds, which send events before the others find them.

use std::collections::BTreeSet;

use foca_sim_network::random::Dice;

use crate::check::{Feature, Plan};

/// The size of the largest tag that comes with a candidacy.
const BULK_MAX: usize = 60_000;

/// Enough devices that a member is unlikely to meet another one with metadata by chance.
const DEVICES: u16 = 50;

/// The host of the first device. Plans and drills use lower ones.
pub(super) const FIRST_DEVICE: u16 = 500;

/// The number of devices that are seeds. Those never reboot.
pub(super) const DEVICE_SEEDS: u16 = 2;

/// The election that the drills are about. It has at least three hosts, and all spare ones.
pub(super) const MAIN: usize = 0;

#[derive(Debug)]
pub(super) struct Electorate {
    /// The hosts that are candidates unless they are drained.
    pub(super) hosts: Vec<u16>,
    pub(super) quorum: usize,
}

impl Electorate {
    pub(super) const fn has_majority_quorum(&self) -> bool {
        self.quorum > 1 && self.quorum * 2 > self.hosts.len()
    }

    /// Returns how many of `hosts` are in this election.
    pub(super) fn count(&self, hosts: &[u16]) -> usize {
        self.hosts.iter().filter(|own| hosts.contains(own)).count()
    }
}

#[derive(Debug)]
pub(super) struct World {
    nodes: u16,
    pub(super) elections: Vec<Electorate>,
    /// Whether all hosts also observe the elections in which they are no candidates.
    is_observed: bool,
    pub(super) regions: u16,
    /// The size of a tag that a member gains when it becomes a candidate.
    pub(super) bulk: usize,
    /// Whether the cluster has a history when the faults start.
    pub(super) is_old: bool,
    /// The number of further members that have only the core. If there are any, they are the seeds.
    pub(super) devices: u16,
}

impl World {
    pub(super) fn draw(plan: &Plan, may_overlap: bool) -> Self {
        let rng = &mut Dice::new(plan.seed).aside(u64::MAX - 16);
        let is_observed = rng.below(4) == 0;
        let count = draw(rng, &[1, 1, 2, 2, 3]);
        let are_disjoint = rng.below(4) > 0 || !may_overlap;

        let mut free = shuffled(rng, 0..plan.nodes);
        let mut elections = Vec::new();
        while elections.len() < count && !free.is_empty() {
            let is_main = elections.len() == MAIN;
            let least = if is_main { 3 } else { free.len().min(2) };
            let size = if rng.below(2) == 0 && (count == 1 || !are_disjoint) {
                free.len()
            } else {
                least + rng.below((free.len() - least) as u64 + 1) as usize
            };
            let mut hosts = free[..size].to_vec();
            hosts.sort_unstable();
            free = shuffled(rng, free.split_off(if are_disjoint { size } else { 0 }));
            let majority = size / 2 + 1;
            let other = if is_main { majority } else { size };
            let quorum = draw(rng, &[1, majority, majority, other]);
            elections.push(Electorate { hosts, quorum });
        }

        let regions = draw(rng, &[2, 3]);
        let bulk = draw(rng, &[0, 0, BULK_MAX / 6, BULK_MAX]);
        Self {
            nodes: plan.nodes,
            elections,
            is_observed,
            regions: if plan.has(Feature::Regions) {
                regions
            } else {
                1
            },
            bulk,
            is_old: plan.seed % 3 == 1,
            devices: 0,
        }
    }

    /// Gives one seed in six devices and no history. Half of those have a reliable network.
    pub(super) fn with_devices(mut self, plan: &Plan) -> Self {
        if matches!(plan.seed % 12, 0 | 10) && !plan.has(Feature::Crowds) {
            (self.devices, self.is_old) = (DEVICES, false);
        }
        self
    }

    /// Returns the planned number of members, including devices.
    pub(super) const fn size(&self) -> u16 {
        self.nodes + self.devices
    }

    pub(super) fn main(&self) -> &Electorate {
        &self.elections[MAIN]
    }

    /// Returns whether a host is a candidate in two elections. Only fencing is guaranteed then.
    pub(super) fn overlaps(&self) -> bool {
        (0..self.nodes).any(|host| self.elections_of(host).count() > 1)
    }

    /// Returns the elections that `host` joins.
    pub(super) fn joined_by(&self, host: u16) -> impl Iterator<Item = usize> {
        let joins = move |index: &usize| self.elections_of(host).any(|own| own == *index);
        (0..self.elections.len()).filter(move |index| self.is_observed || joins(index))
    }

    /// Returns the elections in which `host` is a candidate unless it is drained.
    pub(super) fn elections_of(&self, host: u16) -> impl Iterator<Item = usize> {
        (0..self.elections.len()).filter(move |election| {
            if host < self.nodes {
                self.elections[*election].hosts.contains(&host)
            } else {
                *election == MAIN
            }
        })
    }

    /// Returns the name of each dimension, and whether this world has it.
    pub(super) fn dimensions(&self) -> Vec<(&'static str, bool)> {
        let count = self.elections.len();
        let overlaps = self.overlaps();
        let has_outsider = (0..self.nodes).any(|host| self.joined_by(host).count() == 0);
        let quorums = BTreeSet::from_iter(self.elections.iter().map(|election| election.quorum));
        vec![
            ("one-election", count == 1),
            ("two-elections", count == 2),
            ("three-elections", count == 3),
            ("disjoint-candidates", count > 1 && !overlaps),
            ("overlapping-candidates", overlaps),
            ("different-quorums", quorums.len() > 1),
            ("members-in-no-election", has_outsider),
            ("observers", self.is_observed),
            ("large-values", self.bulk == BULK_MAX),
            ("old-cluster", self.is_old),
            ("devices", self.devices > 0),
            ("two-regions", self.regions == 2),
            ("three-regions", self.regions == 3),
        ]
    }
}

pub(super) fn draw<T: Copy>(rng: &mut Dice, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}

pub(super) fn shuffled(rng: &mut Dice, hosts: impl IntoIterator<Item = u16>) -> Vec<u16> {
    let mut hosts: Vec<_> = hosts.into_iter().collect();
    hosts.sort_by_cached_key(|_| rng.below(u64::MAX));
    hosts
}
