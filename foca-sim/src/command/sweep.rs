//! `foca-sim sweep`: a parameter sweep over one scenario.

use std::process::ExitCode;

use foca_sim::scenario::{Figure, check_agents};
use serde::Serialize;

use super::Outcome as CommandResult;
use super::batch::run_seeds;
use super::level::{Level, LevelArgs};
use super::memory;
use super::scenario_args::ScenarioArgs;
use super::table::{number, print, print_legend};
use super::warnings::warn;
use crate::print::json;

/// Arguments of `foca-sim sweep`.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    /// Key to vary and its values, e.g. `faults.block.for=1s,2s,4s`; repeat to run every
    /// combination
    #[arg(long, value_name = "KEY=VALUE,VALUE,...", required = true)]
    vary: Vec<String>,
    #[command(flatten)]
    level_args: LevelArgs,
    /// Run foca 2.0.0 instead of this implementation (requires the `peers` feature)
    #[arg(long, conflicts_with = "level")]
    peer: bool,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

/// The results for one combination of values.
#[derive(Serialize)]
struct Column {
    changes: Vec<String>,
    figures: Vec<Figure>,
}

/// Maximum number of combinations in a sweep.
const COLUMNS_MAX: usize = 256;

impl Args {
    pub(crate) fn run(self) -> CommandResult {
        let (scenario, mut source) = self.scenario_args.scenario()?;
        let level = self.level_args.level()?;
        let level = if self.peer { Level::Peer } else { level };
        let grid = grid(&self.vary)?;
        // Validate all scenarios before starting any long run.
        let scenarios = grid
            .iter()
            .map(|changes| scenario.with_changes(changes))
            .collect::<Result<Vec<_>, _>>()?;
        if matches!(level, Level::Agent | Level::AgentWithTags(_)) {
            scenarios.iter().try_for_each(check_agents)?;
        }
        memory::announce(&scenarios, level, self.scenario_args.seeds);
        let mut columns = Vec::new();
        for (changes, scenario) in grid.into_iter().zip(scenarios) {
            let title = changes.join(" ");
            let runs = run_seeds(&scenario, level, self.scenario_args.seeds, &title)?;
            // Every column changes the same keys, so these override the previous ones.
            source.changes.extend_from_slice(&changes);
            warn(&format!("{title}: "), &scenario, &source, &runs);
            columns.push(Column {
                changes,
                figures: runs.figures(),
            });
        }
        if self.json {
            json(&columns)?
        } else {
            show(&columns)
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Expands the `--vary` arguments into their Cartesian product.
fn grid(vary: &[String]) -> Result<Vec<Vec<String>>, String> {
    let mut grid = vec![Vec::new()];
    for one in vary {
        let (key, values) = one
            .split_once('=')
            .filter(|(key, values)| !key.is_empty() && !split(values).contains(&""))
            .ok_or_else(|| format!("invalid `--vary {one}`: expected KEY=VALUE,VALUE,..."))?;
        let extend = |changes: &Vec<String>| {
            let changes = changes.clone();
            split(values)
                .into_iter()
                .map(move |value| [changes.as_slice(), &[format!("{key}={value}")]].concat())
                .collect::<Vec<_>>()
        };
        grid = grid.iter().flat_map(extend).collect();
        if grid.len() > COLUMNS_MAX {
            return Err(format!("more than {COLUMNS_MAX} combinations"));
        }
    }
    Ok(grid)
}

/// Splits values at commas outside of TOML lists, tables and strings.
fn split(values: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let mut quote = None;
    let separates = |c: char| {
        match (c, quote) {
            ('"' | '\'', None) => quote = Some(c),
            (_, Some(opened)) if opened == c => quote = None,
            (_, Some(_)) => {}
            ('[' | '{', None) => depth += 1,
            (']' | '}', None) => depth = depth.saturating_sub(1),
            _ => {}
        }
        c == ',' && depth == 0 && quote.is_none()
    };
    values.split(separates).map(str::trim).collect()
}

/// Prints medians of times and means of everything else, one column for each combination.
fn show(columns: &[Column]) {
    let mut names: Vec<&str> = Vec::new();
    for figure in columns.iter().flat_map(|column| &column.figures) {
        if !names.contains(&figure.name) {
            names.push(figure.name);
        }
    }
    let mut header = vec!["times: median, others: mean".to_owned()];
    header.extend(columns.iter().map(|column| {
        let values = column
            .changes
            .iter()
            .filter_map(|change| change.split_once('='));
        values.map(|(_, value)| value).collect::<Vec<_>>().join(" ")
    }));
    let mut rows = vec![header];
    for name in names {
        let mut row = vec![name.to_owned()];
        row.extend(columns.iter().map(|column| {
            let figure = column.figures.iter().find(|figure| figure.name == name);
            figure.map_or_else(String::new, |figure| number(figure.typical()))
        }));
        rows.push(row);
    }
    print(&rows);
    print_legend(&rows);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_variations_make_a_grid() {
        let vary = ["a=1,2", "b.c=x,y"].map(str::to_owned);
        let expected = [
            ["a=1", "b.c=x"],
            ["a=1", "b.c=y"],
            ["a=2", "b.c=x"],
            ["a=2", "b.c=y"],
        ];
        assert_eq!(grid(&vary).unwrap(), expected);
        assert!(grid(&["a".to_owned()]).is_err());
        assert!(grid(&["a=".to_owned()]).is_err());
        assert!(grid(&["a=1,,2".to_owned()]).is_err());
    }

    #[test]
    fn commas_inside_a_value_do_not_split_it() {
        assert_eq!(split("[0,1],[2]"), ["[0,1]", "[2]"]);
        assert_eq!(split("{a='x,]',b=1}, {}"), ["{a='x,]',b=1}", "{}"]);
    }
}
