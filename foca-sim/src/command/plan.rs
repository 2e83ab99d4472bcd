//! `foca-sim plan`: capacity planning for a given cluster size and loss rate.

use std::process::ExitCode;

use foca_core::Config;
use foca_sim::scenario::{
    ALL_INFORMED, FIRST_DOWN, Figure, Outcome, Scenario, ScenarioError, Span, summarise,
};
use serde::Serialize;

use super::Outcome as CommandResult;
use super::batch::{Runs, run_seeds};
use super::level::Level;
use super::memory;
use super::table::{counted, number, preset, print, print_legend, print_note};
use super::warnings::{check_figures, time_to_adapt};
use crate::print::json;

/// Arguments of `foca-sim plan`.
#[derive(clap::Args)]
#[command(after_help = EXPLANATION)]
pub(crate) struct Args {
    /// Cluster size
    #[arg(long)]
    nodes: usize,
    /// Packet loss in percent
    #[arg(long, default_value_t = 0.0, allow_negative_numbers = true, value_parser = percent)]
    loss: f64,
    /// Configuration preset: lan, fast, wan, local or simple
    #[arg(long, default_value = "lan")]
    preset: String,
    /// Override a scenario key or protocol setting, as in `run`
    #[arg(long = "set", value_name = "KEY=VALUE")]
    changes: Vec<String>,
    /// Number of runs used to measure detection time
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    seeds: u64,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

const EXPLANATION: &str = "\
    The first column is simulated, from --seeds runs with one silent host each and several \
    five-minute runs without failures. The second is the analytical prediction for plain SWIM \
    with the same settings. The last row is for agents, which have a secret, a name and tags. It \
    is simulated with up to 64 of them, and scaled as the protocol's own traffic is.";

/// The estimates, printed as a table or as JSON.
#[derive(Serialize)]
struct Estimates {
    nodes: usize,
    loss_percent: f64,
    crash_runs: u64,
    quiet_runs: u64,
    /// Total node-hours simulated in the fault-free runs.
    quiet_node_hours: f64,
    rows: Vec<Row>,
}

/// One estimated metric, with its simulated and its analytical value. In JSON, `null` means that
/// the measured event never happened, or that the metric has no formula.
#[derive(Serialize)]
struct Row {
    question: String,
    simulated: f64,
    formula: Option<f64>,
}

impl Args {
    pub(crate) fn run(self) -> CommandResult {
        let crash = self.scenario("crash")?;
        let quiet = self.scenario("quiet")?;
        let formulas = Formulas::new(&crash, &crash.config()?);
        let quiet_runs = quiet_runs(quiet.nodes);

        memory::announce([&crash], Level::Foca, self.seeds.max(quiet_runs));
        if !self.json {
            let loss = crash.network.link.loss_percent;
            println!(
                "{} members, {loss} % loss, {} preset",
                crash.nodes,
                preset(&crash)
            );
            println!(
                "{} after {} of warm-up, {} of {}",
                counted(self.seeds, "crash run"),
                crash.warm_up,
                counted(quiet_runs, "quiet run"),
                quiet.duration
            );
            println!();
        }

        let quiet_outcomes = run_seeds(&quiet, Level::Foca, quiet_runs, "quiet")?;
        let crash_outcomes = run_seeds(&crash, Level::Foca, self.seeds, "crash")?;
        check_figures(&crash, &crash_outcomes, |what| {
            eprintln!("foca-sim: warning: {what}")
        });
        let node_seconds: f64 = quiet_outcomes.iter().map(|run| run.seconds).sum();
        let quiet_node_hours = node_seconds * quiet.nodes as f64 / 3_600.0;

        let mut rows = crash_rows(&summarise(&crash_outcomes), &formulas);
        rows.extend(quiet_rows(&quiet_outcomes, quiet_node_hours, &formulas));
        // Agents cannot use every setting that the protocol alone can.
        match agent_row(&quiet, &quiet_outcomes) {
            Ok(row) => rows.push(row),
            Err(error) => eprintln!("foca-sim: warning: no estimate for agents: {error}"),
        }

        let estimates = Estimates {
            nodes: crash.nodes,
            loss_percent: crash.network.link.loss_percent,
            crash_runs: self.seeds,
            quiet_runs,
            quiet_node_hours,
            rows,
        };
        if self.json {
            json(&estimates)?
        } else {
            estimates.show(&formulas)
        }
        Ok(ExitCode::SUCCESS)
    }

    fn scenario(&self, name: &str) -> Result<Scenario, ScenarioError> {
        let mut changes = vec![
            format!("nodes={}", self.nodes),
            format!("network.link.loss_percent={}", self.loss),
            format!("preset={}", self.preset),
            "duration=300s".to_owned(),
        ];
        changes.extend_from_slice(&self.changes);
        let base = Scenario::shipped(name)?;

        // The time to adapt depends on `--set`, which can in turn override it.
        if let Some(needed) = time_to_adapt(&base.with_changes(&changes)?) {
            changes.insert(0, format!("warm_up={}", needed.max(base.warm_up)));
        }
        base.with_changes(&changes)
    }
}

impl Estimates {
    fn show(&self, formulas: &Formulas) {
        let mut rows = vec![["", "simulated", "plain SWIM"].map(str::to_owned)];
        rows.extend(self.rows.iter().map(|row| {
            let formula = row.formula.map_or_else(String::new, number);
            [row.question.clone(), number(row.simulated), formula]
        }));
        print(&rows);
        print_legend(&rows);
        print_note(&format!(
            "A crash here is a silent host, as after a power loss. A crashed process, whose host \
             stays up, is detected sooner: see `foca-sim run killed-process`. A rate of 0 means \
             that no such event occurred in {} simulated node-hours.",
            number(self.quiet_node_hours)
        ));
        print_note(&formulas.explanation());
    }
}

fn crash_rows(figures: &[Figure], formulas: &Formulas) -> Vec<Row> {
    let mut rows = Vec::new();
    for (name, figure) in [("first Down", FIRST_DOWN), ("all informed", ALL_INFORMED)] {
        let figure = figures.iter().find(|candidate| candidate.name == figure);
        let crashes = figure.map_or(0, |candidate| candidate.count + candidate.missing);
        rows.push(Row {
            question: format!("crash: {name}, median, s"),
            simulated: figure.map_or(f64::INFINITY, |candidate| candidate.median),
            formula: (name == "first Down").then_some(formulas.first_down_seconds),
        });
        rows.push(Row {
            question: if crashes >= PERCENTILE_CRASHES_MIN {
                format!("crash: {name}, 99th percentile, s")
            } else {
                format!("crash: {name}, longest, s")
            },
            simulated: figure.map_or(f64::INFINITY, |candidate| candidate.p99),
            formula: None,
        });
    }
    rows
}

fn quiet_rows(outcomes: &[Outcome], node_hours: f64, formulas: &Formulas) -> [Row; 4] {
    let mean = |value: fn(&Outcome) -> f64| {
        outcomes.iter().map(value).sum::<f64>() / outcomes.len() as f64
    };
    let per_node_hour =
        |value: fn(&Outcome) -> u64| outcomes.iter().map(value).sum::<u64>() as f64 / node_hours;
    let row = |question: &str, simulated, formula| Row {
        question: question.to_owned(),
        simulated,
        formula,
    };

    [
        row(
            "datagrams per node and second",
            mean(|run| run.messages_per_node_second),
            Some(formulas.datagrams_per_second),
        ),
        row(
            "bytes per node and second",
            mean(|run| run.bytes_per_node_second),
            None,
        ),
        row(
            "suspicions of living members, events per node and hour",
            per_node_hour(|run| run.tallies.suspicions_of_running),
            Some(formulas.suspicion_events_per_hour()),
        ),
        row(
            "false declarations per node and hour",
            per_node_hour(|run| run.tallies.declarations_false),
            None,
        ),
    ]
}

/// Estimates an agent's idle traffic from a small cluster, because a large one would take too long.
/// Under loss, traffic grows with the size, so the result is scaled as that of the protocol alone.
fn agent_row(quiet: &Scenario, at_full_size: &Runs) -> Result<Row, ScenarioError> {
    let nodes = format!("nodes={}", quiet.nodes.min(AGENTS_SIMULATED_MAX));
    let warm_up = format!("warm_up={}", quiet.warm_up.max(Span::from_secs(30)));
    let small = quiet.with_changes(&[nodes, warm_up])?;
    let bytes = |runs: &Runs| runs.bytes_with_headers().mean;
    let mut simulated = bytes(&run_seeds(&small, Level::Agent, 1, "agents")?);
    if small.nodes < quiet.nodes {
        simulated *= bytes(at_full_size) / bytes(&run_seeds(&small, Level::Foca, 1, "quiet")?);
    }
    Ok(Row {
        question: "agent: bytes per node and second, with headers".to_owned(),
        simulated,
        formula: None,
    })
}

/// Returns how many fault-free runs to simulate. Observing rare false positives takes many runs,
/// but large clusters are slow to simulate and therefore get fewer.
fn quiet_runs(nodes: usize) -> u64 {
    (QUIET_MEMBERS / nodes.max(1) as u64).clamp(2, 10)
}

/// Parses a percentage, with or without a trailing `%`.
fn percent(text: &str) -> Result<f64, String> {
    let number = text.trim_end_matches('%').trim_end();
    match number.parse() {
        Ok(percent) if (0.0..=100.0).contains(&percent) => Ok(percent),
        _ => Err("expected a number between 0 and 100".to_owned()),
    }
}

/// Analytical predictions for plain SWIM, without foca's extensions to the failure detector.
struct Formulas {
    nodes: usize,
    period_seconds: f64,
    indirect_probes: usize,
    first_down_seconds: f64,
    datagrams_per_second: f64,
    probe_fails: f64,
    suspicion_seconds: f64,
}

impl Formulas {
    fn new(scenario: &Scenario, config: &Config) -> Self {
        let nodes = scenario.nodes;
        let period_seconds = config.probe_period.as_secs_f64();
        let arrives = 1.0 - scenario.network.link.loss_percent / 100.0;
        let direct_fails = 1.0 - arrives.powi(2);
        let others = config.indirect_probes.min(nodes.saturating_sub(2));
        let indirect_fails =
            (1.0 - arrives.powi(4)).powi(i32::try_from(others).unwrap_or(i32::MAX));
        let suspicion_seconds = config.suspicion.at(nodes).as_secs_f64();
        let until_suspected = period_seconds * (std::f64::consts::E / (std::f64::consts::E - 1.0));
        Self {
            nodes,
            period_seconds,
            indirect_probes: config.indirect_probes,
            first_down_seconds: until_suspected + suspicion_seconds,
            datagrams_per_second: 2.0 / period_seconds,
            probe_fails: direct_fails * indirect_fails,
            suspicion_seconds,
        }
    }

    /// Returns the expected number of false suspicion events per node-hour. A suspicion counts once
    /// for each peer that reports it.
    fn suspicion_events_per_hour(&self) -> f64 {
        let suspicions = self.probe_fails * 3_600.0 / self.period_seconds;
        suspicions * self.nodes.saturating_sub(1) as f64
    }

    fn explanation(&self) -> String {
        format!(
            "Plain SWIM is predicted: each member is probed once per {} s period on average, so a \
             crash is suspected after e/(e-1) periods (SWIM, section 3.1). The suspicion timeout \
             is {} s for {} members. A probe and its ack cost 2 datagrams per period. With {} \
             indirect probes, a probe of a healthy member fails with probability {}, and all {} \
             peers learn of the suspicion.",
            self.period_seconds,
            number(self.suspicion_seconds),
            self.nodes,
            self.indirect_probes,
            match self.probe_fails {
                0.0 => "0".to_owned(),
                fails => format!("{fails:.1e}"),
            },
            self.nodes.saturating_sub(1),
        )
    }
}

/// Approximate number of members to simulate in total, across all fault-free runs. It determines
/// the number of those runs.
const QUIET_MEMBERS: u64 = 640;

/// Maximum size of the cluster that is simulated at the agent level.
const AGENTS_SIMULATED_MAX: usize = 64;

/// Minimum number of crashes for reporting a 99th percentile. With fewer crashes, that percentile
/// would just be the maximum.
const PERCENTILE_CRASHES_MIN: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentage_parses_with_and_without_sign() {
        assert_eq!(percent("5"), Ok(5.0));
        assert_eq!(percent("2.5 %"), Ok(2.5));
        for wrong in ["", "%", "-1", "101", "nan", "five"] {
            assert!(percent(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn maximum_of_few_values_is_no_percentile() {
        let scenario = Scenario::shipped("crash").unwrap();
        let formulas = Formulas::new(&scenario, &scenario.config().unwrap());
        let question = |crashes: u32| {
            let values = (1..=crashes).map(|value| Some(f64::from(value)));
            let figures = [Figure::of(FIRST_DOWN, values)];
            let row = crash_rows(&figures, &formulas).swap_remove(1);
            (row.question, row.simulated)
        };
        assert_eq!(
            question(10),
            ("crash: first Down, longest, s".to_owned(), 10.0)
        );
        let percentile = "crash: first Down, 99th percentile, s".to_owned();
        assert_eq!(question(200), (percentile, 198.0));
    }
}
