//! Printing for client commands. All output is sanitised here, because it can contain text from
//! peers.

use std::fmt::Display;
use std::io::{Write as _, stderr};

use foca_agent_os::blocking::Blocking;
use foca_agent_os::error::Failure;
use foca_agent_os::stdout::put;
use foca_runtime_tokio::text::{escape_json, sanitize, sanitize_lines};

pub(crate) fn print_text(text: &str) -> Result<(), Failure> {
    put(&sanitize_lines(text))
}

pub(crate) fn print_json(json: &str) -> Result<(), Failure> {
    put(&escape_json(json))
}

/// Prints a line to stderr. A closed stderr does not fail the command.
pub(crate) fn note(message: impl Display) {
    let _ = writeln!(Blocking(stderr()), "{}", sanitize(&message.to_string()));
}

pub(crate) fn warn(message: impl Display) {
    note(format_args!("warning: {message}"));
}
