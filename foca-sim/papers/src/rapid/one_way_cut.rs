//! Rapid figure 9: ten of 1,000 processes lose all inbound traffic for 20 s out of every 40.

use std::time::Duration;

use super::views::{DownEvents, FAULTY, MEMBERS, ViewSizes, Views, cluster, is_faulty, plot};
use crate::cluster::Id;
use crate::{Experiment, Row, Run, Table};

pub(crate) const EXPERIMENT: Experiment = Experiment {
    name: "rapid-one-way-cut",
    has_plot: true,
    summary: "Rapid figure 9: ten of 1,000 processes repeatedly lose all inbound traffic",
    table,
};

/// Duration of each phase of the experiment, which alternates between a partitioned and a healed
/// network.
const PHASE: Duration = Duration::from_secs(20);

/// The result of one run, with the healthy members' views at the end of each phase.
struct Outcome {
    cut: Vec<Views>,
    clear: Vec<Views>,
    sizes: ViewSizes,
    healthy_down: u64,
}

const NOTE: &str = "Rapid removes a process permanently, whereas here a recovered member rejoins. \
    Views are therefore checked at the end of each cut and only shown at the end of \
    each healed phase. memberlist removed fewer than ten and oscillated between 991 \
    and 1,000 members.";

fn table(run: &Run<'_>) -> Table {
    let members = run.pick(120, 1_000, 1_000) as usize;
    let seeds = run.pick(1, 2, 5);
    let cycles = run.pick(3, 4, 21);
    let runs = run.seeds("flapping cuts", seeds, |seed| {
        outcome(seed, members, cycles)
    });

    let cuts: Vec<&Views> = runs.iter().flat_map(|run| &run.cut).collect();
    let clears: Vec<&Views> = runs.iter().flat_map(|run| &run.clear).collect();
    let exact = cuts.iter().filter(|views| views.are_exact(members)).count();
    let whole = |views: &&&Views| views.distinct == 1 && views.sizes == (members, members);
    let back = clears.iter().filter(whole).count();
    let distinct =
        |all: &[&Views]| all.iter().map(|views| views.distinct).max().unwrap_or(0) as f64;
    let missing: usize = cuts
        .iter()
        .chain(&clears)
        .map(|views| views.healthy_missing)
        .sum();
    let false_removals: u64 = runs.iter().map(|run| run.healthy_down).sum();

    Table {
        name: EXPERIMENT.name,
        plot: plot(
            "Ten members receive nothing for 20 s of every 40 s (Rapid experiment, simulated)",
            runs[0].sizes.lines("").to_vec(),
        ),
        source: "Rapid (ATC 2018), figure 9",
        setup: format!(
            "Ten of N = {members} receive nothing for 20 s and everything for 20 s, {cycles} times (published: N = \
             {MEMBERS}, to 950 s); Config::lan(), one-way 0.5 to 2 ms, {seeds} runs"
        ),
        rows: vec![
            Row::equal(
                "cuts at whose end all healthy members removed exactly the ten",
                cuts.len() as f64,
                exact as f64,
            ),
            Row::equal(
                "distinct views at the end of a cut, max",
                1.0,
                distinct(&cuts),
            ),
            Row::equal(
                "healthy members missing in a view when a phase ends",
                0.0,
                missing as f64,
            ),
            Row::equal(
                "healthy members removed, all runs",
                0.0,
                false_removals as f64,
            ),
            Row::new(
                "healed phases that end with full membership",
                None,
                back as f64,
            )
            .digits(0)
            .detail(format!("of {}", clears.len())),
            Row::new(
                "distinct views at the end of a healed phase, max",
                None,
                distinct(&clears),
            )
            .digits(0),
        ],
        notes: vec![NOTE.to_owned()],
    }
}

fn outcome(seed: u64, members: usize, cycles: u64) -> Outcome {
    let mut cluster = cluster(seed, members);
    let mut cut = Vec::new();
    let mut clear = Vec::new();
    let mut reports = DownEvents::default();
    let mut sizes = ViewSizes::default();
    for _ in 0..cycles {
        cluster.network.partition(|_, to: &Id| is_faulty(to));
        sizes.record(&mut cluster, members, PHASE);
        cut.push(Views::sample(&cluster, members));
        cluster.network.heal();
        sizes.record(&mut cluster, members, PHASE);
        clear.push(Views::sample(&cluster, members));
        reports.read(&cluster);
    }
    debug_assert!(cut.iter().all(|views| views.exact <= members - FAULTY));
    Outcome {
        cut,
        clear,
        sizes,
        healthy_down: reports.healthy_down,
    }
}
