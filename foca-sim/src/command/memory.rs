//! The memory that runs take, which grows with the square of the cluster size.

use foca_sim::scenario::{Kind, Scenario, members_max};

use super::level::Level;
use super::table::counted;

const GB: f64 = 1e9;

/// The bytes that one run needs, and those that the system has available.
pub(crate) struct Memory {
    per_run: f64,
    available: f64,
}

impl Memory {
    pub(crate) fn estimate(scenario: &Scenario, level: Level) -> Self {
        // Bytes for each pair of members, from the peak resident memory of built-in scenarios.
        let mut per_pair = match level {
            Level::Foca | Level::Peer => 140.0,
            Level::Node => 220.0,
            Level::Driver => 400.0,
            Level::Agent => 600.0,
            Level::AgentWithTags(bytes) => 600.0 + 1.2 * f64::from(bytes),
        };
        // In a partition, each member suspects and declares a large part of the cluster at once.
        let mut kinds = scenario.faults.iter().map(|fault| fault.kind);
        if kinds.any(|kind| kind == Kind::Partition) {
            per_pair += 300.0;
        }
        Self {
            per_run: per_pair * (members_max(scenario) as f64).powi(2),
            available: available().map_or(f64::INFINITY, |bytes| bytes as f64),
        }
    }

    /// Returns how many of `runs` fit into the memory and the thread pool, but at least one.
    pub(crate) fn runs_at_once(&self, runs: u64) -> usize {
        let fitting = runs.min((self.available / self.per_run) as u64) as usize;
        fitting.clamp(1, rayon::current_num_threads())
    }

    /// Returns what a user should know before the runs start, or `None` if they are small.
    fn notice(&self, runs: u64) -> Option<String> {
        let (per_run, available) = (self.per_run / GB, self.available / GB);
        let needs = format!("a run needs about {per_run:.1} GB of memory");
        if per_run > available {
            return Some(format!(
                "warning: {needs}, but only {available:.1} GB is available; use fewer members"
            ));
        }
        let at_once = self.runs_at_once(runs) as u64;
        let is_large = per_run * at_once as f64 >= 1.0;
        is_large.then(|| format!("{needs}; {} at a time", counted(at_once, "run")))
    }
}

/// Prints the estimate for the largest of `scenarios` to stderr, unless it is small.
pub(crate) fn announce<'a>(
    scenarios: impl IntoIterator<Item = &'a Scenario>,
    level: Level,
    runs: u64,
) {
    let estimates = scenarios.into_iter().map(|it| Memory::estimate(it, level));
    let largest = estimates.max_by(|a, b| a.per_run.total_cmp(&b.per_run));
    if let Some(notice) = largest.and_then(|memory| memory.notice(runs)) {
        eprintln!("foca-sim: {notice}");
    }
}

/// Returns the available bytes, within a container's limit, or `None` if the system does not say.
fn available() -> Option<u64> {
    let mut system = sysinfo::System::new();
    system.refresh_memory();
    let on_host = Some(system.available_memory()).filter(|bytes| *bytes > 0)?;
    // The cgroup's `free_memory` leaves out the page cache, which the kernel would reclaim.
    let in_cgroup = system.cgroup_limits();
    let in_cgroup = in_cgroup.map(|limits| limits.total_memory.saturating_sub(limits.rss));
    Some(on_host.min(in_cgroup.unwrap_or(on_host)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_limited_by_memory_and_threads() {
        let memory = |per_run: f64, available: f64| Memory {
            per_run: per_run * GB,
            available: available * GB,
        };
        let pool = rayon::ThreadPoolBuilder::new().num_threads(8).build();
        pool.unwrap().install(|| {
            let at_once = |available| memory(10.0, available).runs_at_once(20);
            assert_eq!([5.0, 19.0, 35.0, f64::INFINITY].map(at_once), [1, 1, 3, 8]);
            assert_eq!(memory(0.01, 35.0).notice(20), None);
            let notice = memory(10.0, 35.0).notice(2).unwrap();
            assert_eq!(
                notice,
                "a run needs about 10.0 GB of memory; 2 runs at a time"
            );
            let warning = memory(0.8, 0.5).notice(1).unwrap();
            assert!(warning.starts_with("warning") && warning.contains("only 0.5 GB"));
        });
    }
}
