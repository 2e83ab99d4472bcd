//! Independent RNG seeds derived from the seed of a run.

use foca_sim_network::random::Dice;

/// Returns the seed for network latency and loss.
pub(super) fn for_links(seed: u64) -> u64 {
    part(seed, 1)
}

/// Returns the seed for fault timing and target selection.
pub(super) fn for_faults(seed: u64) -> u64 {
    part(seed, 2)
}

/// Returns the seed for one process of one member.
pub(super) fn for_process(seed: u64, member: usize, process: u64) -> u64 {
    part(part(part(seed, 3), member as u64), process)
}

/// Mixes `number` into `seed`, so that adjacent seeds are uncorrelated.
fn part(seed: u64, number: u64) -> u64 {
    Dice::new(seed).aside(number + 1).below(u64::MAX)
}
