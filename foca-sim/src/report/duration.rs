//! Formatting of the measured duration of runs.

use crate::scenario::{Outcome, Scenario};

/// Formats how long the runs were measured: `600s`, or `171 to 179 s of 600s` if they ended early.
#[must_use]
pub fn watched(scenario: &Scenario, runs: &[Outcome]) -> String {
    let planned = scenario.duration;
    let seconds = || runs.iter().map(|run| run.seconds.round());
    let least = seconds().fold(f64::INFINITY, f64::min);
    let most = seconds().fold(0.0, f64::max);
    if least >= planned.0.as_secs_f64().round() {
        planned.to_string()
    } else if least < most {
        format!("{least} to {most} s of {planned}")
    } else {
        format!("{most} s of {planned}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{System, run};

    #[test]
    fn early_end_is_shown() {
        let scenario = Scenario::shipped("crash")
            .unwrap()
            .with_changes(&["nodes=4", "duration=300s"])
            .unwrap();
        let mut runs = vec![run(&scenario, System::Ours, 1, &mut |_| {}).unwrap(); 2];
        let mut format = |seconds: [f64; 2]| {
            runs[0].seconds = seconds[0];
            runs[1].seconds = seconds[1];
            watched(&scenario, &runs)
        };
        assert_eq!(format([300.0, 300.0]), "300s");
        assert_eq!(format([17.2, 16.9]), "17 s of 300s");
        assert_eq!(format([17.2, 300.0]), "17 to 300 s of 300s");
    }
}
