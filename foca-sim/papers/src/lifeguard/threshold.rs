//! The Threshold experiment of section V-D of the Lifeguard paper, which measures detection latency
//! when some agents' I/O is blocked once.

use std::collections::BTreeMap;
use std::time::Duration;

use foca_core::Event;

use super::anomaly::{ANOMALY_MS, Agents, DURATION, SLOW_AGENT_COUNTS};
use super::configuration::{AGENTS, Configuration};
use crate::Run;
use crate::cluster::{Id, number};
use crate::sample::Sample;

/// Interval at which a run checks whether the cluster has recovered.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The parameters of one run in the experiment's grid.
#[derive(Clone, Copy, Debug)]
struct Cell {
    concurrent: usize,
    anomaly_ms: u64,
    repeat: u64,
}

/// Detection latencies in seconds from when the slow agents' I/O was blocked, with one value per
/// detected slow agent.
pub(super) struct Latencies {
    /// Time until any peer first declares the slow agent down.
    pub(super) first: Sample,
    /// Time until all healthy agents have declared the slow agent down.
    pub(super) full: Sample,
}

/// Returns the durations of blocked I/O, in milliseconds, that exceed the suspicion timeout and can
/// therefore get an agent declared down.
pub(super) fn detectable_anomalies(configuration: Configuration) -> impl Iterator<Item = u64> {
    let min = configuration.config().suspicion.at(AGENTS);
    let lasts = move |anomaly_ms: &u64| Duration::from_millis(*anomaly_ms) > min;
    ANOMALY_MS.into_iter().filter(lasts)
}

/// Measures detection latencies, running each combination of parameters `repeats` times. Skips
/// durations of blocked I/O that are too short to detect.
pub(super) fn latencies(run: &Run<'_>, configuration: Configuration, repeats: u64) -> Latencies {
    let mut cells = Vec::new();
    for concurrent in SLOW_AGENT_COUNTS {
        for anomaly_ms in detectable_anomalies(configuration) {
            let cell = |repeat| Cell {
                concurrent,
                anomaly_ms,
                repeat,
            };
            cells.extend((0..repeats).map(cell));
        }
    }
    let Configuration {
        components,
        alpha,
        beta,
    } = configuration;
    let what = format!("{}, α = {alpha}, β = {beta}", components.name());
    let detections = run.each(&what, &cells, |cell| run_cell(configuration, *cell));
    let all = || detections.iter().flatten();
    Latencies {
        first: all().filter_map(|(first, _)| *first).collect(),
        full: all().filter_map(|(_, full)| *full).collect(),
    }
}

/// Runs one combination of parameters and returns, for each slow agent, the seconds until the first
/// peer and until all healthy peers declared it down.
fn run_cell(configuration: Configuration, cell: Cell) -> Vec<(Option<f64>, Option<f64>)> {
    let seed = cell.repeat << 32 | cell.anomaly_ms << 8 | cell.concurrent as u64;
    let mut agents = Agents::new(seed, configuration, cell.concurrent);
    agents.anomaly(Duration::from_millis(cell.anomaly_ms));
    while agents.elapsed() < DURATION && !agents.is_healthy() {
        agents.cluster.network.run_for(CHECK_INTERVAL);
    }

    let healthy = AGENTS - cell.concurrent;
    // For each slow agent, the time at which each observer first declared it down.
    let mut reports: BTreeMap<Id, Vec<Option<f64>>> = BTreeMap::new();
    for entry in agents.cluster.journal.take() {
        if let Event::MemberDown(member) = entry.event
            && agents.is_slow(&member)
        {
            let since = entry.at.duration_since(agents.start).as_secs_f64();
            let of_member = reports.entry(member).or_insert_with(|| vec![None; AGENTS]);
            of_member[number(&entry.observer)].get_or_insert(since);
        }
    }

    let figures = |slow: Id| {
        let Some(reports) = reports.get(&slow) else {
            return (None, None);
        };
        let first: Sample = reports.iter().flatten().copied().collect();
        let of_healthy: Sample = reports
            .iter()
            .enumerate()
            .filter(|(agent, _)| !agents.is_slow(&crate::cluster::id(*agent)))
            .filter_map(|(_, report)| *report)
            .collect();
        let full = (of_healthy.len() == healthy).then(|| of_healthy.max());
        (Some(first.min()), full)
    };
    agents.slow().into_iter().map(figures).collect()
}
