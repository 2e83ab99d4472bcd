//! Lifeguard table V: the latency of detecting slow agents.

use super::anomaly::SLOW_AGENT_COUNTS;
use super::closed_form::Model;
use super::configuration::{AGENTS, Components, Configuration};
use super::threshold::{detectable_anomalies, latencies};
use crate::sample::Sample;
use crate::{Experiment, Row, Run, Table, Tolerance};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "lifeguard-latency",
    has_plot: false,
    summary: "Lifeguard table V: detection latency of blocked agents",
    table,
};

/// Table V: the median, 99th and 99.9th percentile, in seconds, of first detection and of full
/// dissemination.
const TABLE_V: [(Components, [f64; 3], [f64; 3]); 5] = [
    (
        Components::Swim,
        [12.44, 16.96, 19.40],
        [12.90, 16.93, 20.17],
    ),
    (
        Components::LhaProbe,
        [12.42, 17.75, 20.10],
        [12.90, 17.98, 20.56],
    ),
    (
        Components::LhaSuspicion,
        [12.42, 17.47, 25.41],
        [12.89, 17.33, 23.80],
    ),
    (
        Components::Buddy,
        [12.45, 17.12, 19.16],
        [12.92, 17.18, 19.81],
    ),
    (
        Components::Lifeguard,
        [12.45, 17.90, 21.20],
        [12.91, 18.05, 21.68],
    ),
];

const PERCENTS: [f64; 3] = [50.0, 99.0, 99.9];

/// Relative tolerance for the SWIM configuration, whose setup is fully specified except for network
/// latency.
const SWIM_RELATIVE_TOLERANCE: f64 = 0.03;

/// Standard errors in seconds of the published median, 99th and 99.9th percentile of the detection
/// time, computed from 300 samples of the analytical model.
///
/// The errors grow with the percentile because the paper measured at most 2,900 agents, so its
/// 99.9th percentile is simply the third-longest detection time.
const PUBLISHED_STANDARD_ERRORS: [f64; 3] = [0.02, 0.14, 0.64];

/// Number of standard errors by which a measured percentile may differ from the published one, in
/// addition to the relative tolerance.
const STANDARD_ERRORS: f64 = 2.0;

/// Tolerance against the analytical model, which ignores network latency and the order in which
/// members receive a refutation.
const CLOSED_FORM_TOLERANCE: Tolerance = Tolerance::Relative(0.02);

/// Runs per combination of parameters for the plain SWIM configuration, enough to keep the error of
/// the 99.9th percentile below 2 %.
const SWIM_REPEATS: u64 = 50;

fn table(run: &Run<'_>) -> Table {
    let repeats = run.pick(1, 10, 50);
    let mut rows = Vec::new();
    for (components, first, full) in TABLE_V {
        // A tiny run covers only the SWIM configuration.
        if repeats == 1 && components != Components::Swim {
            continue;
        }
        let is_judged = components == Components::Swim && repeats > 1;
        let repeats = if is_judged { SWIM_REPEATS } else { repeats };
        let ours = latencies(run, Configuration::standard(components), repeats);
        rows.extend(judge(components, "first report", first, &ours.first));
        rows.extend(judge(components, "all informed", full, &ours.full));
        if components == Components::Swim {
            rows.extend(closed_form(&ours.first));
        }
    }

    Table {
        name: EXPERIMENT.name,
        plot: None,
        source: "Lifeguard (arXiv 1707.00788v2), table V, Threshold experiment",
        setup: format!(
            "128 agents, 1 to 32 of them blocked simultaneously for 16.384 or 32.768 s (shorter \
             anomalies end before the suspicion timeout), {repeats} runs per cell (published: \
             10; SWIM: {SWIM_REPEATS} here); α = 5, β = 6"
        ),
        rows,
        notes: vec![
            "Pooled over all blocked agents that were detected. The published columns use \
             different samples: for SWIM, the 99th percentile of full dissemination is below \
             that of the first report."
                .to_owned(),
            "The SWIM row may differ by 3 % plus two standard errors of the published \
             percentile, which was estimated from at most 2,900 agents. In the closed form, \
             each healthy agent probes the blocked agent at a uniformly distributed time within \
             a round and declares it down 1 s + 5·log10(128) s later, unless it receives a \
             refutation first."
                .to_owned(),
        ],
    }
}

fn judge(components: Components, what: &str, published: [f64; 3], ours: &Sample) -> Vec<Row> {
    let figures = PERCENTS.into_iter().zip(published);
    let rows = figures.zip(PUBLISHED_STANDARD_ERRORS);
    rows.map(|((percent, published), error)| {
        let name = format!("{}: {what}, {percent} %, s", components.name());
        let row = Row::new(name, published, ours.percentile(percent)).digits(2);
        let row = row.detail(format!("{} agents", ours.len()));
        let margin = SWIM_RELATIVE_TOLERANCE * published + STANDARD_ERRORS * error;
        match components {
            Components::Swim => row.within(Tolerance::Absolute(margin)),
            Components::LhaProbe
            | Components::LhaSuspicion
            | Components::Buddy
            | Components::Lifeguard => row,
        }
    })
    .collect()
}

fn closed_form(ours: &Sample) -> Vec<Row> {
    let configuration = Configuration::standard(Components::Swim);
    let anomalies: Vec<f64> = detectable_anomalies(configuration)
        .map(|milliseconds| milliseconds as f64 / 1_000.0)
        .collect();
    let config = configuration.config();
    let gossip = config.periodic_gossip.expect("memberlist gossips");
    let model = Model {
        agents: AGENTS,
        concurrent: &SLOW_AGENT_COUNTS,
        anomalies: &anomalies,
        detection_seconds: (config.probe_period + config.suspicion.at(AGENTS)).as_secs_f64(),
        gossip_period: gossip.every.as_secs_f64(),
        gossip_members: gossip.members,
    };
    let row = |percent: f64| {
        let name = format!("SWIM: first report, {percent} %, closed form, s");
        let row = Row::new(name, model.percentile(percent), ours.percentile(percent));
        row.digits(2).within(CLOSED_FORM_TOLERANCE)
    };
    PERCENTS.into_iter().map(row).collect()
}
