//! The subcommands, one in each file, with their arguments and a function that runs them.
//!
//! They exit with 0 on success, with 1 if a check fails, and with 2 if the command cannot be carried out.

mod batch;
pub(crate) mod check;
pub(crate) mod compare;
pub(crate) mod goals;
pub(crate) mod paper;
pub(crate) mod plan;
pub(crate) mod run;
mod scenario_args;
pub(crate) mod sweep;
mod table;

use std::path::PathBuf;
use std::process::ExitCode;

/// The result of a subcommand: an exit code, or why it could not be carried out.
pub(crate) type Outcome = Result<ExitCode, Box<dyn std::error::Error + Send + Sync>>;

/// Parses an argument that names a file to write.
fn file(name: &str) -> Result<PathBuf, &'static str> {
    match name {
        "-" => Err("a file is needed: standard output has the table"),
        name => Ok(name.into()),
    }
}
