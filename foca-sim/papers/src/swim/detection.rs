//! SWIM section 3.1 and figure 3a: the time from a crash to its first detection.

use std::f64::consts::E;

use foca_core::Event;

use super::setup::{PERIOD, config, periods};
use crate::cluster::{Cluster, id, short_link};
use crate::sample::Sample;
use crate::{Experiment, Plot, Row, Run, Table, Tolerance};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "swim-detection",
    has_plot: true,
    summary: "SWIM section 3.1 and figure 3a: periods until a crash is detected",
    table,
};

/// Expected number of protocol periods until a crash is first detected, if all other members are
/// healthy (section 3.1 of the SWIM paper).
const PUBLISHED_PERIODS: f64 = E / (E - 1.0);

/// Tolerance for the mean detection time. It equals three standard errors of that mean in the
/// smallest experiment whose result is checked.
const TOLERANCE: Tolerance = Tolerance::Relative(0.03);

/// Group size and periods until first detection, read from the vector graphics of figure 3a. Each
/// point is a single run.
const FIGURE_3A: [(usize, f64); 29] = [
    (8, 2.076),
    (9, 2.053),
    (10, 1.040),
    (11, 0.531),
    (12, 0.815),
    (13, 3.581),
    (15, 3.522),
    (16, 3.425),
    (17, 2.518),
    (18, 1.160),
    (19, 2.329),
    (20, 2.962),
    (21, 1.484),
    (22, 1.381),
    (23, 1.268),
    (24, 1.564),
    (26, 0.796),
    (27, 4.438),
    (28, 0.499),
    (29, 1.653),
    (30, 1.636),
    (31, 1.278),
    (32, 0.682),
    (33, 1.975),
    (34, 1.613),
    (35, 1.516),
    (37, 0.573),
    (38, 0.470),
    (40, 2.116),
];

/// Allowed difference between our mean detection time and the mean of the 29 runs in figure 3a of
/// the SWIM paper, in standard errors of the paper's mean.
const FIGURE_3A_STANDARD_ERRORS: f64 = 2.0;

/// The largest group size in the paper.
const MEMBERS: usize = 56;

const SETUP: &str = "One of N members crashes at a random moment; T' = 2 s, K = 1, phases of the members \
     drawn at random";

const NOTE: &str = "The verdict is the first suspicion by any member, raised at the end of the period \
    of the failed Ping. With unsynchronised phases it takes one period on average \
    until that Ping and one more until the verdict. The tolerance for figure 3a is two \
    standard errors of its 29 single-run points.";

fn table(run: &Run<'_>) -> Table {
    let waits = run.seeds("crashes among 56", run.pick(400, 6_000, 40_000), |seed| {
        detection_periods(seed, MEMBERS)
    });
    // A member is suspected one period after the failed `Ping`, whereas the paper counts periods
    // only up to the period of that `Ping`.
    let whole: Sample = waits
        .iter()
        .map(|periods| (periods - 1.0).ceil().max(1.0))
        .collect();

    let repeats = run.pick(4, 40, 400);
    let jobs: Vec<(usize, u64)> = FIGURE_3A
        .iter()
        .flat_map(|(members, _)| (0..repeats).map(|repeat| (*members, repeat)))
        .collect();
    let figure = run.each("the sizes of figure 3a", &jobs, |(members, repeat)| {
        detection_periods(*repeat, *members)
    });
    let figure: Sample = figure.into_iter().collect();

    let published: Sample = FIGURE_3A.iter().map(|(_, published)| *published).collect();
    let margin = FIGURE_3A_STANDARD_ERRORS * published.standard_error();
    let synchronous = synchronous_periods(MEMBERS);

    Table {
        name: EXPERIMENT.name,
        plot: Some(Plot {
            title: "Time to detect a crash among 8 to 40 members (SWIM paper, figure 3a)",
            x_label: "protocol periods from the crash to the first suspicion",
            y_label: "cumulative percent of runs",
            lines: vec![(
                "simulated, 29 cluster sizes".to_owned(),
                figure.distribution(),
            )],
            published: vec![(
                "published, one run for each of those sizes".to_owned(),
                published.distribution(),
            )],
        }),
        source: "SWIM (DSN 2002), section 3.1 and figure 3a",
        setup: SETUP.to_owned(),
        rows: vec![
            Row::new(
                "periods to the first Ping that fails, e/(e-1)",
                PUBLISHED_PERIODS,
                whole.mean(),
            )
            .within(TOLERANCE)
            .detail(format!("N = {MEMBERS}, mean of {} runs", whole.len())),
            Row::new(
                "the same, synchronised members, exact for N = 56",
                PUBLISHED_PERIODS,
                synchronous,
            )
            .within(TOLERANCE)
            .detail("1 / (1 - (1 - 1/m)^m), m = N - 1"),
            Row::new(
                "crash to the first verdict, figure 3a, mean",
                published.mean(),
                figure.mean(),
            )
            .within(Tolerance::Absolute(margin))
            .detail(format!("its 29 sizes, {} runs", figure.len())),
            Row::new(
                "crash to the first verdict, figure 3a, median",
                published.median(),
                figure.median(),
            )
            .detail("single runs in the paper"),
        ],
        notes: vec![NOTE.to_owned()],
    }
}

/// Returns the number of periods from a crash to the first suspicion.
fn detection_periods(seed: u64, members: usize) -> f64 {
    let mut cluster = Cluster::new(seed, members, short_link(), |_| config(members));
    cluster.warm_up(PERIOD * 2, PERIOD * 2);
    let victim = id(0);
    cluster.network.remove(&victim);
    let crash = cluster.network.now();
    // Detection takes at most two probe rounds plus one period.
    let deadline = crash + PERIOD * 2 * members as u32;
    let suspicion =
        cluster.run_until_event(deadline, |event| *event == Event::MemberSuspect(victim));
    suspicion.map_or(f64::NAN, |entry| periods(entry.at.duration_since(crash)))
}

/// Returns the expected detection time in periods if all members probe simultaneously.
fn synchronous_periods(members: usize) -> f64 {
    let others = (members - 1) as f64;
    1.0 / (1.0 - (1.0 - 1.0 / others).powf(others))
}
