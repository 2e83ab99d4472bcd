//! The Interval experiment of section V-D of the Lifeguard paper, which counts false positives
//! while some agents' I/O is repeatedly blocked.

use std::time::Duration;

use foca_core::Event;

use super::anomaly::{ANOMALY_MS, Agents, DURATION, INTERVAL_MS};
use super::configuration::Configuration;
use crate::Run;

/// The parameters of one run in the experiment's grid.
#[derive(Clone, Copy, Debug)]
struct Cell {
    concurrent: usize,
    anomaly_ms: u64,
    interval_ms: u64,
    repeat: u64,
}

/// The false positives counted in one run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FalsePositives {
    /// Number of concurrently slow agents: C in the Lifeguard paper.
    pub(super) concurrent: usize,
    /// Down events about healthy agents, reported by any agent: FP in the paper.
    pub(super) anywhere: u64,
    /// Down events about healthy agents, reported by healthy agents: FP- in the paper.
    pub(super) at_healthy: u64,
}

/// Counts false positives for every combination of the number of slow agents, the duration for
/// which their I/O is blocked, and the interval between blocks. Each combination runs `repeats`
/// times.
pub(super) fn false_positives(
    run: &Run<'_>,
    configuration: Configuration,
    concurrent: &[usize],
    repeats: u64,
) -> Vec<FalsePositives> {
    let mut cells = Vec::new();
    for concurrent in concurrent {
        for anomaly_ms in ANOMALY_MS {
            for interval_ms in INTERVAL_MS {
                let cell = |repeat| Cell {
                    concurrent: *concurrent,
                    anomaly_ms,
                    interval_ms,
                    repeat,
                };
                cells.extend((0..repeats).map(cell));
            }
        }
    }
    run.each(configuration.components.name(), &cells, |cell| {
        run_cell(configuration, *cell)
    })
}

fn run_cell(configuration: Configuration, cell: Cell) -> FalsePositives {
    // The seed is independent of the configuration, so all configurations face the same anomalies.
    let seed =
        cell.repeat << 48 | cell.interval_ms << 32 | cell.anomaly_ms << 8 | cell.concurrent as u64;
    let mut agents = Agents::new(seed, configuration, cell.concurrent);
    let mut false_positives = FalsePositives {
        concurrent: cell.concurrent,
        ..FalsePositives::default()
    };
    loop {
        agents.anomaly(Duration::from_millis(cell.anomaly_ms));
        count_events(&agents, &mut false_positives);
        if agents.elapsed() >= DURATION {
            return false_positives;
        }
        agents
            .cluster
            .network
            .run_for(Duration::from_millis(cell.interval_ms));
    }
}

fn count_events(agents: &Agents, false_positives: &mut FalsePositives) {
    for entry in agents.cluster.journal.take() {
        if let Event::MemberDown(member) = entry.event
            && !agents.is_slow(&member)
        {
            false_positives.anywhere += 1;
            false_positives.at_healthy += u64::from(!agents.is_slow(&entry.observer));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifeguard::configuration::Components;

    fn simulated(
        components: Components,
        concurrent: usize,
        interval_ms: (u64, u64),
    ) -> FalsePositives {
        simulated_at(0, components, concurrent, interval_ms)
    }

    fn simulated_at(
        repeat: u64,
        components: Components,
        concurrent: usize,
        (anomaly_ms, interval_ms): (u64, u64),
    ) -> FalsePositives {
        let cell = Cell {
            concurrent,
            anomaly_ms,
            interval_ms,
            repeat,
        };
        run_cell(Configuration::standard(components), cell)
    }

    #[test]
    fn lone_slow_agent_suspects_one_member_each_time() {
        // Eight anomalies in 120 s.
        let false_positives = simulated(Components::Swim, 1, (16_384, 4));
        assert!(
            (6..8).contains(&false_positives.anywhere),
            "{false_positives:?}"
        );
        assert_eq!(false_positives.at_healthy, 0);
    }

    #[test]
    fn short_anomalies_end_before_probes_do() {
        // 59 anomalies in 120 s, each longer than one probe period but shorter than three.
        const RUNS: u64 = 8;
        let [swim, probe] = [Components::Swim, Components::LhaProbe].map(|components| {
            let runs =
                (0..RUNS).map(|repeat| simulated_at(repeat, components, 1, (2_048, 1)).anywhere);
            runs.sum::<u64>()
        });
        assert!((10 * RUNS..59 * RUNS).contains(&swim), "{swim}");
        assert!(probe * 5 < swim, "{probe} of {swim}");
    }

    #[test]
    fn lifeguard_prevents_most_false_positives() {
        let [swim, suspicion, lifeguard] = [
            Components::Swim,
            Components::LhaSuspicion,
            Components::Lifeguard,
        ]
        .map(|components| simulated(components, 16, (16_384, 64)));
        assert!(swim.anywhere > 16 * 7, "{swim:?}");
        assert_eq!(swim.at_healthy, 0);
        assert!(suspicion.anywhere * 20 < swim.anywhere, "{suspicion:?}");
        assert!(lifeguard.anywhere * 20 < swim.anywhere, "{lifeguard:?}");
    }
}
