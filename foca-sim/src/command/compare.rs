//! `foca-sim compare`: one scenario on this implementation and on `foca` 2.0.0.

use std::process::ExitCode;

use foca_sim::scenario::Figure;
use serde::Serialize;

use super::Outcome as CommandResult;
use super::batch::run_seeds;
use super::level::Level;
use super::scenario_args::ScenarioArgs;
use super::table::{counted, number, preset, print, print_legend};
use super::warnings::warn;
use crate::print::json;

/// Arguments of `foca-sim compare`.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

/// The output of `--json`.
#[derive(Serialize)]
struct Document {
    ours: Vec<Figure>,
    published: Vec<Figure>,
}

impl Args {
    pub(crate) fn run(self) -> CommandResult {
        let (scenario, source) = self.scenario_args.scenario()?;
        // Run foca 2.0.0 first, to fail fast without the `peers` feature.
        let runs = |level, title| run_seeds(&scenario, level, self.scenario_args.seeds, title);
        let published = runs(Level::Peer, "foca 2.0.0")?.figures();
        let our_runs = runs(Level::Foca, "ours")?;
        warn("", &scenario, &source, &our_runs);
        let ours = our_runs.figures();
        let document = Document { ours, published };

        if self.json {
            json(&document)?;
            return Ok(ExitCode::SUCCESS);
        }

        println!(
            "{}, {} members, {} preset, {}",
            scenario.name,
            scenario.nodes,
            preset(&scenario),
            counted(self.scenario_args.seeds, "run")
        );
        println!();

        let header = [
            "",
            "ours: mean",
            "median",
            "p99",
            "foca 2.0.0: mean",
            "median",
            "p99",
        ];
        let mut rows = vec![header.map(str::to_owned).to_vec()];
        for ours in &document.ours {
            let theirs = document
                .published
                .iter()
                .find(|figure| figure.name == ours.name);
            let mut row = vec![ours.name.to_owned()];
            row.extend(cells(Some(ours)));
            row.extend(cells(theirs));
            rows.push(row);
        }
        print(&rows);
        print_legend(&rows);
        Ok(ExitCode::SUCCESS)
    }
}

fn cells(figure: Option<&Figure>) -> [String; 3] {
    match figure {
        Some(figure) => [figure.mean, figure.median, figure.p99].map(number),
        None => ["-"; 3].map(str::to_owned),
    }
}
