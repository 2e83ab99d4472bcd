//! Subcommands, one per file.
//!
//! The exit code is 0 on success, 1 if a check fails and 2 on any other error.

mod batch;
pub(crate) mod check;
pub(crate) mod compare;
pub(crate) mod goals;
mod level;
mod memory;
pub(crate) mod paper;
pub(crate) mod plan;
pub(crate) mod run;
mod scenario_args;
pub(crate) mod sweep;
mod table;
mod warnings;

use std::path::PathBuf;
use std::process::ExitCode;

/// The result of a subcommand: its exit code, or an error that exits with 2.
pub(crate) type Outcome = Result<ExitCode, Box<dyn std::error::Error + Send + Sync>>;

/// Parses the path of an output file. Rejects `-`, because the results table is already printed to
/// stdout.
fn file(name: &str) -> Result<PathBuf, &'static str> {
    match name {
        "-" => Err("expected a file path; stdout is used for the table"),
        name => Ok(name.into()),
    }
}
