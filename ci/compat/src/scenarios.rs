//! The built-in simulator scenarios, run on mixed-version clusters.

use foca_sim::scenario::{Figure, Outcome, Scenario, run_members};

use crate::features::Features;
use crate::mixed::Mixed;

/// Runs of each scenario.
const RUNS: u64 = 5;

/// Each scenario, with the limit in seconds for the 99th percentile of the first Down verdict.
const SCENARIOS: [(&str, Option<f64>); 6] = [
    ("crash", Some(8.0)),
    ("quiet", None),
    ("loss-10", None),
    ("blocked", None),
    ("partition", None),
    ("rolling-restart", None),
];

/// Returns whether all scenarios meet their limits.
pub(crate) fn all_pass() -> bool {
    let mut passed = true;
    for (name, first_max) in SCENARIOS {
        let scenario = Scenario::shipped(name).expect("a scenario that ships");
        let runs = (1..=RUNS).map(|seed| {
            run_members::<Mixed>(&scenario, &Features::Membership, seed, &mut |_| {})
                .expect("a run")
        });
        let runs: Vec<Outcome> = runs.collect();
        let false_verdicts: u64 = runs.iter().map(|run| run.tallies.declarations_false).sum();
        let wrong = runs.iter().filter(|run| !run.complete_at_end).count();
        let crashes = runs.iter().flat_map(|run| &run.detections);
        let crashes = crashes.filter(|crash| !crash.graceful && !crash.returned);
        let first = Figure::of("", crashes.map(|crash| crash.first_seconds)).p99;
        let passes = false_verdicts == 0 && wrong == 0 && first_max.is_none_or(|max| first <= max);
        passed &= passes;
        let time = first_max.map_or_else(String::new, |_| format!(", first verdict {first:.1} s"));
        let verdict = if passes { "holds" } else { "MISSED" };
        println!(
            "{name}: {false_verdicts} false declarations, {wrong} wrong views{time}: {verdict}"
        );
    }
    passed
}
