//! `foca-sim run`: one scenario with one or more seeds.

use std::path::PathBuf;
use std::process::ExitCode;

use foca_sim::report;
use foca_sim::scenario::{Figure, Outcome, SHIPPED, Scenario};
use serde::Serialize;

use super::Outcome as CommandResult;
use super::batch::run_seeds;
use super::level::LevelArgs;
use super::memory;
use super::paper::check_writable;
use super::scenario_args::ScenarioArgs;
use super::table::{counted, number, preset, print, print_legend};
use super::warnings::warn;
use crate::print::json;

/// Arguments of `foca-sim run`.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    /// List the built-in scenarios
    #[arg(long, exclusive = true)]
    list: bool,
    #[command(flatten)]
    level_args: LevelArgs,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Write an HTML report with plots to FILE
    #[arg(long, value_name = "FILE", value_parser = super::file)]
    report: Option<PathBuf>,
}

/// The output of `--json`.
#[derive(Serialize)]
struct Document<'a> {
    scenario: &'a Scenario,
    figures: &'a [Figure],
    runs: &'a [Outcome],
}

impl Args {
    pub(crate) fn run(self) -> CommandResult {
        if self.list {
            return list();
        }
        let (scenario, source) = self.scenario_args.scenario()?;
        if let Some(file) = &self.report {
            check_writable(file).map_err(|error| format!("cannot write report {error}"))?;
        }
        let (level, seeds) = (self.level_args.level()?, self.scenario_args.seeds);
        memory::announce([&scenario], level, seeds);
        let runs = run_seeds(&scenario, level, seeds, &scenario.name)?;
        let warnings = warn("", &scenario, &source, &runs);
        let figures = runs.figures();
        if let Some(file) = &self.report {
            // People share the report without the terminal's output.
            let command = format!("{}\n{warnings}", command_line());
            let faults = runs.faults.concat();
            let page = report::page_with_faults(&scenario, &runs, &faults, &figures, &command)?;
            std::fs::write(file, page)
                .map_err(|error| format!("cannot write report {}: {error}", file.display()))?;
        }
        if self.json {
            let document = Document {
                scenario: &scenario,
                figures: &figures,
                runs: &runs,
            };
            json(&document)?;
        } else {
            show(&scenario, &runs, &figures);
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn list() -> CommandResult {
    for (name, _) in SHIPPED {
        let scenario = Scenario::shipped(name)?;
        println!("{name:<21} {}", scenario.description);
    }
    Ok(ExitCode::SUCCESS)
}

fn show(scenario: &Scenario, runs: &[Outcome], figures: &[Figure]) {
    match scenario.description.as_str() {
        "" => println!("{}", scenario.name),
        description => println!("{}: {description}", scenario.name),
    }
    println!(
        "{} members, {} after {} of warm-up, {} from seed {}, {} preset",
        scenario.nodes,
        report::watched(scenario, runs),
        scenario.warm_up,
        counted(runs.len() as u64, "run"),
        scenario.seed,
        preset(scenario)
    );
    println!();
    let mut rows = vec![["", "mean", "median", "p99", "max", "never"].map(str::to_owned)];
    rows.extend(figures.iter().map(|figure| {
        let [mean, median, p99, max] =
            [figure.mean, figure.median, figure.p99, figure.max].map(number);
        let never = match figure.missing {
            0 => String::new(),
            missing => missing.to_string(),
        };
        [figure.name.to_owned(), mean, median, p99, max, never]
    }));
    print(&rows);
    print_legend(&rows);
}

/// Returns this process's command line, shell-quoted for the report.
fn command_line() -> String {
    let arguments = std::env::args().skip(1).map(|argument| {
        let plain = |c: char| c.is_ascii_alphanumeric() || "-_=./,:".contains(c);
        if argument.chars().all(plain) {
            argument
        } else {
            format!("'{}'", argument.replace('\'', r"'\''"))
        }
    });
    std::iter::once("foca-sim".to_owned())
        .chain(arguments)
        .collect::<Vec<_>>()
        .join(" ")
}
