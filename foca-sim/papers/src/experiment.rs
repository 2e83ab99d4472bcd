//! The interface of all experiments: name, extent, progress, and parallel runs.

use rayon::prelude::*;

use super::table::Table;
use super::{demers, lifeguard, rapid, swim};

/// A published result that can be measured again.
#[derive(Clone, Copy, Debug)]
pub struct Experiment {
    /// Its name: the paper, a hyphen, the subject.
    pub name: &'static str,
    /// Whether its table comes with a plot.
    pub has_plot: bool,
    /// A summary in one line.
    pub summary: &'static str,
    pub(super) table: fn(&Run<'_>) -> Table,
}

/// All experiments, in the order of the list.
pub const EXPERIMENTS: &[Experiment] = &[
    swim::detection::EXPERIMENT,
    swim::worst_case::EXPERIMENT,
    swim::load::EXPERIMENT,
    swim::infection::EXPERIMENT,
    swim::suspicion::EXPERIMENT,
    demers::EXPERIMENT,
    lifeguard::latency::EXPERIMENT,
    lifeguard::false_positives::EXPERIMENT,
    lifeguard::tuning::EXPERIMENT,
    rapid::conflicts::EXPERIMENT,
    rapid::crash::EXPERIMENT,
    rapid::one_way_cut::EXPERIMENT,
    rapid::loss::EXPERIMENT,
];

/// The part of a published experiment that is run.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Extent {
    /// Seconds, for tests: too few runs for narrow tolerances.
    Tiny,
    /// About a minute.
    Reduced,
    /// At least as much as was published.
    Full,
}

/// Receives the progress of an experiment.
pub trait Progress: Sync {
    /// A part with this many steps begins.
    fn begin(&self, what: &str, steps: u64);
    /// A step is done.
    fn step(&self);
}

/// Ignores the progress.
#[derive(Clone, Copy, Debug)]
pub struct Silent;

impl Progress for Silent {
    fn begin(&self, _what: &str, _steps: u64) {}
    fn step(&self) {}
}

/// The extent and progress of a run.
#[derive(Clone, Copy)]
pub struct Run<'a> {
    /// The extent.
    pub extent: Extent,
    /// The receiver of the progress.
    pub progress: &'a dyn Progress,
}

impl Experiment {
    /// Measures the experiment. Equal extents give equal tables.
    #[must_use]
    pub fn run(&self, run: &Run<'_>) -> Table {
        (self.table)(run)
    }

    /// The experiments for a name: one experiment, all of a paper, or `all`.
    pub fn named(name: &str) -> impl Iterator<Item = &'static Self> {
        EXPERIMENTS.iter().filter(move |experiment| {
            let rest = experiment.name.strip_prefix(name);
            name == "all" || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
        })
    }
}

impl Run<'_> {
    /// One of three values, by the extent.
    pub(super) const fn pick(&self, tiny: u64, reduced: u64, full: u64) -> u64 {
        match self.extent {
            Extent::Tiny => tiny,
            Extent::Reduced => reduced,
            Extent::Full => full,
        }
    }

    /// Runs one job per seed in parallel. Results are in the order of the seeds.
    pub(super) fn seeds<R: Send>(
        &self,
        what: &str,
        seeds: u64,
        job: impl Fn(u64) -> R + Sync,
    ) -> Vec<R> {
        let seeds: Vec<u64> = (0..seeds).collect();
        self.each(what, &seeds, |seed| job(*seed))
    }

    /// Runs all jobs in parallel. Results are in the order of the jobs.
    pub(super) fn each<J: Sync, R: Send>(
        &self,
        what: &str,
        jobs: &[J],
        job: impl Fn(&J) -> R + Sync,
    ) -> Vec<R> {
        self.progress.begin(what, jobs.len() as u64);
        let do_one = |one: &J| {
            let result = job(one);
            self.progress.step();
            result
        };
        jobs.par_iter().map(do_one).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn experiments_go_by_name_paper_or_all() {
        let named = |name: &str| {
            Experiment::named(name)
                .map(|it| it.name)
                .collect::<Vec<_>>()
        };
        assert_eq!(named("swim-load"), ["swim-load"]);
        assert!(named("swim").len() > 1);
        assert_eq!(named("all").len(), EXPERIMENTS.len());
        assert!(named("swi").is_empty());
    }
}
