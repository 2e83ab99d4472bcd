//! Lifeguard table IV: false positives, that is, healthy agents declared down while other agents
//! are slow.

use super::anomaly::SLOW_AGENT_COUNTS;
use super::bootstrap::{PUBLISHED_REPEATS, at_healthy_percent};
use super::configuration::{Components, Configuration};
use super::interval::{FalsePositives, false_positives};
use crate::sample::Sample;
use crate::{Experiment, Plot, Row, Run, Table, Tolerance};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "lifeguard-false-positives",
    has_plot: true,
    summary: "Lifeguard table IV: false positives relative to SWIM",
    table,
};

/// False positive counts read from figure 2 of the Lifeguard paper, with one row per configuration
/// in [`Components::ALL`] and one column per number of slow agents. Each count covers 480 runs, and
/// the row sums give table IV.
const FIGURE_2: [[u32; 9]; 5] = [
    [
        906, 5_973, 11_286, 23_147, 34_501, 45_485, 58_965, 77_069, 81_670,
    ],
    [
        512, 3_208, 7_226, 15_199, 21_922, 36_476, 41_832, 50_274, 52_925,
    ],
    [49, 311, 142, 581, 1_341, 1_119, 1_762, 2_892, 1_977],
    [
        950, 6_388, 8_476, 20_187, 34_737, 46_446, 58_441, 71_740, 71_570,
    ],
    [18, 143, 110, 224, 573, 751, 842, 1_335, 1_197],
];

/// False positives reported by healthy agents, read from figure 3 and laid out like [`FIGURE_2`].
const FIGURE_3: [[u32; 9]; 5] = [
    [24, 9, 43, 40, 90, 204, 183, 276, 458],
    [2, 1, 3, 7, 57, 43, 57, 157, 109],
    [0, 1, 2, 4, 9, 10, 11, 18, 34],
    [1, 5, 12, 24, 45, 63, 96, 159, 186],
    [0, 1, 4, 2, 0, 6, 4, 3, 5],
];

/// Number of runs behind each value in figures 2 and 3.
const PUBLISHED_RUNS: f64 = 480.0;

/// The number of slow agents when the experiment runs at its smallest size.
const SHORT: [usize; 1] = [16];

/// Returns the accepted range of a configuration's false positives, as a percentage of those of
/// plain SWIM. The ranges surround the values in table IV of the Lifeguard paper: 67.72, 3.00,
/// 94.08 and 1.53 %.
const fn band(components: Components) -> Tolerance {
    match components {
        Components::Swim => Tolerance::Unjudged,
        Components::LhaProbe => Tolerance::Band(55.0, 80.0),
        Components::LhaSuspicion => Tolerance::Band(2.0, 5.0),
        Components::Buddy => Tolerance::Band(85.0, 105.0),
        Components::Lifeguard => Tolerance::Band(1.0, 3.0),
    }
}

/// Returns the accepted range of the false positives that healthy agents report under a
/// configuration, as a percentage of those under plain SWIM. Only Lifeguard's Buddy System
/// configuration produces enough of them to check a range. For the other configurations only the
/// ranking is checked.
const fn band_at_healthy(components: Components) -> Tolerance {
    match components {
        Components::Buddy => Tolerance::Band(35.0, 55.0),
        Components::Swim
        | Components::LhaProbe
        | Components::LhaSuspicion
        | Components::Lifeguard => Tolerance::Unjudged,
    }
}

/// Mean number of false positives per run, counting the reports of all agents and of healthy agents
/// only.
struct Means {
    anywhere: f64,
    at_healthy: f64,
}

/// The runs of one configuration, with the published means for the same numbers of slow agents.
struct Measured {
    components: Components,
    runs: Vec<FalsePositives>,
    ours: Means,
    published: Means,
}

fn table(run: &Run<'_>) -> Table {
    let (concurrent, repeats) = match run.pick(0, 4, 10) {
        0 => (&SHORT[..], 1),
        repeats => (&SLOW_AGENT_COUNTS[..], repeats),
    };
    let all = Components::ALL.map(|components| {
        let runs = false_positives(
            run,
            Configuration::standard(components),
            concurrent,
            repeats,
        );
        Measured {
            components,
            ours: means(runs.iter()),
            published: published(components, concurrent),
            runs,
        }
    });

    let mut rows = by_concurrency(&all[0].runs, concurrent);
    rows.extend(all.iter().flat_map(absolute));
    rows.extend(relative(&all, repeats));
    rows.extend(order(&all));

    let count: usize = all.iter().map(|measured| measured.runs.len()).sum();
    Table {
        name: EXPERIMENT.name,
        plot: Some(by_concurrency_plot(&all, concurrent)),
        source: "Lifeguard (arXiv 1707.00788v2), table IV and figures 2 and 3, Interval experiment",
        setup: format!(
            "128 agents, C = {concurrent:?} of them blocked repeatedly for 120 s, all 48 pairs of D and I, \
             {repeats} runs per cell: {count} runs (published: 9 C, 10 runs per cell, 21,600 runs); α = 5, β = 6"
        ),
        rows,
        notes: vec![
            "Published values are for the same C. Parameters that the paper does not specify were fitted to \
             the SWIM row, which is therefore not checked."
                .to_owned(),
        ],
    }
}

fn means<'a>(runs: impl Iterator<Item = &'a FalsePositives> + Clone) -> Means {
    let mean = |figure: fn(&FalsePositives) -> u64| {
        let counts = runs.clone().map(|run| figure(run) as f64);
        counts.collect::<Sample>().mean()
    };
    Means {
        anywhere: mean(|run| run.anywhere),
        at_healthy: mean(|run| run.at_healthy),
    }
}

/// Returns the mean false positives of the runs with `concurrent` slow agents.
fn anywhere(runs: &[FalsePositives], concurrent: usize) -> f64 {
    let of_size = runs.iter().filter(|run| run.concurrent == concurrent);
    means(of_size).anywhere
}

fn published(components: Components, concurrent: &[usize]) -> Means {
    let mean = |figure: &[[u32; 9]; 5]| {
        SLOW_AGENT_COUNTS
            .into_iter()
            .zip(figure[components as usize])
            .filter(|(c, _)| concurrent.contains(c))
            .map(|(_, count)| f64::from(count) / PUBLISHED_RUNS)
            .collect::<Sample>()
            .mean()
    };
    Means {
        anywhere: mean(&FIGURE_2),
        at_healthy: mean(&FIGURE_3),
    }
}

fn by_concurrency(swim: &[FalsePositives], concurrent: &[usize]) -> Vec<Row> {
    let row = |c: &usize| {
        let figure = published(Components::Swim, &[*c]).anywhere;
        let name = format!("SWIM, C = {c}: FP per run");
        Row::new(name, figure, anywhere(swim, *c)).digits(1)
    };
    concurrent.iter().map(row).collect()
}

fn by_concurrency_plot(all: &[Measured], concurrent: &[usize]) -> Plot {
    let shown = [
        Components::Swim,
        Components::LhaProbe,
        Components::Lifeguard,
    ];
    let lines = shown.into_iter().map(|components| {
        let line = |name: &str, figure: &dyn Fn(usize) -> f64| {
            let points = concurrent.iter().map(|c| (*c as f64, figure(*c)));
            (format!("{}, {name}", components.name()), points.collect())
        };
        (
            line("published", &|c| published(components, &[c]).anywhere),
            line("simulated", &|c| {
                anywhere(&all[components as usize].runs, c)
            }),
        )
    });
    let (published, lines) = lines.unzip();
    Plot {
        title: "Healthy members declared down when others are slow (Lifeguard paper, figure 2)",
        x_label: "slow members, of 128",
        y_label: "false positives per run",
        lines,
        published,
    }
}

fn absolute(measured: &Measured) -> [Row; 2] {
    let row = |what, figure: fn(&Means) -> f64| {
        let name = format!("{}: {what} per run", measured.components.name());
        Row::new(name, figure(&measured.published), figure(&measured.ours))
    };
    [
        row("FP", |means| means.anywhere).digits(2),
        row("FP-", |means| means.at_healthy).digits(4),
    ]
}

fn relative(all: &[Measured; 5], repeats: u64) -> Vec<Row> {
    let [swim, others @ ..] = all;
    let rows = others.iter().flat_map(|measured| {
        let row = |what, figure: fn(&Means) -> f64| {
            let name = format!("{}: {what}, % of SWIM", measured.components.name());
            let published = figure(&measured.published) / figure(&swim.published);
            let ours = figure(&measured.ours) / figure(&swim.ours);
            Row::new(name, 100.0 * published, 100.0 * ours).digits(2)
        };
        [
            row("FP", |means| means.anywhere).within(band(measured.components)),
            row("FP-", |means| means.at_healthy)
                .within(band_at_healthy(measured.components))
                .detail(bootstrap_interval(&measured.runs, &swim.runs, repeats)),
        ]
    });
    rows.collect()
}

/// Formats the 95 % bootstrap interval of the false positives that healthy agents report in `runs`,
/// as a percentage of those in `base`. The interval applies to an experiment with as many runs as
/// the paper's. Returns an empty string if each combination of parameters ran only once, which
/// leaves nothing to resample.
fn bootstrap_interval(runs: &[FalsePositives], base: &[FalsePositives], repeats: u64) -> String {
    if repeats < 2 {
        return String::new();
    }
    let experiments = at_healthy_percent(runs, base, repeats);
    let [min, max] = [2.5, 97.5].map(|percent| experiments.percentile(percent));
    format!("{min:.0} to {max:.0} with {PUBLISHED_REPEATS} runs per cell")
}

/// The configurations of table IV in ascending order of false positives.
const ORDER: [Components; 5] = [
    Components::Lifeguard,
    Components::LhaSuspicion,
    Components::LhaProbe,
    Components::Buddy,
    Components::Swim,
];

/// Checks the ranking of the configurations against the paper.
///
/// For false positives overall, the full ranking is checked. False positives at healthy agents come
/// in bursts, because many agents accept a single Down declaration, so their published ranking
/// varies with the number of slow agents. For them, only the pairs of configurations whose
/// published order never varies are checked.
fn order(all: &[Measured]) -> [Row; 2] {
    let mut sorted: Vec<&Measured> = all.iter().collect();
    sorted.sort_by(|a, b| {
        let by_count = a.ours.anywhere.total_cmp(&b.ours.anywhere);
        by_count.then(a.components.cmp(&b.components))
    });
    let places = sorted.iter().zip(ORDER);
    let in_place = places.filter(|(ours, components)| ours.components == *components);
    let pairs = stable_pairs();
    let at_healthy = |components: Components| all[components as usize].ours.at_healthy;
    let in_order = pairs
        .iter()
        .filter(|(fewer, more)| at_healthy(*fewer) < at_healthy(*more));
    [
        Row::equal(
            "configurations in the published order of FP",
            ORDER.len() as f64,
            in_place.count() as f64,
        ),
        Row::equal(
            "pairs in the published order of FP- (if stable over C)",
            pairs.len() as f64,
            in_order.count() as f64,
        ),
    ]
}

/// Returns the pairs of configurations that the paper ranks consistently: for every number of slow
/// agents, healthy agents report at most as many false positives under the first configuration as
/// under the second.
fn stable_pairs() -> Vec<(Components, Components)> {
    let pairs = ORDER.iter().enumerate().flat_map(|(rank, fewer)| {
        let behind = &ORDER[rank + 1..];
        behind.iter().map(|more| (*fewer, *more))
    });
    let is_stable = |(fewer, more): &(Components, Components)| {
        FIGURE_3[*fewer as usize]
            .iter()
            .zip(FIGURE_3[*more as usize])
            .all(|(fewer, more)| *fewer <= more)
    };
    pairs.filter(is_stable).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_without_a_stable_order_are_not_checked() {
        let pairs = stable_pairs();
        assert_eq!(pairs.len(), 7);
        for (fewer, more) in [
            (Components::Lifeguard, Components::LhaSuspicion),
            (Components::Lifeguard, Components::LhaProbe),
            (Components::LhaProbe, Components::Buddy),
        ] {
            assert!(!pairs.contains(&(fewer, more)), "{fewer:?} {more:?}");
        }
    }
}
