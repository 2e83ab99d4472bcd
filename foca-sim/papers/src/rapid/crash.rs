//! Rapid figure 8: ten of 1,000 processes crash simultaneously.

use std::time::Duration;

use super::views::{DownEvents, FAULTY, MEMBERS, ViewSizes, Views, cluster, faulty, plot};
use crate::sample::Sample;
use crate::{Experiment, Row, Run, Table};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "rapid-crash",
    has_plot: true,
    summary: "Rapid figure 8: ten of 1,000 processes crash at once",
    table,
};

/// How long the cluster is observed after the crash, matching the figure's time axis.
const WITHIN: Duration = Duration::from_secs(90);

/// How long the plot continues after the final Down event.
const PLOT_TAIL_SECONDS: f64 = 4.0;

struct Outcome {
    views: Views,
    sizes: ViewSizes,
    healthy_down: u64,
    /// Seconds from the crash to the earliest Down event and to the final Down event.
    first_last: (f64, f64),
}

fn table(run: &Run<'_>) -> Table {
    let members = run.pick(120, 1_000, 1_000) as usize;
    let seeds = run.pick(1, 4, 20);
    let runs = run.seeds("mass crashes", seeds, |seed| outcome(seed, members));

    let healthy = (members - FAULTY) as f64;
    let exact = runs.iter().map(|run| run.views.exact).min().unwrap_or(0);
    let distinct = runs.iter().map(|run| run.views.distinct).max().unwrap_or(0);
    let false_removals: u64 = runs.iter().map(|run| run.healthy_down).sum();
    let first: Sample = runs.iter().map(|run| run.first_last.0).collect();
    let last: Sample = runs.iter().map(|run| run.first_last.1).collect();

    let mut lines = runs[0].sizes.lines("").to_vec();
    for (_, points) in &mut lines {
        points.retain(|(second, _)| *second <= runs[0].first_last.1 + PLOT_TAIL_SECONDS);
    }

    Table {
        name: EXPERIMENT.name,
        plot: plot(
            "Ten members crash at once (Rapid experiment, simulated)",
            lines,
        ),
        source: "Rapid (ATC 2018), figure 8",
        setup: format!(
            "Ten of N = {members} crash at once (published: N = {MEMBERS}); Config::lan(), one-way 0.5 to 2 ms, {seeds} \
             runs"
        ),
        rows: vec![
            Row::equal(
                "healthy members that removed exactly the ten, worst run",
                healthy,
                exact as f64,
            ),
            Row::equal(
                "distinct views among healthy members, worst run",
                1.0,
                distinct as f64,
            ),
            Row::equal(
                "healthy members removed, all runs",
                0.0,
                false_removals as f64,
            ),
            Row::new(
                "seconds to the first Down event, median",
                None,
                first.median(),
            )
            .digits(1),
            Row::new("seconds to full dissemination, median", None, last.median()).digits(1),
        ],
        notes: vec![
            "The figure shows Rapid and memberlist reaching 990 members at about 95 s and 75 s. \
             It does not state the time of the crash, so times are not checked."
                .to_owned(),
        ],
    }
}

fn outcome(seed: u64, members: usize) -> Outcome {
    let mut cluster = cluster(seed, members);
    for faulty in faulty() {
        cluster.network.remove(&faulty);
    }
    let crash = Duration::from_micros(cluster.network.now().as_micros());
    let mut sizes = ViewSizes::default();
    sizes.record(&mut cluster, members, WITHIN);
    let mut reports = DownEvents::default();
    reports.read(&cluster);
    let since: Sample = reports
        .faulty_down
        .iter()
        .map(|at| (*at - crash).as_secs_f64())
        .collect();
    Outcome {
        views: Views::sample(&cluster, members),
        sizes,
        healthy_down: reports.healthy_down,
        first_last: (since.min(), since.max()),
    }
}
