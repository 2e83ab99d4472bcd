//! `foca-sim goals`: measurements of the failure detector against its performance goals.

mod experiments;
mod figures;
mod table_row;

use std::process::ExitCode;

use foca_sim::scenario::{Scenario, ScenarioError};

use self::experiments::{EXPERIMENTS, Experiment};
use self::table_row::Row;
use super::Outcome as CommandResult;
use super::batch::run_seeds;
use super::level::Level;

/// Arguments of `foca-sim goals`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Runs per experiment [default: varies by experiment, several minutes in total]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    runs: Option<u64>,
    /// Run only experiments whose name contains one of these strings (comma-separated)
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Also run foca 2.0.0 for comparison (requires the `peers` feature)
    #[arg(long)]
    with_peer: bool,
    /// Override a scenario key or protocol setting, as in `run`
    #[arg(long = "set", value_name = "KEY=VALUE")]
    changes: Vec<String>,
    /// Print the table as Markdown
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

impl Args {
    pub(crate) fn run(self) -> CommandResult {
        let wanted = |name: &str| {
            let named = |part: &String| name.contains(part.as_str());
            self.only.is_empty() || self.only.iter().any(named)
        };
        let experiments: Vec<&Experiment> = EXPERIMENTS
            .iter()
            .filter(|experiment| wanted(experiment.name))
            .collect();
        if experiments.is_empty() {
            let names: Vec<&str> = EXPERIMENTS
                .iter()
                .map(|experiment| experiment.name)
                .collect();
            return Err(format!(
                "no experiment matches --only; available: {}",
                names.join(", ")
            )
            .into());
        }

        // Validate all scenarios before starting any long run.
        let scenarios = experiments
            .iter()
            .map(|experiment| self.scenario(experiment))
            .collect::<Result<Vec<_>, _>>()?;
        let mut rows = vec![];
        for (experiment, scenario) in experiments.into_iter().zip(&scenarios) {
            let more = self.run_experiment(experiment, scenario)?;
            self.show(rows.is_empty(), &more);
            rows.extend(more);
        }

        if self.json {
            let rows: Vec<_> = rows.iter().map(Row::to_json).collect();
            println!("{}", serde_json::to_string_pretty(&rows)?);
        }
        let all_hold = rows.iter().all(|row| row.holds() != Some(false));
        Ok(ExitCode::from(u8::from(!all_hold)))
    }

    /// Prints an experiment's rows, preceded by the header if `is_first`.
    fn show(&self, is_first: bool, rows: &[Row]) {
        if rows.iter().any(|row| row.holds() == Some(false)) {
            crate::print::record_failure();
        }
        if self.json {
            return;
        }
        if is_first {
            self.print_header();
        }
        for (n, row) in rows.iter().enumerate() {
            println!("{}", self.line(row.cells(n == 0)));
        }
    }

    fn scenario(&self, experiment: &Experiment) -> Result<Scenario, ScenarioError> {
        let mut changes: Vec<String> = experiment.changes.iter().map(ToString::to_string).collect();
        changes.extend(self.changes.iter().cloned());
        Scenario::shipped(experiment.scenario)?.with_changes(&changes)
    }

    fn run_experiment(
        &self,
        experiment: &Experiment,
        scenario: &Scenario,
    ) -> Result<Vec<Row>, ScenarioError> {
        let runs = self.runs.unwrap_or(experiment.runs);
        // Run foca 2.0.0 first, to fail fast without the `peers` feature.
        let theirs = if self.with_peer {
            Some(run_seeds(scenario, Level::Peer, runs, experiment.name)?)
        } else {
            None
        };
        let ours = run_seeds(scenario, Level::Foca, runs, experiment.name)?;
        let rows = experiment.targets.iter().map(|target| Row {
            experiment: experiment.name,
            runs,
            target,
            ours: (target.measure)(&ours),
            theirs: theirs.as_ref().map(target.measure),
        });
        Ok(rows.collect())
    }

    fn print_header(&self) {
        let header = [
            "experiment",
            "figure",
            "goal",
            "ours",
            "foca 2.0.0",
            "verdict",
        ];
        println!("{}", self.line(header));
        if self.markdown {
            println!("|---|---|---:|---:|---:|---|");
        }
    }

    fn line<S: AsRef<str>>(&self, cells: [S; 6]) -> String {
        let [name, figure, goal, ours, theirs, verdict] = cells.each_ref().map(AsRef::as_ref);
        if self.markdown {
            format!("| {name} | {figure} | {goal} | {ours} | {theirs} | {verdict} |")
        } else {
            format!("{name:<30} {figure:<42} {goal:>8} {ours:>10} {theirs:>12}  {verdict}")
        }
    }
}
