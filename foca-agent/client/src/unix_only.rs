//! Hidden stand-ins for the commands and options that need Unix, so that using one gives a clear
//! error.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Arg, Args, ValueHint};

use crate::Failure;
use crate::cli::handler_spec::Handler;

/// The client commands other than `members`.
pub(crate) const COMMANDS: [&str; 13] = [
    "log", "info", "ping", "query", "event", "forget", "tags", "wait", "lead", "join", "leave",
    "reload", "standby",
];

#[derive(Args, Debug)]
pub(crate) struct ClientOptions {
    #[arg(allow_hyphen_values = true, hide = true)]
    ignored: Vec<OsString>,
}

pub(crate) fn client_failure() -> Failure {
    let problem = "this command needs a control socket, which is not supported on Windows; run it \
                   on a Linux or macOS member, or start the agent with --http";
    Failure::NoAgent(problem.to_owned())
}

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

fn parse_handler(_: &str) -> Result<Handler, &'static str> {
    Err("handlers are not supported on Windows; watch the file of --members-json instead")
}

#[cfg(all(test, unix))]
mod tests {
    use std::collections::BTreeSet;

    use clap::{Command, Subcommand as _};

    use super::*;
    use crate::cli::client_args::ClientAction;

    #[test]
    fn every_client_command_has_a_stand_in() {
        let real = ClientAction::augment_subcommands(Command::new("agent"));
        let names: BTreeSet<_> = real.get_subcommands().map(Command::get_name).collect();
        assert_eq!(names, COMMANDS.into_iter().chain(["members"]).collect());
    }

    #[test]
    fn stand_in_takes_any_arguments_and_explains_itself() {
        let stand_in = ClientOptions::augment_args(Command::new("tags"));
        assert!(stand_in.try_get_matches_from(["tags", "--json"]).is_ok());
        assert!(client_failure().to_string().contains("Windows"));
    }
}
