//! SWIM figure 3b: the dissemination latency of an update piggybacked on probes.

use foca_core::{Event, Member, State};

use super::setup::{PERIOD, config, periods};
use crate::cluster::{Cluster, id, short_link};
use crate::sample::Sample;
use crate::{Experiment, Plot, Row, Run, Table, Tolerance};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "swim-infection",
    has_plot: true,
    summary: "SWIM figure 3b: median dissemination latency of a failure",
    table,
};

/// Group size and the median number of protocol periods until a member learns of an update, read
/// from the vector graphics of figure 3b of the SWIM paper. Each point is a single update.
const FIGURE_3B: [(usize, f64); 8] = [
    (6, 1.028),
    (13, 1.265),
    (20, 3.018),
    (28, 3.029),
    (35, 1.973),
    (43, 2.486),
    (52, 1.508),
    (56, 2.259),
];

/// Tolerance against the epidemic model of section 4.1 of the SWIM paper. It is wide because the
/// model is deterministic. In a real run, randomness slows the average update during the early
/// phase in which few members know it.
const MODEL_TOLERANCE: Tolerance = Tolerance::Relative(0.25);

/// The percentiles of our runs between which each published point must lie. If the simulation
/// matches the paper, all eight points pass with a probability of 98 %.
const LIKELY_PERCENT: (f64, f64) = (0.1, 99.9);

/// Time limit of a run in periods, long enough for the update to reach all members.
const PERIODS_MAX: u32 = 60;

const NOTE: &str = "Each point in the figure is a single update, so it is checked against the central \
    99.8 % of our runs. The mean of our runs is checked against the model.";

fn table(run: &Run<'_>) -> Table {
    let seeds = run.pick(40, 1_000, 5_000);
    let mut rows = Vec::new();
    let names = [
        "published, one run for each size",
        "simulated, mean",
        "epidemic model of the paper",
        "simulated, 5th percentile",
        "simulated, 95th percentile",
    ];
    let mut lines = names.map(|name| (name.to_owned(), Vec::new())).to_vec();

    for (members, published) in FIGURE_3B {
        let label = format!("updates among {members}");
        let medians = run.seeds(&label, seeds, |seed| median_latency_periods(seed, members));
        let medians: Sample = medians.into_iter().collect();

        let figures = [
            published,
            medians.mean(),
            model_periods(members),
            medians.percentile(5.0),
            medians.percentile(95.0),
        ];
        for ((_, points), figure) in lines.iter_mut().zip(figures) {
            points.push((members as f64, figure));
        }

        let detail = format!(
            "our middle 90 %: {:.2} to {:.2}",
            medians.percentile(5.0),
            medians.percentile(95.0)
        );
        rows.push(
            Row::new(
                format!("median latency, N = {members}"),
                published,
                medians.mean(),
            )
            .within(Tolerance::Spread(
                medians.percentile(LIKELY_PERCENT.0),
                medians.percentile(LIKELY_PERCENT.1),
            ))
            .detail(detail),
        );
        rows.push(
            Row::new(
                format!("the model, N = {members}"),
                model_periods(members),
                medians.mean(),
            )
            .within(MODEL_TOLERANCE)
            .detail("ln(n - 1) / (2 - 1/n)"),
        );
    }

    Table {
        name: EXPERIMENT.name,
        plot: Some(Plot {
            title: "Time until half of the members know of a crash (SWIM paper, figure 3b)",
            x_label: "members",
            y_label: "protocol periods since detection",
            published: vec![lines.remove(0)],
            lines,
        }),
        source: "SWIM (DSN 2002), figure 3b and section 4.1",
        setup: format!(
            "One member of N learns that another crashed; T' = 2 s, K = 1, sent 3⌈ln(N + 1)⌉ times, {seeds} runs per size"
        ),
        rows,
        notes: vec![NOTE.to_owned()],
    }
}

/// Returns the median time in protocol periods until a member learns of an update. The member that
/// originates the update is included in the median.
fn median_latency_periods(seed: u64, members: usize) -> f64 {
    // Add one member, which will crash.
    let mut cluster = Cluster::new(seed, members + 1, short_link(), |_| config(members));
    cluster.warm_up(PERIOD, PERIOD);
    let victim = id(members);
    let first = id(0);
    cluster.network.remove(&victim);
    let start = cluster.network.now();
    let updates = Member {
        state: State::Down,
        ..Member::alive(victim)
    };
    cluster.network.with(&first, |node, now| {
        node.with(now, |foca, now| foca.merge(now, [updates]));
    });
    let journal = cluster.journal.clone();
    let mut latencies = Vec::new();
    let _ = cluster
        .network
        .run_until_condition(start + PERIOD * PERIODS_MAX, |_| {
            let informed = journal
                .take()
                .into_iter()
                .filter(|entry| entry.event == Event::MemberDown(victim));
            latencies.extend(informed.map(|entry| periods(entry.at.duration_since(start))));
            latencies.len() >= members
        });
    // A member that never learns of the update has infinite latency.
    latencies.resize(members, f64::INFINITY);
    latencies.into_iter().collect::<Sample>().median()
}

/// Returns the number of protocol periods until half of the group knows an update, according to
/// section 4.1 of the SWIM paper.
fn model_periods(members: usize) -> f64 {
    let members = members as f64;
    (members - 1.0).ln() / (2.0 - 1.0 / members)
}
