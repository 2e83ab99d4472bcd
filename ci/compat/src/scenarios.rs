//! Shipped scenarios.

use foca_sim::scenario::{Figure, Outcome, Scenario, run_members};

use crate::mixed::{Mixed, Uses};

/// Runs of each scenario.
const RUNS: u64 = 5;

/// A shipped scenario, and the most that its 99th percentile of the first verdict may be, in seconds.
const SCENARIOS: [(&str, Option<f64>); 6] = [
    ("crash", Some(8.0)),
    ("quiet", None),
    ("loss-10", None),
    ("blocked", None),
    ("partition", None),
    ("rolling-restart", None),
];

/// Whether all keep to their limits.
pub(crate) fn hold() -> bool {
    let mut all_hold = true;
    for (name, first_max) in SCENARIOS {
        let scenario = Scenario::shipped(name).expect("a scenario that ships");
        let runs = (1..=RUNS).map(|seed| {
            run_members::<Mixed>(&scenario, &Uses::Membership, seed, &mut |_| {}).expect("a run")
        });
        let runs: Vec<Outcome> = runs.collect();
        let falsely: u64 = runs.iter().map(|it| it.tallies.declarations_false).sum();
        let wrong = runs.iter().filter(|it| !it.complete_at_end).count();
        let crashes = runs.iter().flat_map(|it| &it.detections);
        let crashes = crashes.filter(|it| !it.graceful && !it.returned);
        let first = Figure::of("", crashes.map(|it| it.first_seconds)).p99;
        let holds = falsely == 0 && wrong == 0 && first_max.is_none_or(|max| first <= max);
        all_hold &= holds;
        let time = first_max.map_or_else(String::new, |_| format!(", first verdict {first:.1} s"));
        let verdict = if holds { "holds" } else { "MISSED" };
        println!("{name}: {falsely} false declarations, {wrong} wrong views{time}: {verdict}");
    }
    all_hold
}
