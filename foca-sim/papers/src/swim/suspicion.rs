//! SWIM figure 3c: the suspicion timeout by group size.

use foca_core::Event;

use super::setup::{PERIOD, config, limit, periods};
use crate::cluster::{Cluster, id, short_link};
use crate::{Experiment, Row, Run, Table, Tolerance};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "swim-suspicion",
    has_plot: false,
    summary: "SWIM figure 3c: suspicion timeout in periods",
    table,
};

/// Group sizes and their suspicion timeouts in protocol periods, from figure 3c of the SWIM paper.
/// The timeout rises in three steps, and these are the sizes at both ends of each step. Sizes 19
/// and 53 are omitted, because the figure appears to use a logarithm base of about 2.7, which puts
/// them on a different step than base e does.
const FIGURE_3C: [(usize, f64); 6] = [
    (8, 9.0),
    (18, 9.0),
    (20, 12.0),
    (52, 12.0),
    (54, 15.0),
    (56, 15.0),
];

fn table(run: &Run<'_>) -> Table {
    let measured = run.each("crashes", &FIGURE_3C, |(members, _)| {
        suspicion_periods(*members)
    });
    let mut rows = Vec::new();
    for ((members, published), measured) in FIGURE_3C.into_iter().zip(measured) {
        let formula = format!("3⌈ln(N + 1)⌉, N = {members}");
        rows.push(Row::equal(formula, published, limit(members).into()));
        let measured = Row::new(
            format!("suspected to declared, N = {members}"),
            published,
            measured,
        );
        rows.push(measured.within(Tolerance::Absolute(0.001)).digits(2));
    }
    Table {
        name: EXPERIMENT.name,
        plot: None,
        source: "SWIM (DSN 2002), figure 3c",
        setup: "One member crashes; the first accuser's time from suspicion to verdict, T' = 2 s"
            .to_owned(),
        rows,
        notes: vec![
            "With the natural logarithm the timeout steps up after N = 19 and N = 53. The \
             figure steps up after 18 and 52, as with a base of 2.7. N = 19 and N = 53 are \
             therefore not checked."
                .to_owned(),
        ],
    }
}

/// Returns the number of periods from the first suspicion of a crashed member until the same
/// observer declares it down.
fn suspicion_periods(members: usize) -> f64 {
    let mut cluster = Cluster::new(members as u64, members, short_link(), |_| config(members));
    cluster.warm_up(PERIOD, PERIOD);
    let victim = id(0);
    cluster.network.remove(&victim);
    let deadline = cluster.network.now() + PERIOD * 200;
    let suspected =
        cluster.run_until_event(deadline, |event| *event == Event::MemberSuspect(victim));
    let Some(suspected) = suspected else {
        return f64::NAN;
    };
    let declared = cluster.run_until_event(deadline, |event| *event == Event::MemberDown(victim));
    declared
        .filter(|declared| declared.observer == suspected.observer)
        .map_or(f64::NAN, |declared| {
            periods(declared.at.duration_since(suspected.at))
        })
}
