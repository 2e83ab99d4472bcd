//! Random protocol settings and link properties.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::time::Duration;

use foca_core::{Accept, Config, Periodic, Settings};

use super::bad_datagrams::UNKNOWN_PEERS;
use super::feature::Feature;
use crate::{Bursts, Link};
use foca_sim_network::random::Dice;

/// Generates a random configuration, based on `preset` if given. Always consumes the same number of
/// random values, so that disabling one feature does not affect the others.
pub(crate) fn draw_config(
    rng: &mut Dice,
    nodes: u16,
    on: &BTreeSet<Feature>,
    preset: Option<Config>,
) -> Config {
    let drawn = match rng.below(8) {
        0..3 => Config::local(),
        3..6 => Config::lan(),
        6 => Config::wan(),
        _ => Config::simple(),
    };
    let preset = preset.unwrap_or(drawn);
    let migrates = on.contains(&Feature::Migration);
    let preset = if on.contains(&Feature::Foca2) || migrates {
        preset.foca2()
    } else {
        preset
    };

    let mut draws = [0; 16];
    draws.fill_with(|| rng.below(u64::MAX));
    let config = preset.with(|settings| {
        // Only announces to down members can heal a partition, so enable them even if the preset
        // does not.
        settings.periodic_announce_to_down.get_or_insert(Periodic {
            every: settings.probe_period * 20,
            members: 2,
        });
        if migrates {
            settings.accept = Accept::Both;
        }

        if on.contains(&Feature::Settings) {
            vary(settings, &draws);
        }
        // A member needs anti-entropy or periodic announces to recover a missed update.
        if settings.reconciliation.is_none() {
            settings.periodic_announce.get_or_insert(Periodic {
                every: settings.probe_period * 20,
                members: 1,
            });
        }

        if on.contains(&Feature::Ceiling) {
            let rate_limit = 3_000 + (draws[8] % 20_000) as u32;
            settings.bytes_per_second_max = NonZeroU32::new(rate_limit);
        }
        if on.contains(&Feature::Bounds) {
            settings.members_max = usize::from(nodes + UNKNOWN_PEERS) + (draws[9] % 30) as usize;
            settings.outbox_max = 128 + (draws[10] % 400) as usize;
            settings.events_max = 256 + (draws[11] % 256) as usize;
            settings.broadcasts_max = 1 + (draws[12] % 20) as usize;
        }
        if on.contains(&Feature::Forgetful) {
            let periods = settings.probe_period * (20 + (draws[13] % 60) as u32);
            settings.forget_after = Some(settings.pause_tolerance + periods);
        }
    });
    config.expect("generated settings are valid")
}

/// Randomizes some settings, within ranges that the protocol must support.
fn vary(settings: &mut Settings, draws: &[u64; 16]) {
    let chance = |index: usize, one_in: u64| draws[index].is_multiple_of(one_in);
    let between =
        |index: usize, least: u64, most: u64| least + (draws[index] >> 8) % (most - least);

    if chance(0, 3) {
        settings.probe_rtt = settings.probe_period * between(0, 15, 80) as u32 / 100;
    }
    if chance(1, 3) {
        settings.indirect_probes = between(1, 1, 6) as usize;
    }
    if chance(2, 3) {
        settings.suspicion = (settings.probe_period * between(2, 3, 12) as u32).into();
    }
    if chance(3, 4) {
        settings.periodic_gossip = None;
    }
    if chance(4, 4) {
        settings.reconciliation = None;
    }
    if chance(5, 4) {
        settings.periodic_announce = None;
    }
    if chance(6, 3) {
        settings.datagram_bytes_max = between(6, 200, 1_400) as usize;
    }
    if chance(7, 3) {
        settings.replies_max = between(7, 16, 100) as u16;
    }
    if chance(14, 4) {
        settings.reconciliation_bytes_per_second =
            NonZeroU32::MIN.saturating_add(between(14, 2_000, 20_000) as u32);
    }
    if chance(15, 4) {
        settings.lonely_retry_max = settings.lonely_retry_min * between(15, 1, 10) as u32;
    }
}

/// Generates the link properties that apply while faults are active.
pub(crate) fn draw_link(rng: &mut Dice, period: Duration, on: &BTreeSet<Feature>) -> Link {
    let loss = 1_000 + rng.below(250_000) as u32;
    let duplicate = 1_000 + rng.below(300_000) as u32;
    let slowest = Duration::from_micros(2_000 + rng.below(150_000));
    let mut hundredth = |most: u64| period * (1 + rng.below(most)) as u32 / 100;
    let good_mean = hundredth(2_000);
    let bad_mean = hundredth(150);
    let jitter_mean = hundredth(3);
    let reordered_by = hundredth(30);
    let reordered = 1_000 + rng.below(200_000) as u32;

    // Every value is drawn above, so that disabling one feature does not change the others.
    let mut link = Link::default();
    if on.contains(&Feature::Reordering) {
        link.latency = *link.latency.start()..=slowest;
        link.jitter_mean = jitter_mean;
        link.reordered_by = reordered_by;
        link.reordered_per_million = reordered;
    }
    if on.contains(&Feature::Loss) {
        link.loss_per_million = loss;
    }
    if on.contains(&Feature::Bursts) {
        link.bursts = Some(Bursts {
            good_mean,
            bad_mean,
            ..Bursts::default()
        });
    }
    if on.contains(&Feature::Duplicates) {
        link.duplicate_per_million = duplicate;
    }
    link
}
