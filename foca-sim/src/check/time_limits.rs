//! Convergence deadlines, derived from the protocol settings.

use std::time::Duration;

use foca_core::{Config, Wire};

use super::bad_datagrams::UNKNOWN_PEERS;

/// Returns the time within which a cluster of `nodes` members must converge after the last fault.
///
/// This is the sum of the protocol's repair times:
///
/// - three announces to down members, to find members wrongly declared down;
/// - twice the maximum retry backoff of a member that has no peers;
/// - a full probe cycle (2n - 1 periods, counting unknown peers) and two maximum suspicion
///   timeouts, to detect dead members;
/// - sixteen anti-entropy intervals (a fruitless round is followed by a pause of eight) and four
///   periodic announces, to recover missed updates.
#[must_use]
pub fn heals_within(config: &Config, nodes: u16) -> Duration {
    let members = usize::from(nodes + UNKNOWN_PEERS);
    let every = |task: Option<foca_core::Periodic>| task.map_or(Duration::ZERO, |task| task.every);
    let anti_entropy = config
        .reconciliation
        .map_or(Duration::ZERO, |pause| pause.at(members));
    every(config.periodic_announce_to_down) * 3
        + every(config.periodic_announce) * 4
        + config.lonely_retry_max * 2
        + detects_within(config, nodes + UNKNOWN_PEERS)
        + config.pause_tolerance
        + anti_entropy * 16
}

/// Returns the time within which a member declares a dead peer down, without a pause tolerance: a
/// full probe cycle and two maximum suspicion timeouts.
pub(crate) fn detects_within(config: &Config, nodes: u16) -> Duration {
    let decay = config.detector.decay.map_or(1, |decay| decay.factor.into());
    config.probe_period * (2 * u32::from(nodes) + 10)
        + config.suspicion.at(nodes.into()) * 2 * decay
}

/// Returns the extra time that a member needs after it restarts below `generation`. On
/// `Wire::Foca2` no `TurnUndead` names that generation, so each gains only one.
pub(crate) fn outranks_within(config: &Config, generation: u32) -> Duration {
    match config.wire {
        Wire::Native => Duration::ZERO,
        Wire::Foca2 => config.probe_period * generation,
    }
}

/// Returns how long views must stay converged to count as stable.
#[must_use]
pub fn settles_within(config: &Config) -> Duration {
    config.probe_period * 10
}

/// Returns the time within which all members of a healthy cluster must learn of a graceful leave,
/// through gossip, anti-entropy or a failed probe.
#[must_use]
pub fn departs_within(config: &Config, nodes: u16) -> Duration {
    heals_within(config, nodes)
}
