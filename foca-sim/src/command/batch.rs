//! Parallel runs of a scenario over many seeds, with a progress bar.

use std::ops::Deref;
use std::sync::Mutex;
use std::time::Duration;

use foca_sim::NodeStats;
use foca_sim::scenario::{
    FaultSpan, Figure, HEADER_BYTES, Newcomer, Outcome, Progress, Scenario, ScenarioError,
    summarise,
};
use indicatif::{ProgressBar, ProgressStyle};
use rayon::prelude::*;

use super::level::Level;
use super::memory::Memory;
use super::table::counted;

/// The outcomes of one scenario, in seed order.
pub(crate) struct Runs {
    outcomes: Vec<Outcome>,
    /// Per-member traffic counters of each run.
    members: Vec<Vec<NodeStats>>,
    pub(crate) newcomers: Vec<Newcomer>,
    /// The fault occurrences of each run.
    pub(crate) faults: Vec<Vec<FaultSpan>>,
    /// When the views of each run converged for the last time.
    pub(crate) last_heal_seconds: Vec<Option<f64>>,
}

impl Deref for Runs {
    type Target = [Outcome];

    fn deref(&self) -> &[Outcome] {
        &self.outcomes
    }
}

impl Runs {
    /// Returns all summary statistics, in a fixed order.
    pub(crate) fn figures(&self) -> Vec<Figure> {
        let mut figures = summarise(&self.outcomes);
        figures.extend([self.bytes_with_headers(), self.busiest()]);
        figures.extend(self.outage_detection());
        figures
    }

    /// Returns the detection time of the crashed members that restarted later, if there are any.
    fn outage_detection(&self) -> Option<Figure> {
        let stops = self.iter().flat_map(|run| &run.detections);
        let outages = stops.filter(|stop| stop.returned && !stop.graceful && !stop.unseen);
        let times = outages.map(|outage| outage.all_seconds);
        let mut figure = Figure::of("all informed of an outage, s", times);
        figure.is_time = true;
        (figure.count + figure.missing > 0).then_some(figure)
    }

    /// Returns summary statistics of the mean traffic per member, with IPv4 and UDP headers.
    pub(crate) fn bytes_with_headers(&self) -> Figure {
        let rates = self.iter().map(|run| {
            Some(run.bytes_per_node_second + run.messages_per_node_second * HEADER_BYTES as f64)
        });
        Figure::of("bytes per node and second, with headers", rates)
    }

    /// Returns summary statistics of the kilobytes that each run's busiest member sent. Traffic
    /// during the warm-up is included.
    pub(crate) fn busiest(&self) -> Figure {
        let runs = self.members.iter();
        let most = runs.map(|run| Some(run.iter().map(kilobytes).fold(0.0, f64::max)));
        Figure::of("busiest member: kB sent, with the warm-up", most)
    }

    /// Returns the mean kilobytes sent per member, including the warm-up.
    pub(crate) fn kilobytes_mean(&self) -> f64 {
        let sent = self
            .members
            .iter()
            .flatten()
            .map(|member| Some(kilobytes(member)));
        Figure::of("", sent).mean
    }
}

fn kilobytes(member: &NodeStats) -> f64 {
    member.bytes_sent as f64 / 1e3
}

/// Runs a scenario in parallel with `runs` consecutive seeds, starting at the scenario's seed.
/// Only as many run at once as fit into the available memory.
///
/// # Errors
///
/// Fails if the scenario is invalid, or `level` cannot run it.
pub(crate) fn run_seeds(
    scenario: &Scenario,
    level: Level,
    runs: u64,
    title: &str,
) -> Result<Runs, ScenarioError> {
    let display = BatchProgress::new(title, runs);
    let seeds: Vec<u64> = (0..runs).map(|n| scenario.seed.wrapping_add(n)).collect();
    let threads = Memory::estimate(scenario, level).runs_at_once(runs);
    let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
    let pool = pool.expect("the system can start threads");

    let counted = seeds.into_par_iter().map(|seed| {
        let mut done = 0.0;
        let counted = level.run(scenario, seed, &mut |progress| {
            display.show(&progress, progress.done - done);
            done = progress.done;
        });
        display.finish(1.0 - done);
        let run = counted?;
        let last_heal = run.last_heal_seconds;
        Ok((
            run.outcome,
            run.members,
            run.newcomer,
            run.faults,
            last_heal,
        ))
    });
    let counted: Result<Vec<_>, _> = pool.install(|| counted.collect());
    display.close();

    let (outcomes, members, newcomers, faults, last_heal_seconds) = counted?.into_iter().collect();
    Ok(Runs {
        outcomes,
        members,
        newcomers,
        faults,
        last_heal_seconds,
    })
}

/// A two-line progress display for a batch of runs. Hidden unless stderr is a terminal.
struct BatchProgress {
    bar: ProgressBar,
    runs: u64,
    done: Mutex<Done>,
}

#[derive(Default)]
struct Done {
    /// Number of runs completed so far. A run in progress counts with the fraction that is done.
    runs: f64,
    finished: u64,
}

impl BatchProgress {
    fn new(title: &str, runs: u64) -> Self {
        let bar = ProgressBar::new(runs * STEPS as u64);
        let style = ProgressStyle::with_template(
            "{prefix} [{bar:20}] {percent:>3}% {elapsed} + {eta}\n  {wide_msg}",
        );
        bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
        bar.set_prefix(truncate_title(title));
        // One virtual second of a large cluster can take minutes, so keep the elapsed time ticking.
        bar.enable_steady_tick(TICK);
        Self {
            bar,
            runs,
            done: Mutex::default(),
        }
    }

    fn show(&self, progress: &Progress, more: f64) {
        let Ok(mut done) = self.done.lock() else {
            return;
        };
        done.runs += more;
        let sample = progress.sample;
        self.bar.set_position((done.runs * STEPS) as u64);
        let moment = if sample.at_seconds < 0.0 {
            format!("warm-up, {:.0} s left", -sample.at_seconds)
        } else {
            format!("{:.0} s", sample.at_seconds)
        };
        self.bar.set_message(format!(
            "{} of {} done · {moment}: {:.1}% known, {} stale, {} wrongly down, {:.0} B/node/s",
            done.finished,
            counted(self.runs, "run"),
            sample.completeness * 100.0,
            sample.wrong_entries,
            sample.wrongly_down,
            sample.bytes_per_node_second,
        ));
    }

    fn finish(&self, rest: f64) {
        if let Ok(mut done) = self.done.lock() {
            done.runs += rest;
            done.finished += 1;
            self.bar.set_position((done.runs * STEPS) as u64);
        }
    }

    fn close(&self) {
        self.bar.finish_and_clear();
    }
}

/// Truncates a title so that the progress bar fits on its line.
fn truncate_title(title: &str) -> String {
    if title.chars().count() > TITLE_MAX {
        title.chars().take(TITLE_MAX - 1).chain(['…']).collect()
    } else {
        title.to_owned()
    }
}

/// Maximum title length in characters.
const TITLE_MAX: usize = 20;

/// Redraw interval of the progress bar.
const TICK: Duration = Duration::from_millis(500);

/// Number of progress bar steps per run.
const STEPS: f64 = 1_000.0;
