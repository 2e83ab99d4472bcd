//! Counts how often agents declare a healthy agent down while others are slow.

use super::anomaly::CONCURRENT;
use super::configuration::{Configuration, Parts};
use super::interval::{FalseDowns, false_downs};
use super::bootstrap::{PUBLISHED_REPEATS, at_healthy_percent};
use crate::sample::Sample;
use crate::{Experiment, Plot, Row, Run, Table, Tolerance};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "lifeguard-false-positives",
    has_plot: true,
    summary: "Lifeguard table IV: healthy agents taken for failed, in percent of SWIM's",
    table,
};

/// Figure 2 decoded, the sums of which are table IV: false positives by C over 480 runs each, for each of [`Parts::ALL`].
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

/// Figure 3 decoded: the same at agents without anomaly.
const FIGURE_3: [[u32; 9]; 5] = [
    [24, 9, 43, 40, 90, 204, 183, 276, 458],
    [2, 1, 3, 7, 57, 43, 57, 157, 109],
    [0, 1, 2, 4, 9, 10, 11, 18, 34],
    [1, 5, 12, 24, 45, 63, 96, 159, 186],
    [0, 1, 4, 2, 0, 6, 4, 3, 5],
];

/// Runs behind each of those numbers.
const PUBLISHED_RUNS: f64 = 480.0;

/// The number of slow agents in the short form.
const SHORT: [usize; 1] = [16];

/// The range of SWIM's false positives in percent, fixed around table IV: 67.72, 3.00, 94.08 and 1.53 %.
const fn band(parts: Parts) -> Tolerance {
    match parts {
        Parts::Swim => Tolerance::Unjudged,
        Parts::LhaProbe => Tolerance::Band(55.0, 80.0),
        Parts::LhaSuspicion => Tolerance::Band(2.0, 5.0),
        Parts::Buddy => Tolerance::Band(85.0, 105.0),
        Parts::Lifeguard => Tolerance::Band(1.0, 3.0),
    }
}

/// The same at healthy agents. Only the Buddy System has enough of them for a range; of the others only the order is
/// judged.
const fn band_at_healthy(parts: Parts) -> Tolerance {
    match parts {
        Parts::Buddy => Tolerance::Band(35.0, 55.0),
        Parts::Swim | Parts::LhaProbe | Parts::LhaSuspicion | Parts::Lifeguard => {
            Tolerance::Unjudged
        }
    }
}

/// Mean numbers per run.
struct Means {
    anywhere: f64,
    at_healthy: f64,
}

/// The runs of one configuration, and the published figures for the same C.
struct Measured {
    parts: Parts,
    runs: Vec<FalseDowns>,
    ours: Means,
    published: Means,
}

fn table(run: &Run<'_>) -> Table {
    let (concurrent, repeats) = match run.pick(0, 4, 10) {
        0 => (&SHORT[..], 1),
        repeats => (&CONCURRENT[..], repeats),
    };
    let all = Parts::ALL.map(|parts| {
        let runs = false_downs(run, Configuration::usual(parts), concurrent, repeats);
        Measured {
            parts,
            ours: means(runs.iter()),
            published: published(parts, concurrent),
            runs,
        }
    });
    let mut rows = by_concurrency(&all[0].runs, concurrent);
    rows.extend(all.iter().flat_map(absolute));
    rows.extend(relative(&all, repeats));
    rows.extend(order(&all));
    let count: usize = all.iter().map(|it| it.runs.len()).sum();
    Table {
        name: EXPERIMENT.name,
        plot: Some(by_concurrency_plot(&all, concurrent)),
        source: "Lifeguard (arXiv 1707.00788v2), table IV and figures 2 and 3, Interval experiment",
        setup: format!(
            "128 agents, C = {concurrent:?} of them blocked again and again for 120 s, all 48 pairs of D and I, \
             {repeats} runs a cell: {count} runs (published: 9 C, 10 runs a cell, 21,600 runs); α = 5, β = 6"
        ),
        rows,
        notes: vec![
            "Published figures are those of the same C. What the paper leaves open was chosen on the SWIM row, which is \
             therefore not judged."
                .to_owned(),
        ],
    }
}

fn means<'a>(runs: impl Iterator<Item = &'a FalseDowns> + Clone) -> Means {
    let mean = |figure: fn(&FalseDowns) -> u64| {
        let counts = runs.clone().map(|run| figure(run) as f64);
        counts.collect::<Sample>().mean()
    };
    Means {
        anywhere: mean(|run| run.anywhere),
        at_healthy: mean(|run| run.at_healthy),
    }
}

/// Mean false positives of the runs with this many slow agents.
fn anywhere(runs: &[FalseDowns], concurrent: usize) -> f64 {
    let of_size = runs.iter().filter(|run| run.concurrent == concurrent);
    means(of_size).anywhere
}

fn published(parts: Parts, concurrent: &[usize]) -> Means {
    let mean = |figure: &[[u32; 9]; 5]| {
        let cells = CONCURRENT.into_iter().zip(figure[parts as usize]);
        let cells = cells.filter(|(c, _)| concurrent.contains(c));
        cells
            .map(|(_, count)| f64::from(count) / PUBLISHED_RUNS)
            .collect::<Sample>()
            .mean()
    };
    Means {
        anywhere: mean(&FIGURE_2),
        at_healthy: mean(&FIGURE_3),
    }
}

fn by_concurrency(swim: &[FalseDowns], concurrent: &[usize]) -> Vec<Row> {
    let row = |c: &usize| {
        let figure = published(Parts::Swim, &[*c]).anywhere;
        let name = format!("SWIM, C = {c}: FP a run");
        Row::new(name, figure, anywhere(swim, *c)).digits(1)
    };
    concurrent.iter().map(row).collect()
}

fn by_concurrency_plot(all: &[Measured], concurrent: &[usize]) -> Plot {
    let shown = [Parts::Swim, Parts::LhaProbe, Parts::Lifeguard];
    let lines = shown.into_iter().flat_map(|parts| {
        let line = |name: &str, figure: &dyn Fn(usize) -> f64| {
            let points = concurrent.iter().map(|c| (*c as f64, figure(*c)));
            (format!("{}, {name}", parts.name()), points.collect())
        };
        [
            line("published", &|c| published(parts, &[c]).anywhere),
            line("ours", &|c| anywhere(&all[parts as usize].runs, c)),
        ]
    });
    Plot {
        across: "slow agents, C",
        up: "false positives a run",
        lines: lines.collect(),
    }
}

fn absolute(it: &Measured) -> [Row; 2] {
    let row = |what, figure: fn(&Means) -> f64| {
        let name = format!("{}: {what} a run", it.parts.name());
        Row::new(name, figure(&it.published), figure(&it.ours))
    };
    [
        row("FP", |means| means.anywhere).digits(2),
        row("FP-", |means| means.at_healthy).digits(4),
    ]
}

fn relative(all: &[Measured; 5], repeats: u64) -> Vec<Row> {
    let [swim, others @ ..] = all;
    let rows = others.iter().flat_map(|it| {
        let row = |what, figure: fn(&Means) -> f64| {
            let name = format!("{}: {what}, % of SWIM", it.parts.name());
            let published = figure(&it.published) / figure(&swim.published);
            let ours = figure(&it.ours) / figure(&swim.ours);
            Row::new(name, 100.0 * published, 100.0 * ours).digits(2)
        };
        [
            row("FP", |means| means.anywhere).within(band(it.parts)),
            row("FP-", |means| means.at_healthy)
                .within(band_at_healthy(it.parts))
                .detail(chance(&it.runs, &swim.runs, repeats)),
        ]
    });
    rows.collect()
}

/// False positives at healthy agents, in percent of those of `base`: the range that holds 95 % of experiments of the
/// published size. Empty with a single run of each cell.
fn chance(runs: &[FalseDowns], base: &[FalseDowns], repeats: u64) -> String {
    if repeats < 2 {
        return String::new();
    }
    let experiments = at_healthy_percent(runs, base, repeats);
    let [least, most] = [2.5, 97.5].map(|percent| experiments.percentile(percent));
    format!("{least:.0} to {most:.0} with {PUBLISHED_REPEATS} runs a cell")
}

/// The configurations of table IV, from the fewest false positives to the most.
const ORDER: [Parts; 5] = [
    Parts::Lifeguard,
    Parts::LhaSuspicion,
    Parts::LhaProbe,
    Parts::Buddy,
    Parts::Swim,
];

/// The whole order of false positives is judged. Those at healthy agents come in bursts, because many agents believe
/// one declaration, and their order changes with C in the publication. So only pairs with a constant order are judged.
fn order(all: &[Measured]) -> [Row; 2] {
    let mut sorted: Vec<&Measured> = all.iter().collect();
    sorted.sort_by(|a, b| {
        let by_count = a.ours.anywhere.total_cmp(&b.ours.anywhere);
        by_count.then(a.parts.cmp(&b.parts))
    });
    let places = sorted.iter().zip(ORDER);
    let in_place = places.filter(|(ours, parts)| ours.parts == *parts);
    let pairs = lasting_pairs();
    let at_healthy = |parts: Parts| all[parts as usize].ours.at_healthy;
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
            "pairs in the order of FP- published for every C",
            pairs.len() as f64,
            in_order.count() as f64,
        ),
    ]
}

/// Pairs of configurations of which the first never has more false positives at healthy agents.
fn lasting_pairs() -> Vec<(Parts, Parts)> {
    let pairs = ORDER.iter().enumerate().flat_map(|(place, fewer)| {
        let behind = &ORDER[place + 1..];
        behind.iter().map(|more| (*fewer, *more))
    });
    let lasts = |(fewer, more): &(Parts, Parts)| {
        let with_each = FIGURE_3[*fewer as usize]
            .iter()
            .zip(FIGURE_3[*more as usize]);
        { with_each }.all(|(fewer, more)| *fewer <= more)
    };
    pairs.filter(lasts).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_without_a_lasting_order_are_not_judged() {
        let pairs = lasting_pairs();
        assert_eq!(pairs.len(), 7);
        for (fewer, more) in [
            (Parts::Lifeguard, Parts::LhaSuspicion),
            (Parts::Lifeguard, Parts::LhaProbe),
            (Parts::LhaProbe, Parts::Buddy),
        ] {
            assert!(!pairs.contains(&(fewer, more)), "{fewer:?} {more:?}");
        }
    }
}
