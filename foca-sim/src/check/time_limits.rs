//! How long the checkers wait before they check a rule, derived from the settings.

use std::time::Duration;

use foca_core::Config;

use super::bad_datagrams::STRANGERS;

/// Time in which all views become exact after the last fault, among `nodes` members.
///
/// It is the sum of the times in which the tasks of the protocol repair views. Members that are wrongly down are found
/// by announces (three periods). A member that knows no other retries (twice the longest interval). Each member probes
/// dead members by itself (2n - 1 periods, including strangers) and suspects them, up to twice for the longest
/// suspicion. Missed updates are found by anti-entropy (sixteen intervals, because eight follow a comparison without
/// result) or by asking for members (four periods).
#[must_use]
pub fn heals_within(config: &Config, nodes: u16) -> Duration {
    let members = usize::from(nodes + STRANGERS);
    let period = config.probe_period;
    let every = |task: Option<foca_core::Periodic>| task.map_or(Duration::ZERO, |it| it.every);
    let compare = config
        .reconciliation
        .map_or(Duration::ZERO, |pause| pause.at(members));
    let decay = config.detector.decay.map_or(1, |it| it.factor.into());
    every(config.periodic_announce_to_down) * 3
        + every(config.periodic_announce) * 4
        + config.lonely_retry_max * 2
        + period * (2 * u32::from(nodes + STRANGERS) + 10)
        + config.suspicion.at(members) * 2 * decay
        + compare * 16
}

/// Views count as stable when they have been exact for this long.
#[must_use]
pub fn settles_within(config: &Config) -> Duration {
    config.probe_period * 10
}

/// Time in which all members learn of one goodbye in a calm cluster, by gossip, by anti-entropy or by an unanswered
/// probe.
#[must_use]
pub fn departs_within(config: &Config, nodes: u16) -> Duration {
    heals_within(config, nodes)
}
