//! The `foca-sim` command-line tool.

#![forbid(unsafe_code)]

#[macro_use]
mod print;
mod command;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Deterministic simulator for foca clusters under packet loss, partitions, pauses and restarts
#[derive(Parser)]
#[command(version, propagate_version = true, max_term_width = 100)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check protocol or runtime invariants under random faults
    Check(command::check::Args),
    /// Compare this implementation with foca 2.0.0 on a scenario (requires the `peers` feature)
    Compare(command::compare::Args),
    /// Measure the failure detector against its performance goals
    Goals(command::goals::Args),
    /// Reproduce experiments from published papers
    Paper(command::paper::Args),
    /// Estimate detection time, traffic and false positives for a cluster size
    Plan(command::plan::Args),
    /// Run a scenario with one or more seeds
    Run(command::run::Args),
    /// Run a scenario over a range of parameter values
    Sweep(command::sweep::Args),
}

fn main() -> ExitCode {
    foca_sim::use_huge_pages();
    let result = match Cli::parse().command {
        Command::Check(args) => args.run(),
        Command::Compare(args) => args.run(),
        Command::Goals(args) => args.run(),
        Command::Paper(args) => args.run(),
        Command::Plan(args) => args.run(),
        Command::Run(args) => args.run(),
        Command::Sweep(args) => args.run(),
    };
    match result {
        Ok(code) => code,
        Err(failure) => {
            eprintln!("foca-sim: {failure}");
            ExitCode::from(2)
        }
    }
}
