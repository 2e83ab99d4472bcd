//! Generation of a cluster, network and fault schedule from a seed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use foca_core::Config;

use super::fault::{Fault, Group, Life, Narrow, Planned};
use super::feature::Feature;
use super::settings;
use crate::Link;
use foca_sim_network::random::Dice;

/// Overrides applied to a randomly generated test plan, used for shrinking and reproducing
/// failures.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Selection {
    /// Overrides the randomly chosen cluster size.
    pub nodes: Option<u16>,
    /// Features to disable even if the seed enables them.
    pub without: BTreeSet<Feature>,
    /// If set, only the faults with these indices are injected. Each index maps to a number by
    /// which the fault's duration and intensity are divided.
    pub keep: Option<BTreeMap<usize, u32>>,
}

/// The cluster, network and fault schedule of one run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed from which all randomness in the run derives.
    pub seed: u64,
    /// Initial cluster size.
    pub nodes: u16,
    /// The enabled features.
    pub features: BTreeSet<Feature>,
    /// The protocol configuration of all members.
    pub config: Config,
    /// Link properties while faults are active.
    pub link: Link,
    /// Extra latency between the two regions, if [`Feature::Regions`] is enabled.
    pub between_regions: Duration,
    /// The time at which all faults end.
    pub calm_at: Duration,
    /// The faults to inject before `calm_at`.
    pub faults: Vec<Planned>,
}

/// Minimum cluster size. Indirect probes need a third member as relay.
pub const NODES_MIN: u16 = 3;

/// Default maximum cluster size without [`Feature::Crowds`].
pub const NODES_MAX: u16 = 40;

/// Factor by which [`Feature::Crowds`] raises the maximum cluster size. The larger clusters test
/// what happens when the pending updates do not fit in one datagram. At the default maximum of 40
/// members they always fit.
pub const CROWD_TIMES: u16 = 4;

impl Plan {
    /// Generates the plan for `seed` and applies `selection`.
    ///
    /// The cluster has at most `nodes_max` members, or up to [`CROWD_TIMES`] times as many with
    /// [`Feature::Crowds`].
    #[must_use]
    pub fn new(seed: u64, nodes_max: u16, selection: &Selection) -> Self {
        Self::with_preset(seed, nodes_max, selection, None)
    }

    /// Like [`Plan::new`], but varies `preset`, if given, instead of a random preset.
    #[must_use]
    pub fn with_preset(
        seed: u64,
        nodes_max: u16,
        selection: &Selection,
        preset: Option<Config>,
    ) -> Self {
        Self::with_config(seed, nodes_max, selection, |rng, nodes, features| {
            settings::draw_config(rng, nodes, features, preset)
        })
    }

    /// Like [`Plan::new`], but gets the configuration from `draw_config`.
    pub(crate) fn with_config(
        seed: u64,
        nodes_max: u16,
        selection: &Selection,
        draw_config: impl FnOnce(&mut Dice, u16, &BTreeSet<Feature>) -> Config,
    ) -> Self {
        let mut rng = Dice::new(seed ^ DOMAIN);
        let features = draw_features(&mut rng);
        let on = |feature| features.contains(&feature) && !selection.without.contains(&feature);

        let usual = nodes_max.max(NODES_MIN);
        let (least, most) = if on(Feature::Crowds) {
            (usual, usual.saturating_mul(CROWD_TIMES))
        } else {
            (NODES_MIN, usual)
        };
        let drawn = least + rng.below(u64::from(most - least) + 1) as u16;
        let nodes = selection.nodes.unwrap_or(drawn).max(NODES_MIN);
        let features: BTreeSet<_> = features
            .iter()
            .copied()
            .filter(|feature| on(*feature))
            .collect();

        let mut settings_rng = Dice::new(rng.below(u64::MAX));
        let config = draw_config(&mut settings_rng, nodes, &features);
        let mut link_rng = Dice::new(rng.below(u64::MAX));
        let link = settings::draw_link(&mut link_rng, config.probe_period, &features);
        // Some cross-region acks arrive after the probe timeout.
        let between_regions = config.probe_period * link_rng.below(15) as u32 / 100;
        let periods = 30 + rng.below(120) as u32;
        let calm_at = config.probe_period * periods;

        // Draw faults for disabled features too, so that disabling one does not change the others.
        let mut fault_rng = Dice::new(rng.below(u64::MAX));
        let count = 2 + rng.below(28) as usize;
        let faults = (0..count)
            .map(|index| draw_fault(&mut fault_rng, index, config.probe_period, calm_at))
            .filter(|planned| on(planned.feature))
            .filter_map(|planned| keep(planned, selection.keep.as_ref()))
            .collect();

        Self {
            seed,
            nodes,
            features,
            config,
            link,
            between_regions,
            calm_at,
            faults,
        }
    }

    /// Returns whether `feature` is enabled.
    #[must_use]
    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }
}

/// A constant mixed into the seed, so that the test plan and the simulated network draw different
/// random numbers from the same seed.
const DOMAIN: u64 = 0x005e_ed0f_91a5;

fn draw_features(rng: &mut Dice) -> BTreeSet<Feature> {
    let drawn = Feature::ALL
        .iter()
        .map(|(feature, percent)| (*feature, rng.below(100) < *percent));
    drawn
        .filter(|(_, on)| *on)
        .map(|(feature, _)| feature)
        .collect()
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other faults have no intensity to reduce"
)]
fn keep(planned: Planned, keep: Option<&BTreeMap<usize, u32>>) -> Option<Planned> {
    let Some(keep) = keep else {
        return Some(planned);
    };
    let divisor = (*keep.get(&planned.index)?).max(1);
    let few = |count: u16| (u32::from(count) / divisor).max(1) as u16;

    let fault = match planned.fault {
        Fault::Jump { who, by } => Fault::Jump {
            who,
            by: by / divisor,
        },
        Fault::Garbage { who, count } => Fault::Garbage {
            who,
            count: few(count),
        },
        Fault::Replay { who, count } => Fault::Replay {
            who,
            count: few(count),
        },
        Fault::Broadcast { who, count } => Fault::Broadcast {
            who,
            count: few(count),
        },
        Fault::Flood { who, per_second } => Fault::Flood {
            who,
            per_second: few(per_second),
        },
        Fault::Insider { who, per_second } => Fault::Insider {
            who,
            per_second: few(per_second),
        },
        other => other,
    };

    let lasts = planned.lasts / divisor;
    Some(Planned {
        fault,
        lasts,
        ..planned
    })
}

/// Generates a random fault. Every kind of fault consumes the same number of random values, so that
/// the kind does not affect later faults.
fn draw_fault(rng: &mut Dice, index: usize, period: Duration, calm_at: Duration) -> Planned {
    let milli = |rng: &mut Dice, least: u64, most: u64| least + rng.below(most - least);
    let at = calm_at * milli(rng, 60, 1_000) as u32 / 1_000;
    // At least half of all faults are shorter than two probe periods; some last up to thirty.
    let scale = [2_000, 2_000, 8_000, 30_000][rng.below(4) as usize];
    let lasts = period * milli(rng, 100, scale) as u32 / 1_000;
    let mut draws = [0; 5];
    draws.fill_with(|| rng.below(u64::MAX));
    let (feature, fault) = kind_of(&draws, period);
    Planned {
        index,
        at,
        lasts,
        fault,
        feature,
        salt: draws[3],
    }
}

/// Maps random values to a fault's kind, target and intensity.
fn kind_of(draws: &[u64; 5], period: Duration) -> (Feature, Fault) {
    let [kind, who, count, salt, other_salt] = *draws;
    let who = (who % 65_521) as u16;
    let count = (1 + count % 60) as u16;
    let small = u32::from(count);
    let group = |salt: u64| Group {
        salt,
        per_mille: 100 + (salt % 600) as u16,
    };
    let life = [Life::Same, Life::Same, Life::Next, Life::First][(salt % 4) as usize];
    let saved = salt & 16 == 0;

    match kind % 22 {
        0 => (Feature::Crashes, Fault::Crash { who }),
        1 | 2 => (Feature::Restarts, Fault::Restart { who, life, saved }),
        3 => (Feature::Leaves, Fault::Leave { who }),
        4 => (Feature::Leaves, Fault::Return { who, life }),
        5 => (Feature::Renames, Fault::Rename { who }),
        6 => {
            let per_cent = 40 + 4 * small;
            (Feature::Changes, Fault::Change { who, per_cent })
        }
        7 => (Feature::Pauses, Fault::Pause { who }),
        8 => (Feature::Blocks, Fault::Block { who }),
        9 => {
            let per_datagram = period * small / 600;
            (Feature::Slowness, Fault::Slow { who, per_datagram })
        }
        10 => {
            let from = group(salt);
            let to = group(other_salt);
            (Feature::Cuts, Fault::Cut { from, to })
        }
        11 => (Feature::Partitions, Fault::Partition { group: group(salt) }),
        12 => (Feature::Isolation, Fault::Isolate { who }),
        13 => {
            let by = period * small / 4;
            (Feature::Jumps, Fault::Jump { who, by })
        }
        14 => (Feature::Garbage, Fault::Garbage { who, count }),
        15 => (Feature::Replays, Fault::Replay { who, count }),
        16 => {
            let per_second = count * 10;
            (Feature::Floods, Fault::Flood { who, per_second })
        }
        17 => {
            let count = count / 6 + 1;
            (Feature::Broadcasts, Fault::Broadcast { who, count })
        }
        18 => {
            let access = Narrow {
                bytes_per_second: 1_000 * count,
                loss_per_million: (salt % 300_000) as u32,
            };
            (Feature::Narrowness, Fault::Narrow { who, access })
        }
        19 => (Feature::Moves, Fault::Move { who }),
        _ => {
            let per_second = count * 5;
            (Feature::Insiders, Fault::Insider { who, per_second })
        }
    }
}
