//! Statistics over the runs of an experiment.

use foca_sim::scenario::{Detection, Figure, Newcomer, Outcome};

use crate::command::batch::Runs;

pub(super) type Of = fn(&Figure) -> f64;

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
    Some(Figure::of("", outcomes.iter().map(|it| Some(value(it)))).mean)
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

pub(super) fn first(outcomes: &Runs, of: Of) -> Option<f64> {
    detected(outcomes, of, |it| it.first_seconds)
}

pub(super) fn informed(outcomes: &Runs, of: Of) -> Option<f64> {
    detected(outcomes, of, |it| it.all_seconds)
}

fn detected(outcomes: &Runs, of: Of, value: fn(&Detection) -> Option<f64>) -> Option<f64> {
    let detections = outcomes.iter().flat_map(|outcome| &outcome.detections);
    // Skip crashes of members that no peer listed, since there was nothing to detect.
    let detections = detections.filter(|it| !it.unseen);
    come(&Figure::of("", detections.map(value)), of)
}

/// Counts the crashes that went undetected although some peer listed the member.
pub(super) fn never_declared(outcomes: &Runs) -> usize {
    let crashes = outcomes.iter().flat_map(|outcome| &outcome.detections);
    let never = crashes.filter(|it| it.first_seconds.is_none() && !it.unseen);
    never.count()
}

pub(super) fn listed(outcomes: &Runs, of: Of) -> Option<f64> {
    let seconds = outcomes.iter().map(|it| it.listed_seconds);
    come(&Figure::of("", seconds), of)
}

pub(super) fn righted(outcomes: &Runs, of: Of) -> Option<f64> {
    let seconds = outcomes.iter().map(|it| it.heal_seconds);
    come(&Figure::of("", seconds), of)
}

pub(super) fn knows_all(runs: &Runs, of: Of) -> Option<f64> {
    let seconds = runs.newcomers.iter().map(|it| it.knows_all_seconds);
    come(&Figure::of("", seconds), of)
}

/// Measures the time until 99.9 % of all member pairs know each other.
pub(super) fn nearly(outcomes: &Runs, of: Of) -> Option<f64> {
    let seconds = outcomes.iter().map(|run| {
        let all = run.samples.last()?.running;
        let mut samples = run.samples.iter();
        let nearly = samples.find(|it| it.running == all && it.completeness >= 0.999)?;
        Some(nearly.at_seconds)
    });
    come(&Figure::of("", seconds), of)
}

/// Returns the percentage of runs in which the join time `seconds` was 2.5 s or more.
pub(super) fn late(runs: &Runs, seconds: fn(&Newcomer) -> Option<f64>) -> Option<f64> {
    let is_late = |it: &&Newcomer| seconds(it).is_none_or(|it| it >= 2.5);
    let late = runs.newcomers.iter().filter(is_late).count();
    Some(late as f64 * 100.0 / runs.newcomers.len() as f64)
}

/// Returns the statistic, or `None` if it is infinite or undefined.
fn come(figure: &Figure, of: Of) -> Option<f64> {
    Some(of(figure)).filter(|value| value.is_finite())
}
