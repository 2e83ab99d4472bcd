//! Stand-ins for the options that need Unix.

use std::path::PathBuf;

use clap::{Arg, ValueHint};
use foca_agent_handlers::spec::Handler;

/// Replaces an option of `run` by its stand-in, if it needs Unix.
pub(crate) fn reject_option(arg: Arg) -> Arg {
    let arg = match arg.get_id().as_str() {
        "control" => arg.value_parser(parse_control),
        "handler" => arg.value_name("COMMAND").value_parser(parse_handler),
        _ => return arg,
    };
    // Completions describe hidden options too, and would offer files for a path.
    let arg = arg.help(None).long_help(None);
    arg.hide(true).value_hint(ValueHint::Unknown)
}

fn parse_control(path: &str) -> Result<PathBuf, &'static str> {
    match path {
        "none" => Ok(path.into()),
        _ => Err("control sockets are not supported on Windows"),
    }
}

pub(crate) fn parse_handler(_: &str) -> Result<Handler, &'static str> {
    Err("handlers are not supported on Windows; watch the file of --members-json instead")
}
