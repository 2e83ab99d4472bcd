//! Statistics over the runs of an experiment.

use foca_sim::scenario::{Detection, Figure, Newcomer, Outcome};

use crate::command::batch::Runs;

pub(super) type Statistic = fn(&Figure) -> f64;

pub(super) const fn median(figure: &Figure) -> f64 {
    figure.median
}

pub(super) const fn p99(figure: &Figure) -> f64 {
    figure.p99
}

pub(super) const fn longest(figure: &Figure) -> f64 {
    figure.max
}

pub(super) fn mean(outcomes: &Runs, value: fn(&Outcome) -> f64) -> Option<f64> {
    Some(Figure::of("", outcomes.iter().map(|run| Some(value(run)))).mean)
}

pub(super) fn declarations(outcomes: &Runs) -> Option<f64> {
    mean(outcomes, |run| run.tallies.declarations_false as f64)
}

pub(super) fn downs(outcomes: &Runs) -> Option<f64> {
    mean(outcomes, |run| run.tallies.downs_false as f64)
}

pub(super) fn wrongly_down(outcomes: &Runs) -> Option<f64> {
    mean(outcomes, |run| run.tallies.wrongly_down_seconds)
}

pub(super) fn changes(outcomes: &Runs) -> Option<f64> {
    mean(outcomes, |run| run.tallies.identity_changes as f64)
}

pub(super) fn bytes(outcomes: &Runs) -> Option<f64> {
    mean(outcomes, |run| run.bytes_per_node_second)
}

pub(super) fn first(outcomes: &Runs, statistic: Statistic) -> Option<f64> {
    detected(outcomes, statistic, |detection| detection.first_seconds)
}

pub(super) fn informed(outcomes: &Runs, statistic: Statistic) -> Option<f64> {
    detected(outcomes, statistic, |detection| detection.all_seconds)
}

fn detected(
    outcomes: &Runs,
    statistic: Statistic,
    value: fn(&Detection) -> Option<f64>,
) -> Option<f64> {
    let detections = outcomes.iter().flat_map(|outcome| &outcome.detections);
    // Skip crashes of members that no peer listed, since there was nothing to detect.
    let detections = detections.filter(|detection| !detection.unseen);
    finite(&Figure::of("", detections.map(value)), statistic)
}

/// Counts the crashes that no peer detected, even though some running peer listed the crashed
/// member.
pub(super) fn never_declared(outcomes: &Runs) -> usize {
    let crashes = outcomes.iter().flat_map(|outcome| &outcome.detections);
    let never = crashes.filter(|detection| detection.first_seconds.is_none() && !detection.unseen);
    never.count()
}

pub(super) fn listed(outcomes: &Runs, statistic: Statistic) -> Option<f64> {
    let seconds = outcomes.iter().map(|run| run.listed_seconds);
    finite(&Figure::of("", seconds), statistic)
}

pub(super) fn converged(outcomes: &Runs, statistic: Statistic) -> Option<f64> {
    let seconds = outcomes.iter().map(|run| run.heal_seconds);
    finite(&Figure::of("", seconds), statistic)
}

pub(super) fn knows_all(runs: &Runs, statistic: Statistic) -> Option<f64> {
    let seconds = runs
        .newcomers
        .iter()
        .map(|newcomer| newcomer.knows_all_seconds);
    finite(&Figure::of("", seconds), statistic)
}

/// Measures the time until 99.9 % of all member pairs know each other.
pub(super) fn nearly_converged(outcomes: &Runs, statistic: Statistic) -> Option<f64> {
    let seconds = outcomes.iter().map(|run| {
        let all = run.samples.last()?.running;
        let mut samples = run.samples.iter();
        let nearly_converged =
            samples.find(|sample| sample.running == all && sample.completeness >= 0.999)?;
        Some(nearly_converged.at_seconds)
    });
    finite(&Figure::of("", seconds), statistic)
}

/// Returns the percentage of runs in which joining took 2.5 s or more. `seconds` selects which join
/// time is used.
pub(super) fn late(runs: &Runs, seconds: fn(&Newcomer) -> Option<f64>) -> Option<f64> {
    let is_late = |newcomer: &&Newcomer| seconds(newcomer).is_none_or(|time| time >= 2.5);
    let late = runs.newcomers.iter().filter(is_late).count();
    Some(late as f64 * 100.0 / runs.newcomers.len() as f64)
}

/// Returns the statistic, or `None` if it is infinite or undefined.
fn finite(figure: &Figure, statistic: Statistic) -> Option<f64> {
    Some(statistic(figure)).filter(|value| value.is_finite())
}
